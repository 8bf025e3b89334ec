package mcp

import (
	"encoding/base64"
	"mime"
	"net/http"
	"strings"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// Header names in the canonical form of net/http.
const (
	headerVersion   = "Mcp-Protocol-Version"
	headerMethod    = "Mcp-Method"
	headerName      = "Mcp-Name"
	headerParam     = "Mcp-Param-"
	headerSession   = "Mcp-Session-Id"
	headerLastEvent = "Last-Event-Id"

	typeJSON   = "application/json"
	typeEvents = "text/event-stream"

	base64Start, base64End = "=?base64?", "?="
)

// checkEncoding refuses a body that the server would decode before it parses it, such as UTF-7 or gzip.
func checkEncoding(h http.Header) *guard.Refusal {
	if types := h["Content-Type"]; len(types) != 1 || !isUTF8JSON(types[0]) || isEncoded(h) {
		return guard.Refuse(http.StatusUnsupportedMediaType, identity.CodeUnsupportedMedia, "send the message as Content-Type: application/json, in UTF-8 and uncompressed")
	}
	return nil
}

func isUTF8JSON(contentType string) bool {
	if contentType == typeJSON {
		return true
	}
	media, parameters, err := mime.ParseMediaType(contentType)
	charset, named := parameters["charset"]
	return err == nil && media == typeJSON && (!named || strings.EqualFold(charset, "utf-8"))
}

func isEncoded(h http.Header) bool {
	encodings := h["Content-Encoding"]
	return len(encodings) > 1 || len(encodings) == 1 && !strings.EqualFold(encodings[0], "identity")
}

func isEventStream(h http.Header) bool {
	return strings.HasPrefix(strings.ToLower(h.Get("Content-Type")), typeEvents)
}

// checkMirrors compares the standard headers with the body. Earlier revisions have none, and the server receives none.
func checkMirrors(h http.Header, m *Message) *Refusal {
	version := h.Get(headerVersion)
	if version < revision && !m.modern() {
		return nil
	}
	if m.Method == "" {
		return &Refusal{Refusal: guard.Invalid("clients send no responses since revision %s; use inputResponses", revision), rpcCode: codeInvalidRequest}
	}
	if m.version == "" && !m.IsRequest() { // the revision requires neither _meta nor headers of a notification
		m.version = version
	}
	if m.version != version {
		return mismatch(headerVersion)
	}
	if methods := h[headerMethod]; (m.IsRequest() || methods != nil) && (len(methods) != 1 || methods[0] != m.Method) {
		return mismatch(headerMethod)
	}
	if parameter, want := m.subject(); parameter != "" || h[headerName] != nil {
		if name, ok := decodeHeader(h[headerName]); !ok || name != want {
			return mismatch(headerName)
		}
	}
	return nil
}

// setMirrors derives the standard headers from a message.
func setMirrors(h http.Header, m *Message) {
	h["Content-Type"] = []string{typeJSON}
	if !m.modern() {
		return
	}
	h[headerMethod] = []string{m.Method}
	if parameter, text := m.subject(); parameter != "" {
		h[headerName] = []string{encodeHeader(text)}
	}
}

func needsBase64(c rune) bool { return c != '\t' && (c < ' ' || c > '~') }

func decodeHeader(values []string) (text string, ok bool) {
	if len(values) != 1 {
		return "", false
	}
	encoded, starts := strings.CutPrefix(values[0], base64Start)
	encoded, ends := strings.CutSuffix(encoded, base64End)
	if !starts || !ends {
		return values[0], !strings.ContainsFunc(values[0], needsBase64)
	}
	decoded, err := base64.StdEncoding.Strict().DecodeString(encoded)
	return string(decoded), err == nil
}

func encodeHeader(text string) string {
	if strings.ContainsFunc(text, needsBase64) || text != strings.TrimSpace(text) || strings.HasPrefix(text, "=?") {
		return base64Start + base64.StdEncoding.EncodeToString([]byte(text)) + base64End
	}
	return text
}
