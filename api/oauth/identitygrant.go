package oauth

import (
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

const (
	grantJWTBearer = "urn:ietf:params:oauth:grant-type:jwt-bearer"
	// profileIDJAG is in the metadata, so that clients know which assertions the grant takes.
	profileIDJAG = "urn:ietf:params:oauth:grant-profile:id-jag"

	formGrantAssertion = "assertion"
)

// redeemGrant has the agent act for a user on the word of the company's identity provider (ID-JAG). The user sees what it comes
// to as a delegation: one that covers the request, or a new one with at most the scopes of the grant. What they have withdrawn
// the provider does not give back.
func (a *handlers) redeemGrant(c *api.Call) error {
	assertion := c.Form().Value(formGrantAssertion)
	if len(assertion) == 0 {
		return identity.Errorf(identity.CodeInvalid, "the parameter assertion is missing")
	}
	who, err := a.ProveGrant(c, assertion, c.Caller().Agent.Name)
	if err != nil {
		return err
	}
	if err := narrowTo(c, who.Grant); err != nil {
		return err
	}
	if err := a.useGrant(c, who.Grant); err != nil {
		return err
	}
	lent, refusal := c.View().ActiveDelegationOf(who.Issuer, c.Caller().Agent.Name, who.Principal, c.Session.Request.Requested, c.Now())
	if refusal == nil {
		c.Session.Lent = lent
		c.Session.Request.Principal, c.Session.Request.Delegation = lent.Principal, &c.Session.Lent.Delegation
		return nil
	}
	if refusal.Code != identity.CodeDelegationMissing && refusal.Code != identity.CodeDelegationExpired {
		return refusal
	}
	principal := lent.Principal
	if principal == nil {
		principal = &identity.Principal{ID: who.Principal, Status: identity.StatusActive}
	}
	s := api.SessionRequest{Agent: c.Caller().Agent.Name, Principal: principal.ID, Scopes: c.Session.Request.Requested, Seconds: c.Session.Request.MaxSeconds}
	request := s.Delegation(c.Caller().Agent)
	return a.lendFor(c, &request, principal, &who)
}

// NarrowTo holds the request to the grant: its scopes, its resources and its key.
func narrowTo(c *api.Call, g *proofs.IdentityGrant) error {
	if g.Confirmation != "" && g.Confirmation != c.Session.Request.Confirmation {
		return identity.Errorf(identity.CodeProofInvalid, "the grant is bound to a key, and the request does not prove to have it").
			WithHint("send a DPoP proof by that key")
	}
	for _, resource := range g.Resources {
		if _, ok := c.View().ApplicationByAudience(resource); !ok {
			return api.BadIdentityGrant(&proofs.Error{Reason: proofs.ReasonAudience, Detail: `"resource" names no application of this server`})
		}
	}
	if g.Scopes != "" || len(g.Resources) > 0 {
		most := scopesOf(c, g)
		if most == "" {
			return identity.Errorf(identity.CodeScopeNotAllowed, "agent %q may be granted none of the scopes that the grant is for", c.Caller().Agent.Name)
		}
		if c.Session.Request.Requested == "" {
			c.Session.Request.Requested = most
		}
		if scope := c.Session.Request.Requested.FirstOutside(most); scope != "" {
			return identity.Errorf(identity.CodeScopeNotAllowed, "scope %q is not among what the grant comes to: %.300s", scope, most)
		}
	}
	if len(c.Session.Request.Audience) == 0 {
		c.Session.Request.Audience = g.Resources
		return nil
	}
	for _, wanted := range c.Session.Request.Audience {
		app, ok := c.View().Application(wanted)
		if !ok {
			app, ok = c.View().ApplicationByAudience(wanted)
		}
		granted := func(resource string) bool {
			return ok && app.HasResource(resource)
		}
		if len(g.Resources) > 0 && !slices.ContainsFunc(g.Resources, granted) {
			return identity.Errorf(identity.CodeUnknownAudience, "the grant is not for %.200q", wanted)
		}
	}
	return nil
}

// scopesOf are those of the agent's scopes that a grant comes to. A grant for certain applications has no scopes that others own:
// a delegation has no audience, so that the agent could use them there.
func scopesOf(c *api.Call, g *proofs.IdentityGrant) identity.Scopes {
	most := c.Caller().Agent.DefaultScopes
	if g.Scopes != "" {
		most = most.Intersect(g.Scopes)
	}
	if len(g.Resources) == 0 {
		return most
	}
	kept := slices.DeleteFunc(most.List(), func(scope string) bool {
		owner, owned := c.View().ApplicationOwning(scope)
		return owned && !slices.ContainsFunc(g.Resources, func(resource string) bool {
			return owner.HasResource(resource)
		})
	})
	return identity.Scopes(strings.Join(kept, " ")) // in order, as they were
}

// useGrant has a grant be good never again.
func (a *handlers) useGrant(c *api.Call, g *proofs.IdentityGrant) error {
	switch a.OneTime.Use(g.Use(), c.Now()) {
	case proofs.Fresh:
		return nil
	case proofs.Used, proofs.Unknown:
		return api.BadIdentityGrant(&proofs.Error{Reason: proofs.ReasonReplayed, Detail: `its "jti" has been used, or may have been; ask the identity provider for a new one`})
	case proofs.Full:
		return api.UsesFull()
	}
	return identity.Errorf(identity.CodeNotFresh, "too few nodes answer to determine whether the grant was used before").
		WithHint("try again in a second with a new grant")
}
