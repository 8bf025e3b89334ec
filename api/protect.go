package api

import (
	"fmt"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy/cedar"
)

// Only admins change policies, but provisioners change what policies read: tags of applications, types, groups and labels of
// agents, groups of people. What they write is held against the enforced policies here, at the leader, on its way to the log,
// so that no route gets around it.

// weakening is a write after which an enforced policy would forbid less.
type weakening struct {
	policy  *identity.Policy
	what    string // the object, for people
	deletes bool
	instead string // of a deletion
}

// protectPolicies refuses a write of a caller who is no admin where it would weaken a policy, or warns where the settings say
// no more. A write that was compared with the object as it is applies to no other state of it.
func (a *API) protectPolicies(c *Call, body fsm.Body) (fsm.Body, error) {
	if c.caller.Token == nil || c.caller.Token.Has(identity.RoleAdmin) {
		return body, nil
	}
	view := a.FSM.View()
	found, body := a.weakened(view, body)
	if found == nil {
		return body, nil
	}
	if view.Settings().ProtectPolicies {
		return nil, found.refusal()
	}
	warning := fmt.Sprintf("policy %q forbids less than before this write; to have such writes refused: deputy cluster settings set --protect-policies", found.policy.ID)
	c.ctx.Response.Header.Set(wire.HeaderWarning, warning)
	a.Logger.Warn("a policy forbids less after a write by a caller who is no admin", "request", string(c.id), "policy", found.policy.ID, "object", found.what, "by", c.caller.ID())
	return body, nil
}

// RefusesToWeaken reports whether protectPolicies would refuse the write in this node's view. The node that was asked denies
// what a deletion ends before the leader decides, and must not where there will be none.
func (a *API) RefusesToWeaken(c *Call, body fsm.Body) bool {
	if c.caller.Token == nil || c.caller.Token.Has(identity.RoleAdmin) || !c.view.Settings().ProtectPolicies {
		return false
	}
	found, _ := a.weakened(c.view, body)
	return found != nil
}

// weakened compares the object that a command changes with what it makes of it. The command that it returns is held to the
// revision that was compared.
func (a *API) weakened(view *fsm.View, body fsm.Body) (*weakening, fsm.Body) {
	var w weakening
	var before, after cedar.Object
	switch b := body.(type) {
	case fsm.UpdateAgent:
		if before.Agent, _ = view.Agent(b.Agent.Name); before.Agent != nil && b.IfRevision == 0 {
			b.IfRevision = before.Agent.Revision
		}
		after.Agent, body = &b.Agent, b
		w.what = fmt.Sprintf("agent %q", b.Agent.Name)
	case fsm.DeleteAgent:
		before.Agent, _ = view.Agent(b.Name)
		w = weakening{what: fmt.Sprintf("agent %q", b.Name), deletes: true, instead: "deactivate the agent, which ends all that it does: deputy agent deactivate " + b.Name}
	case fsm.UpdatePrincipal:
		if before.User, _ = view.Principal(b.Principal.ID); before.User != nil && b.IfRevision == 0 {
			b.IfRevision = before.User.Revision
		}
		after.User, body = &b.Principal, b
		w.what = fmt.Sprintf("principal %q", b.Principal.ID)
	case fsm.DeletePrincipal:
		before.User, _ = view.Principal(b.ID)
		w = weakening{what: fmt.Sprintf("principal %q", b.ID), deletes: true, instead: "stop the principal, which ends all that is done for them: deputy principal kill " + b.ID}
	case fsm.UpdateApplication:
		if before.Application, _ = view.Application(b.Application.Name); before.Application != nil && b.IfRevision == 0 {
			b.IfRevision = before.Application.Revision
		}
		after.Application, body = &b.Application, b
		w.what = fmt.Sprintf("application %q", b.Application.Name)
	case fsm.DeleteApplication:
		before.Application, _ = view.Application(b.Name)
		w = weakening{what: fmt.Sprintf("application %q", b.Name), deletes: true, instead: "take the application from its agents, which ends their access to it"}
	}
	if before == (cedar.Object{}) {
		return nil, body // nothing is changed; a new object has nothing yet that was forbidden
	}
	set := a.policies.At(view.PoliciesRevision(), view.AllPolicies)
	if w.policy = set.Weakened(before, after); w.policy == nil {
		return nil, body
	}
	return &w, body
}

func (w *weakening) refusal() *identity.Error {
	id := w.policy.ID
	if w.deletes {
		return identity.Errorf(identity.CodeForbidden, "policy %q forbids something about %s, which could be made anew without what the policy reads", id, w.what).
			WithHint("have an admin delete it, or %s", w.instead).WithPolicy(id)
	}
	return identity.Errorf(identity.CodeForbidden, "policy %q forbids something about %s, and would not after this change", id, w.what).
		WithHint("have an admin make the change; GET /api/v1/policies/%s shows the policy", id).WithPolicy(id)
}
