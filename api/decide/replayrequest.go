package decide

import (
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/policy/cedar"
)

// decision decides on a request with some policies. The error says that there is none.
type decision func(*cedar.Set) (*identity.Error, policy.Diagnostics, error)

// skipped is why a record can't be decided again.
type skipped struct{ reason, detail string }

var (
	irrelevant   = skipped{"irrelevant", "it is about nothing that policies decide"}
	asItWas      = skipped{}
	isCut        = skipped{"cut", "the record had to leave out a part of what was asked"}
	isElsewhere  = skipped{"decided-elsewhere", "an enforcement point has decided by itself, and asked no policy"}
	noDelegation = skipped{"not-recorded", "the trail does not record what was to be lent"}
	noParent     = skipped{"not-recorded", "the trail does not record what the parent session had"}
	noArguments  = skipped{"not-recorded", "a policy reads the call's arguments, and the trail records only their hash"}
	noScopes     = skipped{"not-recorded", "the trail does not record which scopes the delegation had"}
)

func gone(what string) skipped { return skipped{"gone", "the " + what + " is not there any more"} }

// again makes of a record the request that it was. Both results are empty where no policy had a part in a denial.
func (r *replay) again(e *audit.Entry) (decision, skipped) {
	switch {
	case e.Kind == audit.KindAdmin && e.Action != api.ActionLend && e.Action != "createDelegation" && e.Action != "bulk":
		return nil, irrelevant
	case e.Kind == audit.KindTool && e.Action == wire.ActionCallTool && strings.HasPrefix(e.Detail, "gateway "):
		return nil, irrelevant // the outcome of a call; its decision has its own record
	case e.Kind == audit.KindTool:
		return nil, isElsewhere
	case e.Decision == audit.Denied && !byPolicy(identity.Code(e.Reason)):
		return nil, asItWas
	case e.Cut:
		return nil, isCut
	}
	r.c = r.c.WhatIf(e.Time, e.SourceIP)
	switch e.Kind {
	case audit.KindAdmin:
		return r.delegation(e)
	case audit.KindEvaluate, audit.KindProxy:
		return r.evaluation(e)
	}
	return r.session(e)
}

// session is a session that was asked for. That the delegation and the parent have let it through, the record itself
// proves: as far as policies can tell, they are as it says.
func (r *replay) session(e *audit.Entry) (decision, skipped) {
	agent, ok := r.c.View().Agent(e.Agent)
	if !ok {
		return nil, gone("agent")
	}
	if issued, err := api.IDTime(identity.PrefixSession, e.Session); err == nil {
		r.c = r.c.WhatIf(issued, r.c.Source()) // to the millisecond; the record was queued a little later
	}
	requested := policy.Request{Agent: agent, Credential: e.Credential, Requested: identity.Scopes(e.Scope), TriggerReason: e.Detail}
	if e.Expires > r.c.Now() {
		requested.MaxSeconds = int64(e.Expires-r.c.Now()+999) / 1000
	}
	if e.Decision == audit.Allowed {
		requested.MaxSeconds = max(int64(e.Expires-r.c.Now())/1000, 1)
	}
	issuer := r.c.View().Settings().Issuer
	for _, uri := range e.Audience {
		if uri != issuer {
			requested.Audience = append(requested.Audience, uri)
		}
	}
	chain := agentsOf(e)
	if len(chain) > 1 {
		if e.Scope == "" || len(e.Audience) == 0 || e.Target == "" {
			return nil, noParent
		}
		parent := &identity.Session{
			ID: e.Target, Chain: chain[:len(chain)-1], Scopes: requested.Requested, Audience: e.Audience, Expires: max(e.Expires, r.c.Now()+identity.MaxSessionSeconds*1000),
			Delegation: e.Delegation,
		}
		if e.Principal != audit.Autonomous {
			parent.Principal = e.Principal
		}
		requested.Parent, requested.ParentHandles = parent, []identity.Handle{identity.SessionHandle(parent.ID)}
	}
	if e.Principal != audit.Autonomous {
		if skip := r.lent(e, &requested, chain); skip != asItWas {
			return nil, skip
		}
	}
	return r.decideSession(e, requested), asItWas
}

// lent fills in a session's principal and delegation.
func (r *replay) lent(e *audit.Entry, requested *policy.Request, chain []identity.Actor) (skip skipped) {
	var ok bool
	if requested.Principal, ok = r.c.View().Principal(e.Principal); !ok {
		return gone("principal")
	}
	if e.Scope == "" {
		return noScopes
	}
	widest, err := r.c.DraftDelegation(e.Delegation, &wire.DelegationRequest{
		PrincipalID: e.Principal, AgentID: chain[0].Agent, Scopes: requested.Requested, Duration: identity.MaxDelegationSeconds,
	})
	if err != nil {
		return noDelegation
	}
	requested.Delegation = &widest
	return asItWas
}

// agentsOf are the agents of a record's chain, the first one first.
func agentsOf(e *audit.Entry) (chain []identity.Actor) {
	for _, link := range e.Chain {
		if link.Agent != "" {
			chain = append(chain, identity.Actor{Agent: link.Agent})
		}
	}
	if len(chain) == 0 {
		chain = append(chain, identity.Actor{Agent: e.Agent})
	}
	return chain
}

// approved reports whether a human's yes was a part of what was allowed.
func approved(e *audit.Entry) bool { return e.Approval != "" && e.Decision == audit.Allowed }

func (r *replay) decideSession(e *audit.Entry, requested policy.Request) decision {
	return func(set *cedar.Set) (*identity.Error, policy.Diagnostics, error) {
		r.c.Session.Request = requested
		if err := r.PrepareSession(r.c); err != nil {
			return nil, policy.Diagnostics{}, err
		}
		r.c.Session.Request.Policies = set
		if approved(e) {
			r.c.Session.Request.Approval = approvalOf(requested.Agent.Name, policy.SessionBinding(&r.c.Session.Request), r.c.Now())
		}
		err := r.Policy.Decide(&r.c.Session.Request, &r.grant)
		return refusalAgain(err), *r.grant.Diagnostics(), nil
	}
}

// refusalAgain is the refusal of a request that was made of a record. One that makes no sense, or that breaks something, is a
// reason to tell the record apart, and not to break off.
func refusalAgain(err error) *identity.Error {
	if err == nil {
		return nil
	}
	return api.AsError(err)
}

// evaluation is a question that the decision point was asked.
func (r *replay) evaluation(e *audit.Entry) (decision, skipped) {
	name, ok := strings.CutPrefix(e.Target, "applications/")
	if !ok {
		return nil, asItWas // it was about nothing that is known here
	}
	application, ok := r.c.View().Application(name)
	if !ok {
		return nil, gone("application")
	}
	agent, ok := r.c.View().Agent(e.Agent)
	if !ok {
		return nil, gone("agent")
	}
	if r.present.ReadsArguments(application, e.Tool) || r.drafted.ReadsArguments(application, e.Tool) {
		return nil, noArguments
	}
	tool := &policy.ToolRequest{
		Agent: agent, SourceIP: e.SourceIP, ArgumentsHash: e.ArgumentsHash,
		Tool: policy.Tool{Name: e.Tool, Application: application.Name, RequiredScope: e.RequiredScope},
	}
	var principal *identity.Principal
	if e.Principal != audit.Autonomous {
		if principal, ok = r.c.View().Principal(e.Principal); !ok {
			return nil, gone("principal")
		}
	}
	tool.Now, tool.Principal, tool.Applications = r.c.Now(), principal, r.c.View()
	if e.Session != "" {
		chain := agentsOf(e)
		chain[len(chain)-1].Generation = agent.Generation // it was of the generation of then
		tool.Session = &identity.Session{
			ID: e.Session, Chain: chain, Scopes: identity.Scopes(e.Scope), Audience: e.Audience, Delegation: e.Delegation,
			Expires: e.Expires, AgentType: e.AgentType,
		}
		if principal != nil {
			tool.Session.Principal = principal.ID
		}
		return r.decideTool(e, tool), asItWas
	}
	requested := policy.Request{Agent: agent, Audience: []string{application.Name}, Requested: identity.Scopes(e.RequiredScope)}
	if principal != nil {
		lent, refusal := r.c.View().ActiveDelegation(agent.Name, principal.ID, requested.Requested, r.c.Now())
		if refusal != nil {
			return nil, skipped{string(refusal.Code), "no delegation would let the agent act for the principal today"}
		}
		requested.Principal, requested.Delegation = principal, &lent.Delegation
	}
	return r.decideAsAgent(e, requested, tool), asItWas
}

func (r *replay) decideTool(e *audit.Entry, request *policy.ToolRequest) decision {
	return func(set *cedar.Set) (*identity.Error, policy.Diagnostics, error) {
		request.Policies, request.Approval = set, nil
		if approved(e) {
			request.Approval = approvalOf(request.Agent.Name, policy.ToolBinding(request), request.Now)
		}
		d, err := r.Policy.DecideTool(request)
		return refusalAgain(err), d.Diagnostics, nil
	}
}

// decideAsAgent decides on the session that the agent would get, and on the tool that is called under it.
func (r *replay) decideAsAgent(e *audit.Entry, requested policy.Request, tool *policy.ToolRequest) decision {
	session := r.decideSession(e, requested)
	if e.Action != wire.ActionCallTool {
		return session
	}
	return func(set *cedar.Set) (*identity.Error, policy.Diagnostics, error) {
		if refusal, d, err := session(set); refusal != nil || err != nil {
			return refusal, d, err
		}
		tool.Session = r.grant.Session()
		return r.decideTool(e, tool)(set)
	}
}

// delegation is one that was made, and is still there to tell what was lent.
func (r *replay) delegation(e *audit.Entry) (decision, skipped) {
	id, made := strings.CutPrefix(e.Target, "delegations/")
	if e.Decision != audit.Allowed || e.Outcome != audit.Success || e.Action == "bulk" || !made {
		return nil, noDelegation
	}
	d, ok := r.c.View().Delegation(id)
	if !ok {
		return nil, gone("delegation")
	}
	e.Agent, e.Principal, e.Scope = d.Agent, d.Principal, string(d.Scopes) // the record is of who made it
	asked := *d
	if at, err := api.IDTime(identity.PrefixDelegation, id); err == nil {
		r.c, asked.Created = r.c.WhatIf(at, r.c.Source()), at
	}
	request, ok := r.DelegationRequest(r.c, &asked, api.Newcomers{})
	if !ok {
		return nil, gone("agent")
	}
	return func(set *cedar.Set) (*identity.Error, policy.Diagnostics, error) {
		request.Policies = set
		d, err := r.Policy.DecideDelegation(request)
		return refusalAgain(err), d.Diagnostics, nil
	}, asItWas
}
