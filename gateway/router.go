package gateway

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// maxDiscard bounds the bytes that the gateway reads of a refused body.
const maxDiscard = 4 << 20

// route is one entry of the router.
type route struct {
	*guard.Route
	handler http.Handler
	subtree bool // it also serves the paths below its own
}

// router checks what all routes have in common, and serves their metadata.
type router struct {
	routes   []route  // longest path first
	origins  []string // allowed in the Origin header, as keys
	unrouted *prometheus.CounterVec
}

func (t *router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if refusal := t.serve(w, r); refusal != nil {
		t.unrouted.WithLabelValues(string(refusal.Code)).Inc()
		refusal.Write(w)
	}
	// net/http closes such a connection with its body unread. The reset would overtake the refusal.
	if r.Close && r.ContentLength != 0 && w.Header().Get(guard.HeaderRefusal) != "" && http.NewResponseController(w).Flush() == nil {
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscard)
	}
}

func (t *router) serve(w http.ResponseWriter, r *http.Request) *guard.Refusal {
	if refusal := checkRequest(r); refusal != nil {
		w.Header().Set("Connection", "close") // the next request may be a part of this one
		return refusal
	}
	if origins := r.Header["Origin"]; len(origins) > 0 {
		if len(origins) > 1 || !slices.Contains(t.origins, identity.ResourceKey(origins[0])) {
			return guard.Refuse(http.StatusForbidden, identity.CodeForbidden, "the origin %.100q is not allowed; add it to allowed_origins at the gateway", origins[0])
		}
		if allowOrigin(w, r) {
			return nil
		}
	}
	if path, ok := strings.CutPrefix(r.URL.Path, guard.MetadataPath); ok && r.Method == http.MethodGet {
		return t.serveMetadata(w, path)
	}
	found, refusal := t.find(r.URL.Path)
	if refusal == nil {
		found.handler.ServeHTTP(w, r)
	}
	return refusal
}

func (t *router) find(path string) (*route, *guard.Refusal) {
	for i := range t.routes {
		found := &t.routes[i]
		if below, ok := strings.CutPrefix(path, found.Path); ok && (below == "" || below == "/" || found.subtree && below[0] == '/') {
			return found, nil
		}
	}
	return nil, guard.Refuse(http.StatusNotFound, identity.CodeNotFound, "no route has the path %.128q; check the address against the gateway's configuration", path)
}

// allowOrigin sets the CORS headers, and reports whether it has answered a preflight request.
func allowOrigin(w http.ResponseWriter, r *http.Request) bool {
	h := w.Header()
	h.Set("Vary", "Origin")
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	h.Set("Access-Control-Expose-Headers", "*")
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "*")
	h.Set("Access-Control-Allow-Headers", "Authorization, *")
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}

// serveMetadata describes a route (RFC 9728). Without a path, it describes the only route.
func (t *router) serveMetadata(w http.ResponseWriter, path string) *guard.Refusal {
	if path == "" && len(t.routes) == 1 {
		path = t.routes[0].Path
	}
	found, refusal := t.find(path)
	if refusal != nil {
		return refusal
	}
	if _, refusal := found.Settings(); refusal != nil {
		return refusal
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "max-age=60")
	_ = json.NewEncoder(w).Encode(struct {
		Resource string   `json:"resource"`
		Name     string   `json:"resource_name"`
		Servers  []string `json:"authorization_servers"`
		Scopes   []string `json:"scopes_supported,omitempty"`
		Methods  []string `json:"bearer_methods_supported"`
	}{found.Resource(), found.Application, []string{found.Issuer()}, found.InitialScopes, []string{"header"}})
	return nil
}
