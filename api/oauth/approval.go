package oauth

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// issueApproved wraps a mint that policy has not simply granted: it finds or requests the approval, uses it up, and mints.
func (a *handlers) issueApproved(c *api.Call, refusal error, status int, fields extraFields) error {
	if err := a.decideApproved(c, refusal); err != nil {
		return err
	}
	err := a.mintApproved(c, status, fields)
	if identity.CodeOf(err) == identity.CodeConflict {
		return a.tooLate(c, err)
	}
	return err
}

// mintApproved uses the session's approval up, and then mints. Of two mints with one approval, the log lets one pass; the
// other gets identity.CodeConflict.
func (a *handlers) mintApproved(c *api.Call, status int, fields extraFields) error {
	if err := a.Minter.Ready(&c.Session.Grant); err != nil {
		return err // before it costs the approval
	}
	if err := a.SpendApproval(c, c.Session.Request.Approval, c.Session.Grant.Session().ID); err != nil {
		return err
	}
	return api.AfterSpending(c.Session.Request.Approval, a.mint(c, status, fields))
}

// decideApproved takes policy's decision. If that requires an approval, it decides again with the existing one, or requests
// one. Only here does a refused mint write to the log.
func (a *handlers) decideApproved(c *api.Call, refusal error) error {
	if identity.CodeOf(refusal) != identity.CodeApprovalRequired {
		return refusal
	}
	refused := api.AsError(refusal)
	binding := policy.SessionBinding(&c.Session.Request)
	answer, err := a.RequireApproval(c, wantedFor(c, binding, refused.Policy))
	if err != nil {
		return err
	}
	if answer.Status == identity.ApprovalApproved {
		if err := outgrown(c, answer); err != nil {
			return err.WithPolicy(refused.Policy)
		}
		c.Session.Request.Approval = answer
		if err := a.Policy.Decide(&c.Session.Request, &c.Session.Grant); identity.CodeOf(err) != identity.CodeApprovalRequired {
			return err
		}
	}
	return unapproved(c, refused, answer, binding)
}

// outgrown refuses an approval that may now cover more than the approver was shown. While nodes of the first release may be
// in the cluster, an approval is for the words of a request, and what these leave open follows from the agent as it is.
func outgrown(c *api.Call, yes *identity.Approval) *identity.Error {
	open := yes.Scopes == "" || len(yes.Audience) == 0 || yes.Seconds == 0
	if !c.Session.Request.AsAsked || !open || c.Session.Request.Agent.Updated <= yes.Created {
		return nil
	}
	return identity.Errorf(identity.CodeApprovalRequired, "agent %q was changed since approval %s was asked for, which leaves scopes, audience or length to the agent's defaults", yes.Agent, yes.ID).
		WithHint("name requested_scopes, audience and max_duration_seconds in the request, and have that approved")
}

// wantedFor is what a human is to decide on: the session, to the letter.
func wantedFor(c *api.Call, binding, policyID string) *identity.Approval {
	r := &c.Session.Request
	terms := policy.SessionTerms(r)
	wanted := &identity.Approval{
		Kind: identity.ApprovalSession, Agent: r.Agent.Name, Binding: binding, Scopes: terms.Scopes, Audience: terms.Audience,
		Reason: r.TriggerReason, Seconds: terms.Seconds, Policy: policyID, UserMayApprove: policyID != "" && c.Session.Grant.Diagnostics().UserMayApprove,
	}
	if r.Principal != nil {
		wanted.Principal = r.Principal.ID
	}
	if r.Parent != nil {
		wanted.Parent = r.Parent.ID
		for _, actor := range r.Parent.Chain {
			wanted.Handles = append(wanted.Handles, identity.AgentHandle(actor.Agent, actor.Generation))
		}
		if r.Parent.Delegation != "" {
			wanted.Handles = append(wanted.Handles, identity.DelegationHandle(r.Parent.Delegation))
		}
	}
	return wanted
}

// unapproved is the refusal of what was not approved, or not yet.
func unapproved(c *api.Call, refused *identity.Error, answer *identity.Approval, binding string) *identity.Error {
	if answer.Status == identity.ApprovalDenied {
		return api.ApprovalDenied(answer).WithPolicy(refused.Policy)
	}
	e := *refused
	if why := c.WhyNotNamed(c.Session.ApprovalID, c.Session.Request.Agent, binding); why != "" {
		e.Message += "; " + why
	}
	return e.WithApproval(answer.ID).
		WithHint("have a person with role approver decide: deputy approval approve %s; then repeat the request unchanged", answer.ID)
}

// tooLate is the refusal where another has used the approval up, or it has ended, before this node knew: as if the node
// had known.
func (a *handlers) tooLate(c *api.Call, refusal error) error {
	why, approval := api.AsError(refusal), c.Session.Request.Approval
	wanted := wantedFor(c, approval.Binding, approval.Policy)
	wanted.UserMayApprove = approval.UserMayApprove
	answer, err := a.RequestApproval(c, wanted)
	if err != nil {
		return err
	}
	refused := identity.Errorf(identity.CodeApprovalRequired, "this has to be approved, and %s", why.Message).WithPolicy(approval.Policy)
	return unapproved(c, refused, answer, approval.Binding)
}
