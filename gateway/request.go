package gateway

import (
	"encoding/hex"
	"net/http"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// checkRequest refuses a request that a proxy in front or the tool behind could read differently than the gateway.
func checkRequest(r *http.Request) *guard.Refusal {
	switch {
	case !r.ProtoAtLeast(1, 1): // without chunks, a response that a stop has cut would look complete
		return guard.Refuse(http.StatusHTTPVersionNotSupported, identity.CodeInvalid, "the gateway requires HTTP/1.1; in nginx, set proxy_http_version 1.1")
	case !forwardable(r.Method):
		return guard.Refuse(http.StatusMethodNotAllowed, identity.CodeMethodNotAllowed, "the gateway does not forward the method %.20q", r.Method)
	case len(r.TransferEncoding) > 0 && hadTwoLengths(r):
		return guard.Invalid("the request has both Content-Length and Transfer-Encoding; send one")
	case r.ContentLength != 0 && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		return guard.Invalid("a %s request must not have a body", r.Method)
	case r.Header.Get("Upgrade") != "" && r.Header.Get("Upgrade") != "h2c": // Java's client offers h2c, and works without it
		return guard.Invalid("the gateway does not forward protocol upgrades; use plain requests or server-sent events")
	case dropsHeaders(r.Header["Connection"]):
		return guard.Invalid("the Connection header names another header; remove that name")
	case !strings.HasPrefix(r.RequestURI, "/"):
		return guard.Invalid("the request must name a path, not a full address")
	}
	return checkPath(r.URL)
}

// forwardable excludes tunnels, and the methods that would echo the tool's secret.
func forwardable(method string) bool {
	return method != "" && method != http.MethodConnect && method != http.MethodTrace && method != "TRACK" &&
		!strings.ContainsFunc(method, func(c rune) bool { return c < 'A' || c > 'Z' })
}

// dropsHeaders reports whether Connection would remove a header after its check, such as Content-Type (RFC 9110 section 7.6.1).
func dropsHeaders(connection []string) bool {
	for name := range strings.SplitSeq(strings.Join(connection, ","), ",") {
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "", "close", "keep-alive", "te", "upgrade", "http2-settings":
		default:
			return true
		}
	}
	return false
}

// checkPath refuses a path that changes when a server cleans it or decodes it twice.
func checkPath(u *url.URL) *guard.Refusal {
	path := u.Path
	bad := !strings.HasPrefix(path, "/") || strings.Contains(path, "//") || strings.ContainsAny(path, `\;?#`) || hasEscape(path) ||
		strings.Contains(strings.ToLower(u.RawPath), "%2f") || !utf8.ValidString(path) || strings.ContainsFunc(path, unicode.IsControl)
	for part := range strings.SplitSeq(path, "/") {
		bad = bad || part != "" && strings.Trim(part, ". ") == ""
	}
	if bad {
		return guard.Invalid("the path is ambiguous; remove dot segments, empty segments, semicolons, backslashes, encoded separators and double encoding")
	}
	return nil
}

func hasEscape(path string) bool {
	for i := 0; i+2 < len(path); i++ {
		if path[i] != '%' {
			continue
		}
		if _, err := hex.DecodeString(path[i+1 : i+3]); err == nil || path[i+1] == 'u' {
			return true
		}
	}
	return false
}
