package api

import (
	"cmp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// Newcomers are what the same request makes besides, which no view has yet.
type Newcomers struct {
	Agents     map[string]*identity.Agent
	Principals map[string]*identity.Principal
}

// DecideDelegation asks the policies whether a delegation may be made. What the model itself has to say of it, Apply
// does, as of whether there are such an agent and such a principal.
func (a *API) DecideDelegation(c *Call, d *identity.Delegation, besides Newcomers) error {
	r, ok := a.DelegationRequest(c, d, besides)
	if !ok {
		return nil
	}
	decision, err := a.Policy.DecideDelegation(r)
	if err != nil && len(decision.Forbidding) == 0 {
		return nil
	}
	a.Hits.Note(&decision.Diagnostics, Hit{Agent: d.Agent, Scopes: d.Scopes, Now: c.now})
	return err
}

// DelegationRequest is what policies are asked about a delegation, if there is its agent. A principal that is not there
// may be made along with it.
func (a *API) DelegationRequest(c *Call, d *identity.Delegation, besides Newcomers) (*policy.DelegationRequest, bool) {
	agent, ok := c.view.Agent(d.Agent)
	if !ok {
		if agent, ok = besides.Agents[d.Agent]; !ok {
			return nil, false
		}
	}
	principal, ok := c.view.Principal(d.Principal)
	if !ok {
		principal, ok = besides.Principals[d.Principal]
	}
	if !ok {
		principal = &identity.Principal{ID: d.Principal, Status: identity.StatusActive}
	}
	return &policy.DelegationRequest{
		Now: c.now, Principal: principal, Agent: agent, Scopes: d.Scopes, Seconds: int64(d.Expires-d.Created) / 1000, MaxHops: d.MaxHops,
		Reason: d.Reason, SourceIP: c.source, Policies: a.PoliciesOf(c),
	}, true
}

// DelegationOf makes the domain's delegation of a request and validates it.
func (c *Call) DelegationOf(r *wire.DelegationRequest) (identity.Delegation, error) {
	hops, origin := r.MaxHops, r.Origin
	if hops == 0 {
		hops = identity.MaxChain
	}
	if origin == "" {
		origin = c.caller.ID()
	}
	if hops < 1 || hops > identity.MaxChain {
		return identity.Delegation{}, InvalidField("/max_hops", "is %d; it must be between 1 and %d", hops, identity.MaxChain)
	}
	// Held to its bound before it is multiplied.
	if r.Duration < identity.MinDelegationSeconds || r.Duration > identity.MaxDelegationSeconds {
		return identity.Delegation{}, InvalidField("/duration_seconds", "is %d; it must be between %d and %d",
			r.Duration, identity.MinDelegationSeconds, identity.MaxDelegationSeconds)
	}
	d := identity.Delegation{
		ID: c.NewID(identity.PrefixDelegation), Principal: r.PrincipalID, Agent: r.AgentID, Scopes: r.Scopes,
		Created: c.now, Expires: c.now + identity.Instant(r.Duration*1000), Reason: r.Reason, Origin: origin,
		MaxHops: uint8(hops), Status: identity.DelegationActive,
	}
	return d, d.Validate()
}

// MayRenew reports whether the delegation that was found leaves a session less than half the time that it could
// have, and the caller may lend another. Without this a runtime's sessions would shrink to nothing towards the
// end of a delegation that it once lent itself. What another caller or the user has lent ends when they said. Where consent
// was withdrawn once, what is left stays as it is.
func (c *Call) MayRenew(s *SessionRequest, found *identity.Delegation) bool {
	wish := c.Session.Request.Agent.MaxSessionSeconds
	if s.Seconds > 0 {
		wish = min(wish, s.Seconds)
	}
	return 2*int64(found.Expires-c.now) < wish*1000 &&
		c.caller.Token != nil && c.lentBySame(found) && !c.view.ConsentBarred(found.Agent, found.Principal)
}

// lentBySame reports whether the caller made the delegation. Those of the first format say so by their origin.
func (c *Call) lentBySame(d *identity.Delegation) bool {
	return cmp.Or(d.By, d.Origin) == c.caller.ID()
}

// ProvisionalDelegation is the delegation that the request would make.
func (c *Call) ProvisionalDelegation(r *wire.DelegationRequest) (identity.Delegation, error) {
	hops := r.MaxHops
	if hops == 0 {
		hops = identity.MaxChain
	}
	d := identity.Delegation{
		ID: identity.NewID(identity.PrefixDelegation, c.now, c.Session.entropy), Principal: r.PrincipalID, Agent: r.AgentID, Scopes: r.Scopes,
		Created: c.now, Expires: c.now + identity.Instant(r.Duration*1000), MaxHops: uint8(hops), Status: identity.DelegationActive,
	}
	return d, d.Validate()
}
