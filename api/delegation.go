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
		Now: c.now, Principal: principal, Agent: agent, Delegation: *d, SourceIP: c.source, Policies: a.PoliciesOf(c),
	}, true
}

// DelegationOf validates a request and returns the delegation to propose.
func (c *Call) DelegationOf(r *wire.DelegationRequest) (identity.Delegation, error) {
	d, err := c.DraftDelegation(c.NewID(identity.PrefixDelegation), r)
	if err != nil {
		return d, err
	}
	d.Reason, d.Origin = r.Reason, cmp.Or(r.Origin, c.caller.ID())
	return d, d.Validate()
}

// DraftDelegation is the one place that turns the terms of a request into a delegation. It checks only the numbers that
// could overflow.
func (c *Call) DraftDelegation(id string, r *wire.DelegationRequest) (identity.Delegation, error) {
	hops := cmp.Or(r.MaxHops, identity.MaxChain)
	if hops < 1 || hops > identity.MaxChain {
		return identity.Delegation{}, InvalidField("/max_hops", "is %d; it must be between 1 and %d", hops, identity.MaxChain)
	}
	if r.Duration < identity.MinDelegationSeconds || r.Duration > identity.MaxDelegationSeconds {
		return identity.Delegation{}, InvalidField("/duration_seconds", "is %d; it must be between %d and %d",
			r.Duration, identity.MinDelegationSeconds, identity.MaxDelegationSeconds)
	}
	return identity.Delegation{
		ID: id, Principal: r.PrincipalID, Agent: r.AgentID, Scopes: r.Scopes, MaxHops: uint8(hops), Status: identity.DelegationActive,
		Created: c.now, Expires: c.now + identity.Instant(r.Duration*1000),
	}, nil
}

// MayRenew reports whether the delegation that was found leaves a session less than half the time that it could
// have, and the caller may lend another. Without this a runtime's sessions would shrink to nothing towards the
// end of a delegation that it once lent itself. What another caller or the user has lent ends when they said. Where consent
// was withdrawn once, what is left stays as it is.
func (c *Call) MayRenew(s *SessionRequest, found *identity.Delegation) bool {
	wanted := c.Session.Request.Agent.MaxSessionSeconds
	if s.Seconds > 0 {
		wanted = min(wanted, s.Seconds)
	}
	return 2*int64(found.Expires-c.now) < wanted*1000 &&
		c.caller.Token != nil && c.lentBySame(found) && !c.view.ConsentBarred(found.Agent, found.Principal)
}

// lentBySame reports whether the caller made the delegation. Those of the first format say so by their origin.
func (c *Call) lentBySame(d *identity.Delegation) bool {
	return cmp.Or(d.By, d.Origin) == c.caller.ID()
}

// ProvisionalDelegation is the delegation that the request would make. Policy decides on it before anything is written.
func (c *Call) ProvisionalDelegation(r *wire.DelegationRequest) (identity.Delegation, error) {
	d, err := c.DraftDelegation(identity.NewID(identity.PrefixDelegation, c.now, c.Session.entropy), r)
	if err != nil {
		return d, err
	}
	return d, d.Validate()
}

// NarrowTo keeps a renewal within the delegation that the session would have rested on.
func (s *SessionRequest) NarrowTo(renewal *wire.DelegationRequest, found *identity.Delegation) {
	renewal.MaxHops = int64(found.MaxHops)
	if s.Scopes == "" {
		renewal.Scopes = found.Scopes
	}
}

// consentTo is a request for a delegation as its user would send it.
func consentTo(r *wire.DelegationRequest) *wire.ConsentRequest {
	return &wire.ConsentRequest{AgentID: r.AgentID, Scopes: r.Scopes, Duration: r.Duration, Reason: r.Reason, MaxHops: r.MaxHops}
}
