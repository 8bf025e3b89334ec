package mcp

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxDecodings bounds the layers of percent-encoding in a URI.
const maxDecodings = 3

var (
	percentEscape      = regexp.MustCompile(`%[0-9a-fA-F]{2}`)
	dotSegment         = regexp.MustCompile(`(^|[/:=])\.\.? *($|[/?#;&])`)
	repeatedSlashes    = regexp.MustCompile(`//+`)
	pathParameters     = regexp.MustCompile(`;[^/]*`)
	userAndPort        = regexp.MustCompile(`^([^/]*//)(?:[^/]*@)?([^/]*?)\.?(?::[0-9]*)?(/|$)`)
	uriParts           = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9+.-]*:)?(//[^/?#]*)?([^?#]*)(\?[^#]*)?`)
	defaultPorts       = map[string]string{"http:": ":80", "https:": ":443"}
	templateExpression = regexp.MustCompile(`(\{[^}]*\})+`) // RFC 6570
)

// uriScope returns the scope of a resource, or "". A pattern applies only if no usual reading of the URI leaves it.
func (t table) uriScope(uri string) string {
	r := t.find(uri)
	if r == nil || !r.exact() && !r.confines(uri) {
		return ""
	}
	return r.scope
}

func (r *rule) confines(uri string) bool {
	if traverses(uri) {
		return false
	}
	path := uri
	if end := strings.IndexAny(uri, "?#"); end >= 0 {
		path = uri[:end]
	}
	if !strings.ContainsAny(r.pattern, "?#") && !matches(r.pattern, path) { // key#.md is not *.md
		return false
	}
	// The path must not supply the end of a host such as *.example.com.
	if host, closed := authority(r.pattern); closed && !strings.HasSuffix(host, "*") {
		if actual, _ := authority(path); !matches(host, actual) {
			return false
		}
	}
	if len(r.rivals) == 0 {
		return true
	}
	bare := pathParameters.ReplaceAllString(userAndPort.ReplaceAllString(path, "$1$2$3"), "")
	return !slices.ContainsFunc([]string{uri, path, bare}, func(reading string) bool { return r.contested(normalURI(reading)) })
}

// authority returns the text after "://", and whether a path follows it.
func authority(uri string) (host string, closed bool) {
	_, rest, _ := strings.Cut(uri, "://")
	host, _, closed = strings.Cut(rest, "/")
	return host, closed
}

// traverses reports whether a URI or a part of one could leave its folder. URL parsers drop tabs and read \ as /.
func traverses(uri string) bool {
	text := unescape(uri)
	return !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) || strings.Contains(text, `\`) ||
		percentEscape.MatchString(text) || dotSegment.MatchString(text)
}

func unescape(text string) string {
	for i := 0; i < maxDecodings && strings.Contains(text, "%"); i++ {
		text = percentEscape.ReplaceAllStringFunc(text, func(escape string) string {
			decoded, _ := url.PathUnescape(escape) // the expression matches only valid escapes
			return decoded
		})
	}
	return text
}

// canonicalURI is the spelling that policies and records get. Unlike normalURI, it is a valid URI and keeps the path's case.
func canonicalURI(uri string) string {
	parts := uriParts.FindStringSubmatch(strings.TrimSpace(uri)) // every text matches
	scheme, host, path, query := strings.ToLower(parts[1]), parts[2], unescape(parts[3]), parts[4]
	if scheme == "file:" {
		host, path, query = "//", "/"+path, ""
	} else if host != "" {
		host = strings.ToLower(unescape(host[max(2, strings.LastIndexByte(host, '@')+1):]))
		host = (&url.URL{Host: strings.TrimRight(strings.TrimSuffix(host, defaultPorts[scheme]), ".:")}).String()
		host = "//" + strings.TrimPrefix(host, "//")
	}
	path = strings.TrimSuffix(repeatedSlashes.ReplaceAllString(path, "/"), "/")
	query = percentEscape.ReplaceAllStringFunc(query, func(escape string) string {
		return strings.ReplaceAll(url.QueryEscape(unescape(escape)), "+", "%20")
	})
	return scheme + host + (&url.URL{Path: path}).EscapedPath() + strings.TrimSuffix(query, "?")
}

// normalURI removes the differences that URL parsers and file systems ignore.
func normalURI(uri string) string {
	text := normalName(unescape(uri))
	if path, ok := strings.CutPrefix(text, "file:"); ok {
		if rest, hasHost := strings.CutPrefix(path, "//"); hasHost && strings.Contains(rest, "/") {
			_, path, _ = strings.Cut(rest, "/")
		}
		text = "file:/" + path
	}
	return strings.TrimRight(repeatedSlashes.ReplaceAllString(text, "/"), "/. ")
}

// templateScopes returns the scopes of all URIs that a template can produce. They include "" if some have no rule.
func (t table) templateScopes(template string) (scopes []string) {
	pattern := templateExpression.ReplaceAllString(template, "*")
	for _, r := range t {
		if matches(r.pattern, pattern) {
			return append(scopes, t.uriScope(pattern))
		}
		if overlap(r.pattern, pattern) {
			scopes = append(scopes, r.scope)
		}
	}
	return append(scopes, "")
}
