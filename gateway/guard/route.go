package guard

import (
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/forwarded"
)

// MetadataPath precedes a route's path in the address of its metadata (RFC 9728 section 3.1).
const MetadataPath = "/.well-known/oauth-protected-resource"

// RouteOptions describe one application behind the gateway. A route without HTTP needs only the first three.
type RouteOptions struct {
	Application string
	ReportOnly  bool
	Scopes      []string // all scopes that the route's tools require
	// InitialScopes are advertised to clients without a token. Clients request all of them, and a mint fails if one is not allowed.
	InitialScopes []string
	Origin        string // scheme and host of the gateway, as agents know it
	Path          string // without a trailing slash
	Proxies       forwarded.Proxies
}

// Route admits the calls to one application.
type Route struct {
	RouteOptions
	guard     *Guard
	label     string
	succeeded prometheus.Counter
	duration  prometheus.Observer
}

// Route adds a route. Its application must be among Options.Applications.
func (g *Guard) Route(o RouteOptions) *Route {
	label := "/" + strings.TrimPrefix(o.Path, "/")
	return &Route{
		RouteOptions: o, guard: g, label: label,
		succeeded: g.metrics.calls.WithLabelValues(label, "success"), duration: g.metrics.duration.WithLabelValues(label),
	}
}

// Resource returns the route's address, which clients send as `resource` (RFC 8707).
func (r *Route) Resource() string { return r.Origin + r.Path }

// Issuer returns the cluster's issuer, or "" before the first lease.
func (r *Route) Issuer() string { return r.guard.uplink.Issuer() }

// Settings returns what the cluster knows about the route's application.
func (r *Route) Settings() (*wire.GatewayApplication, *Refusal) {
	if application, ok := r.guard.uplink.Application(r.Application); ok {
		return application, nil
	}
	if !r.guard.uplink.State().Fresh {
		return nil, noLease()
	}
	return nil, Refuse(http.StatusServiceUnavailable, identity.CodeUnknownAudience,
		"application %q does not exist; an admin creates it with `deputy application create`", r.Application)
}

// Lists reports whether a caller sees a tool that requires the scope.
func (r *Route) Lists(caller *Caller, scope string) bool {
	return r.ReportOnly || caller.Claims.Scopes.Contains(scope)
}

// noLease is never a 401, which would make the client start a login.
func noLease() *Refusal {
	return unavailable(identity.CodeNotFresh, "the gateway cannot reach the cluster to check tokens")
}

// challenge writes a WWW-Authenticate header (RFC 6750 section 3). Scopes contain no quotes or backslashes.
func (r *Route) challenge(problem string, scopes ...string) string {
	text := "Bearer "
	if problem != "" {
		text += `error="` + problem + `", `
	}
	text += `resource_metadata="` + r.Origin + MetadataPath + r.Path + `"`
	if len(scopes) > 0 {
		text += `, scope="` + strings.Join(scopes, " ") + `"`
	}
	return text
}

func (r *Route) invalidToken(code identity.Code, message string) *Refusal {
	return &Refusal{Status: http.StatusUnauthorized, Code: code, Message: message, Challenge: r.challenge("invalid_token", r.InitialScopes...)}
}

// insufficientScope also names the scopes that the token has, because earlier MCP clients replace their scopes with the challenge's.
func (r *Route) insufficientScope(request *Request) *Refusal {
	missing := request.Scope
	others := slices.DeleteFunc(slices.Clone(r.Scopes), func(scope string) bool {
		return scope == missing || !request.Caller.Claims.Scopes.Contains(scope) && !slices.Contains(request.AllScopes, scope)
	})
	refusal := Refuse(http.StatusForbidden, identity.CodeScopeNotAllowed, "%.128s requires the scope %s; request a token with that scope", request.Tool, missing)
	refusal.Challenge = r.challenge("insufficient_scope", append(others, missing)...) + `, error_description="this call requires the scope ` + missing + `"`
	return refusal
}
