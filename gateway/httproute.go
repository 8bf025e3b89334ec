package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/upstream"
)

// httpRoute serves a route of kind http.
type httpRoute struct {
	route      *guard.Route
	upstream   *upstream.Upstream
	operations operations
	maxBody    int64
}

func (h *httpRoute) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if refusal := h.serve(w, r); refusal != nil {
		refusal.Write(w)
	}
}

func (h *httpRoute) serve(w http.ResponseWriter, r *http.Request) *guard.Refusal {
	caller, refusal := h.route.Authenticate(r)
	if refusal != nil {
		return refusal
	}
	body, refusal := h.route.ReadBody(caller, r, h.maxBody)
	if refusal != nil {
		return h.route.Count(refusal)
	}
	defer h.route.Release(caller, cap(body))
	content, refusal := readContent(r, body)
	if refusal != nil {
		return h.route.Count(refusal)
	}
	path := r.URL.Path[len(h.route.Path):]
	call, refusal := h.upstream.Admit(r.Context(), h.describe(caller, r, cmp.Or(path, "/"), content))
	if refusal != nil {
		return refusal
	}
	result := call.Forward(w, r, &upstream.Exchange{
		Path: path, Query: r.URL.RawQuery, Body: body, LastEvent: errorEvent,
		Response: func(response *http.Response) error {
			if r.Method == http.MethodGet && strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
				call.Listen()
			}
			return nil
		},
	})
	call.Finish(result.Outcome)
	return result.Refusal
}

func (h *httpRoute) describe(caller *guard.Caller, r *http.Request, path string, content *httpContent) *guard.Request {
	parts := strings.Split(path[1:], "/")
	found := h.operations.find(r.Method, parts)
	if found == nil {
		return &guard.Request{Caller: caller, Tool: r.Method + " " + path}
	}
	return &guard.Request{Caller: caller, Tool: found.tool, Scope: found.scope, Content: func() wire.CallContent {
		target := url.URL{Path: path, RawQuery: r.URL.RawQuery}
		call := content.forPolicies(r.Method+" "+target.RequestURI(), found.variables(parts))
		showBody(&call, r.Header, content.opaque)
		showHeaders(&call, r.Header, caller, h.upstream)
		return call
	}}
}

func errorEvent(why *guard.Refusal) ([]byte, bool) {
	return fmt.Appendf(nil, "event: error\ndata: %s\n", why.Problem()), false
}
