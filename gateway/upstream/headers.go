package upstream

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/guard"
)

// withheld reports whether a request header stays at the gateway: credentials, claims about the caller, and headers that make
// some frameworks serve another method or path than the checked one.
func withheld(name string) bool {
	switch name {
	case "Authorization", "Proxy-Authorization", "Cookie", "Dpop", "Origin", "Expect", "Te", "Connection", "Upgrade", "Proxy", "X-Real-Ip",
		"X-Http-Method", "X-Http-Method-Override", "X-Method-Override", "X-Rewrite-Url":
		return true
	}
	// CGI, WSGI and PHP read X_Api_Key and X.Api.Key as X-Api-Key. Package mcp checks the names of its parameters.
	return strings.HasPrefix(name, "X-Deputy-") || strings.HasPrefix(name, "X-Forwarded-") || strings.HasPrefix(name, "X-Original-") ||
		strings.ContainsAny(name, "_.") && !strings.HasPrefix(name, "Mcp-Param-")
}

// Passes reports whether a header of the agent reaches the tool, unless it is hop-by-hop.
func (u *Upstream) Passes(caller *guard.Caller, name string, values []string) bool {
	return passes(caller, name, values) && (u.o.Secret == nil || name != u.o.Secret.header)
}

func passes(caller *guard.Caller, name string, values []string) bool {
	return !withheld(name) && !slices.ContainsFunc(values, caller.Exposes)
}

// Identify replaces the agent's credentials with its checked identity.
func Identify(h http.Header, c *guard.Call) {
	for name, values := range h {
		if !passes(c.Caller, name, values) {
			delete(h, name)
		}
	}
	claims := c.Caller.Claims
	h.Set(wire.HeaderRequestID, c.ID)
	h.Set(wire.HeaderAgent, claims.ClientID)
	h.Set(wire.HeaderSession, claims.SessionID)
	if user := claims.Principal(); user != "" {
		h.Set(wire.HeaderUser, user)
	}
	if c.Caller.SourceIP.IsValid() {
		h.Set("X-Forwarded-For", c.Caller.SourceIP.String())
	}
}

// cleanResponse removes headers that are meant for the gateway. A cookie could let the agent bypass it.
func (c *Call) cleanResponse(response *http.Response) {
	h := response.Header
	for name := range h {
		if name == "Set-Cookie" || name == "Www-Authenticate" || name == "Alt-Svc" || name == guard.HeaderRefusal || strings.HasPrefix(name, "Access-Control-") {
			delete(h, name)
		}
	}
	h.Set(wire.HeaderRequestID, c.ID)
	if location, err := response.Location(); err == nil {
		if public, ok := c.upstream.publicAddress(location); ok {
			h.Set("Location", public)
		}
	}
}

// publicAddress translates an address of the tool to the same one at the gateway.
func (u *Upstream) publicAddress(address *url.URL) (string, bool) {
	rest, ok := strings.CutPrefix(address.RequestURI(), strings.TrimSuffix(u.o.URL.EscapedPath(), "/"))
	if !ok || address.Scheme != u.o.URL.Scheme || address.Host != u.o.URL.Host || rest != "" && rest[0] != '/' && rest[0] != '?' {
		return "", false
	}
	return u.o.Route.Resource() + rest, true
}
