package decide

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/tokens"
)

// explainPolicies adds what policies say to what a good token is asked about. They decide on the call of a tool. That a
// session like the token's could not be started any more does not make the token bad, so then they are only told.
func (a *handlers) explainPolicies(c *api.Call, r *wire.ExplainRequest, wanted identity.Scopes, claims *tokens.Claims, answer *wire.Explanation) error {
	if r.Tool == "" && r.Audience == "" && wanted == "" {
		return nil
	}
	var source netip.Addr
	if r.SourceIP != "" {
		var err error
		if source, err = netip.ParseAddr(r.SourceIP); err != nil {
			return api.InvalidField("/source_ip", "is %.64q; it must be an IP address", r.SourceIP)
		}
	}
	switch {
	case r.Tool != "" && r.Audience == "":
		return api.InvalidField("/audience", "is missing: whose tool is it?")
	case len(r.Tool) > maxToolName:
		return api.InvalidField("/tool", "has %d bytes; at most %d are allowed", len(r.Tool), maxToolName)
	}
	if err := validToolCall("", r.ArgumentsHash); err != nil {
		return api.InvalidField("/arguments_hash", "%v", err)
	}
	session := claims.Session()
	if r.Tool == "" {
		x, err := a.explainRenewal(c, session, r.Audience, wanted, source)
		if x != nil {
			answer.Policies = showOutcomes(x.Policies)
		}
		return err
	}
	request, refusal := a.toolRequest(c, session)
	if refusal != nil {
		answer.Allowed, answer.Reason, answer.Detail = false, string(refusal.Code), refusal.Redacted().Message
		return nil
	}
	request.Tool = policy.Tool{Name: r.Tool, Application: r.Audience}
	request.ArgumentsHash, request.SourceIP = r.ArgumentsHash, source
	x := a.Policy.ExplainTool(request)
	answer.Policies = showOutcomes(x.Policies)
	if answer.Allowed && !x.Allowed {
		answer.Allowed, answer.Reason, answer.Detail, answer.PolicyID = false, string(x.Refusal.Code), x.Refusal.Redacted().Message, x.Refusal.Policy
	}
	return nil
}

// explainRenewal explains how a session that is like another would fare, were it started now. It returns nil where the
// agent is not there any more.
func (a *handlers) explainRenewal(c *api.Call, s *identity.Session, audience string, wanted identity.Scopes, source netip.Addr) (*policy.Explanation, error) {
	agent, ok := c.View().Agent(s.Actor().Agent)
	if !ok {
		return nil, nil
	}
	c.Session.Request = policy.Request{
		Agent: agent, Credential: s.Credential, Requested: s.Scopes, Audience: slices.Clone(s.Audience), Confirmation: s.Confirmation,
		MaxSeconds: int64(s.Expires-s.Issued) / 1000,
	}
	if wanted != "" {
		c.Session.Request.Requested = wanted
	}
	if audience != "" {
		c.Session.Request.Audience = []string{audience}
	} else if slices.Contains(s.Audience, c.View().Settings().Issuer) {
		c.Session.Request.Audience = nil // the token is for no application
	}
	if len(s.Chain) > 1 {
		parent := *s
		parent.Chain = s.Chain[:len(s.Chain)-1]
		c.UnderParent(&parent, []identity.Handle{identity.SessionHandle(s.ID)})
	} else if s.Principal != "" {
		if principal, ok := c.View().Principal(s.Principal); ok {
			c.Session.Request.Principal = principal
			if delegation, ok := c.View().Delegation(s.Delegation); ok {
				c.Session.Request.Delegation = delegation
			}
		}
	}
	if err := a.PrepareSession(c); err != nil {
		return nil, err
	}
	c.Session.Request.SourceIP = source
	return a.Policy.Explain(&c.Session.Request), nil
}

// explain tells what the verifier makes of a token, and how each of its handles stands.
func (a *handlers) explain(c *api.Call) error {
	var request wire.ExplainRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	wanted, err := identity.ParseScopes(request.Scope)
	if err != nil {
		return api.InvalidField("/scope", "%v", err)
	}
	token := []byte(request.Token)
	claims, err := a.Verifier.Verify(token)
	answer := wire.Explanation{Active: err == nil, Reason: "good"}
	if err != nil {
		var refusal *tokens.VerifyError
		if !errors.As(err, &refusal) {
			return err
		}
		answer.Reason, answer.Detail = string(refusal.Reason), refusal.Detail
		// Not to be trusted, but what an operator wants to see: the answer says that it is not active.
		if claims, err = tokens.Decode(token); err != nil {
			claims = nil
		}
	}
	if claims != nil {
		answer.Claims = showClaims(claims)
		for _, handle := range claims.Handles() {
			answer.Handles = append(answer.Handles, wire.HandleState{
				Handle: handle, Revoked: a.Revocations.Revoked(handle), Revocation: c.Revocation(handle),
			})
		}
	}
	if answer.Active {
		answer.Allowed, answer.Reason, answer.Detail = allows(c, claims, request.Audience, wanted)
		if err := a.explainPolicies(c, &request, wanted, claims, &answer); err != nil {
			return err
		}
	}
	// As with introspection: a node that may have missed a key or a revocation explains nothing.
	if err := a.RequireLease(c); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, answer)
}

// allows holds a good token to the audience and the scopes that were asked about.
func allows(c *api.Call, claims *tokens.Claims, audience string, wanted identity.Scopes) (allowed bool, reason, detail string) {
	if audience != "" {
		uri := audience
		if application, ok := c.View().Application(audience); ok {
			uri = application.Audience
		}
		if !claims.HasAudience(uri) {
			return false, "audience", "the token is not meant for " + uri
		}
	}
	if outside := wanted.FirstOutside(claims.Scopes); outside != "" {
		return false, "scope", "the token lacks the scope " + outside
	}
	return true, "good", ""
}

func showClaims(c *tokens.Claims) *wire.Claims {
	return &wire.Claims{
		Issuer: c.Issuer, Subject: c.Subject, Audience: api.NonNil(c.Audience), ClientID: c.ClientID, Scope: string(c.Scopes),
		IssuedAt: c.IssuedAt, ExpiresAt: c.Expires, ID: c.JTI, SessionID: c.SessionID, Actors: api.NonNil(c.Actors),
		Ancestry: api.NonNil(c.Ancestry), AgentType: string(c.AgentType), KeyID: c.KID,
	}
}
