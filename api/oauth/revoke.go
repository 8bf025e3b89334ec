package oauth

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

// revokeToken is POST /oauth2/revoke: an agent ends a session of its own, an application one that came to it, and a runtime
// one of an agent that it runs, also where no node remembers the session.
// A token that is no good any more, or never was, is a success (RFC 7009 section 2.2).
func (a *handlers) revokeToken(c *api.Call) error {
	claims, err := a.presented(c, (*api.Call).IdentifyEnder)
	if err != nil {
		return err
	}
	if _, ok := identity.ParseRefreshToken(c.HeldToken()); ok && c.View().Format() >= 2 {
		return a.revokeChain(c)
	}
	if claims == nil {
		// Nothing to do, if this node knows all keys and revocations that it should.
		if err := a.RequireLease(c); err != nil {
			return err
		}
		api.NoStore(&c.HTTP().Response, fasthttp.StatusOK)
		return nil
	}
	if !mayEnd(c, claims) {
		return api.OAuthError("unauthorized_client", identity.Errorf(identity.CodeForbidden, "the token was neither issued to this client nor meant for it"))
	}
	handles := []identity.Handle{identity.SessionHandle(claims.SessionID)}
	c.Audit.Kind, c.Audit.Claims = audit.KindRevoke, claims
	body := fsm.Revoke{Handles: handles, Reason: "revoked at the token endpoint by " + c.Caller().ID()}
	return a.WriteStop(c, &api.Stop{Handles: handles, Keep: body}, func(c *api.Call) error {
		if _, _, err := api.ProposeStop[*fsm.Revoked](c, body); err != nil {
			return err
		}
		return c.AnswerStop(nil, handles)
	})
}

// mayEnd reports whether the client is in the token's chain of agents or in its audience, or runs one of the agents.
func mayEnd(c *api.Call, t *tokens.Claims) bool {
	if c.Caller().Token != nil {
		return api.RequireRole(c.Caller().Token, api.Stoppers) == nil || c.Caller().Token.RunsAny(append([]string{t.ClientID}, t.Actors...))
	}
	if c.Caller().Application != nil {
		return t.HasAudience(c.Caller().Application.Audience)
	}
	if c.Caller().Agent == nil { // a public client with another client's token
		return false
	}
	name := c.Caller().Agent.Name
	if t.ClientID == name || (t.Principal() == "" && t.Subject == name) {
		return true
	}
	for _, actor := range t.Actors {
		if actor == name {
			return true
		}
	}
	return false
}
