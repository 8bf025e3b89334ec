package policy

import (
	"net/netip"

	"github.com/deputy-id/deputy/identity"
)

// DelegationRequest asks the policies about a delegation before it is created. The state machine checks its own rules later.
type DelegationRequest struct {
	Now        identity.Instant
	Principal  *identity.Principal
	Agent      *identity.Agent
	Delegation identity.Delegation // its duration is counted from Created
	SourceIP   netip.Addr

	Policies Policies
	Approval *identity.Approval
}

// DecideDelegation allows a delegation, or returns an *identity.Error as Decide does. It returns diagnostics in both cases.
func (e *Engine) DecideDelegation(r *DelegationRequest) (Decision, error) {
	return decideAction(delegationRules, r, r.Policies, nil)
}

// ExplainDelegation decides as DecideDelegation does, and lists the outcome of each rule and policy.
func (e *Engine) ExplainDelegation(r *DelegationRequest) *Explanation {
	return explainAction(delegationRules, r, r.Policies)
}

var delegationRules = rules[*DelegationRequest, *Decision]{
	{"request", checkDelegationRequest},
	{"status", func(r *DelegationRequest, _ *Decision) *identity.Error { return statusOf(r.Agent, r.Principal) }},
}

func checkDelegationRequest(r *DelegationRequest, _ *Decision) *identity.Error {
	if r.Agent == nil || r.Principal == nil || r.Now <= 0 {
		return identity.Errorf(identity.CodeInternal, "BUG: delegation request without agent, principal or time")
	}
	return nil
}

func (r *DelegationRequest) facts(*Decision) Facts {
	d := &r.Delegation
	return Facts{
		Action: Delegate, Now: r.Now, Agent: r.Agent, User: r.Principal, Delegation: d,
		Scopes: d.Scopes, Depth: 1,
		Reason: d.Reason, SourceIP: r.SourceIP.Unmap(), Seconds: int64(d.Expires-d.Created) / 1000,
		Approved: r.Approval != nil && r.Approval.Covers(r.Agent.Name, DelegationBinding(r), r.Now),
	}
}
