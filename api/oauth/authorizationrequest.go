package oauth

import (
	"cmp"
	"encoding/base64"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

const (
	// maxAuthorizationQuery keeps the redirect, which repeats the state, within the header limits of common servers.
	maxAuthorizationQuery = 8 << 10

	hintStartAgain = "start again in the program that sent you here"
)

// authorization is a request of /oauth2/authorize whose client and redirect URI are valid.
type authorization struct {
	query       url.Values
	issuer      string
	agent       *identity.Agent
	client      *identity.OAuthClient
	redirectURI string

	// Set by check.
	application *identity.Application
	scopes      identity.Scopes
}

// readAuthorization finds the client and the redirect URI. Its errors must never lead to a redirect (RFC 6749 section 4.1.2.1).
func (a *handlers) readAuthorization(c *api.Call, rawQuery string) (*authorization, error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil || len(rawQuery) > maxAuthorizationQuery {
		return nil, identity.Errorf(identity.CodeInvalid, "the authorization request must be a valid query of at most %d bytes", maxAuthorizationQuery).WithHint(hintStartAgain)
	}
	if len(query["client_id"]) != 1 || len(query["redirect_uri"]) > 1 {
		return nil, identity.Errorf(identity.CodeInvalid, "the request needs one client_id and at most one redirect_uri").WithHint(hintStartAgain)
	}
	agent, ok := c.View().OAuthClient(query.Get("client_id"))
	if !ok {
		return nil, identity.Errorf(identity.CodeInvalid, "the client %.200q is not registered", query.Get("client_id")).
			WithHint("ask an admin to register it with `deputy client add`")
	}
	r := &authorization{
		query: query, issuer: c.View().Settings().Issuer, agent: agent, client: a.currentClient(agent, c.Now()), redirectURI: query.Get("redirect_uri"),
	}
	if r.redirectURI == "" && len(r.client.RedirectURIs) == 1 {
		r.redirectURI = r.client.RedirectURIs[0]
	}
	if !r.client.AllowsRedirect(r.redirectURI) {
		return nil, identity.Errorf(identity.CodeInvalid, "the redirect URI %.200q is not registered for client %s", r.redirectURI, agent.Name).
			WithHint("ask an admin to compare it with `deputy client get %s`", agent.Name)
	}
	// A stopped client may be compromised, so it gets no redirect.
	return r, policy.MayAct(agent, nil)
}

// check validates the rest of the request. Its errors go to the client.
func (r *authorization) check(view *fsm.View) error {
	q := r.query
	for name, values := range q {
		if len(values) > 1 && name != api.FormResource {
			return identity.Errorf(identity.CodeInvalid, "the parameter %.64q is there more than once", name)
		}
	}
	switch {
	case q.Get("response_type") == "":
		return api.InvalidParameter("response_type", "is missing; it must be code")
	case q.Get("response_type") != "code":
		return api.OAuthError("unsupported_response_type", api.InvalidParameter("response_type", "must be code"))
	case cmp.Or(q.Get("response_mode"), "query") != "query":
		return api.InvalidParameter("response_mode", "must be query")
	case q.Get("request") != "" || q.Get("request_uri") != "":
		return identity.Errorf(identity.CodeInvalid, "request objects are not supported; send the parameters in the query")
	case q.Get("code_challenge_method") != "S256" || !isSHA256(q.Get("code_challenge")):
		return identity.Errorf(identity.CodeInvalid, "PKCE is required; send code_challenge_method=S256 and a code_challenge of 43 characters")
	case q.Get("dpop_jkt") != "" && !isSHA256(q.Get("dpop_jkt")):
		return api.InvalidParameter("dpop_jkt", "must be a SHA-256 thumbprint in base64url")
	case slices.Contains(strings.Fields(q.Get("prompt")), "none"):
		return api.OAuthError("consent_required", api.InvalidParameter("prompt", "is none, but the user must see the consent page"))
	}
	scopes, err := identity.ParseScopes(q.Get(api.FormScope))
	if err != nil {
		return identity.Errorf(identity.CodeScopeNotAllowed, "the parameter scope %v", err)
	}
	return r.chooseTerms(view, withoutOfflineAccess(scopes))
}

// withoutOfflineAccess drops the scope that asks for a refresh token, because every client gets one.
func withoutOfflineAccess(s identity.Scopes) identity.Scopes { return s.Without("offline_access") }

func isSHA256(text string) bool {
	sum, err := base64.RawURLEncoding.DecodeString(text)
	return err == nil && len(sum) == 32 && len(text) == 43
}

// chooseTerms finds the one application and its scopes. MCP clients request every scope that a server lists, so scopes beyond
// the agent's are dropped (RFC 6749 section 3.3).
func (r *authorization) chooseTerms(view *fsm.View, requested identity.Scopes) error {
	allowed := r.agent.DefaultScopes.Intersect(cmp.Or(requested, r.agent.DefaultScopes))
	var targets []*identity.Application
	for _, resource := range r.query[api.FormResource] {
		if application, ok := view.ApplicationByAudience(resource); ok {
			targets = append(targets, application)
		} else if resource != "" {
			return identity.Errorf(identity.CodeUnknownAudience, "the resource %.200q names no application; an admin can add it to an application's addresses", resource)
		}
	}
	if len(targets) == 0 {
		for scope := range allowed.All() {
			if owner, ok := view.ApplicationOwning(scope); ok {
				targets = append(targets, owner)
			}
		}
	}
	if targets = slices.Compact(targets); len(targets) > 1 {
		return identity.Errorf(identity.CodeUnknownAudience, "the request covers several applications; name one with the parameter resource")
	}
	if len(targets) == 1 {
		r.application, r.scopes = targets[0], allowed.Intersect(targets[0].Scopes)
		if !r.agent.AssignedTo(r.application.Name) {
			return identity.Errorf(identity.CodeApplicationNotAssigned, "client %s is not assigned to application %s; ask an admin", r.agent.Name, r.application.Name)
		}
	}
	if r.scopes == "" {
		return identity.Errorf(identity.CodeScopeNotAllowed, "client %s may have none of the requested scopes here; leave scope out, or ask an admin", r.agent.Name)
	}
	return nil
}

// redirect adds the response, the state and the issuer (RFC 9207) to the redirect URI.
func (r *authorization) redirect(response url.Values) string {
	response.Set("iss", r.issuer)
	if state := r.query.Get("state"); state != "" {
		response.Set("state", state)
	}
	if strings.Contains(r.redirectURI, "?") {
		return r.redirectURI + "&" + response.Encode()
	}
	return r.redirectURI + "?" + response.Encode()
}

func (r *authorization) errorRedirect(err error) string {
	e := api.AsError(err)
	name := api.Problems[e.Code].OAuth
	if named, ok := errors.AsType[*api.OAuthRefusal](err); ok {
		name = named.Name()
	}
	return r.redirect(url.Values{"error": {name}, "error_description": {api.OAuthText(e.Message)}})
}
