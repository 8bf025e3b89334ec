package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/upstream"
	"github.com/deputy-id/deputy/identity"
)

// showBody gives an approver a body that policies cannot read. A multipart body would not match when repeated, because of its boundary.
func showBody(call *wire.CallContent, h http.Header, opaque []byte) {
	if opaque == nil {
		return
	}
	media, _, _ := strings.Cut(strings.ToLower(h.Get("Content-Type")), ";")
	if len(opaque) > identity.MaxArgumentsLength || !utf8.Valid(opaque) || len(h["Content-Encoding"]) > 0 || strings.HasPrefix(media, "multipart/") {
		call.Hidden = fmt.Sprintf("the body (%.64s, %d bytes)", media, len(opaque))
		return
	}
	call.Body = string(opaque)
}

// showHeaders gives an approver the headers, because some APIs take arguments from them.
func showHeaders(call *wire.CallContent, h http.Header, caller *guard.Caller, tool *upstream.Upstream) {
	shown, size := map[string]any{}, 0
	for name, values := range h {
		if incidental(name) || !tool.Passes(caller, name, values) || hopByHop(h, name) {
			continue
		}
		text := strings.Join(values, ",")
		if size += len(name) + len(text); size > identity.MaxArgumentsLength || !utf8.ValidString(text) {
			call.Hidden = fmt.Sprintf("the header %.64s (%d bytes)", name, len(text))
			return
		}
		if shown[name] = text; len(values) > 1 {
			shown[name] = values
		}
	}
	if len(shown) > 0 {
		call.Extra, _ = json.Marshal(shown) // strings cannot fail
	}
}

// hopByHop reports whether Connection names a header. The tool does not receive such a header, so the approver must not rely on it.
func hopByHop(h http.Header, name string) bool {
	for listed := range strings.SplitSeq(strings.Join(h["Connection"], ","), ",") {
		if strings.EqualFold(strings.TrimSpace(listed), name) {
			return true
		}
	}
	return false
}

// incidental reports whether a header belongs to the transport or to tracing. Many of these change when a call is repeated.
func incidental(name string) bool {
	switch name {
	case "Accept", "Accept-Encoding", "Accept-Language", "Content-Length", "Date", "Forwarded", "Idempotency-Key", "Keep-Alive", "User-Agent", "Via",
		"B3", "Baggage", "Cf-Ray", "Sentry-Trace", "Traceparent", "Tracestate", "X-Amzn-Trace-Id", "X-Cloud-Trace-Context", "X-Correlation-Id", "X-Request-Id":
		return true
	}
	return slices.ContainsFunc([]string{"Sec-Fetch-", "X-B3-", "X-Datadog-", "X-Envoy-", "X-Stainless-"}, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
