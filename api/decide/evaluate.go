package decide

import (
	"slices"
	"strconv"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/policy/arguments"
)

// evaluated is what came of it. The hits are counted once the answer goes out.
type evaluated struct {
	wire.AccessDecision
	hits []noted

	refusal     *identity.Error
	application *identity.Application
	session     *identity.Session // that the decision is about
	real        bool              // it is that of a token, and no other one that would be like it
	ancestry    []identity.Handle // of that token
	approval    *identity.Approval
	asked       *identity.Approval // what a human is asked, or has answered already

	ticket   audit.Ticket // of its record
	queued   bool
	sequence uint64 // of the record, once it is written
}

type noted struct {
	diagnostics policy.Diagnostics
	hit         api.Hit
}

// evaluate answers one question, and sets its record on its way. An error says that there is no decision.
func (a *handlers) evaluate(c *api.Call, e *evaluation) (evaluated, error) {
	c.Audit.Reason, c.Audit.Claims = "", nil
	if e.unknown != nil {
		return a.denyUnknown(c, e, e.unknown)
	}
	var out evaluated
	application, ok := c.View().Application(e.application)
	if !ok {
		application, ok = c.View().ApplicationByAudience(e.application)
	}
	switch {
	case c.Caller().Application != nil && (!ok || application.Name != c.Caller().Application.Name):
		return out, identity.Errorf(identity.CodeForbidden, "application %q asks about itself only", c.Caller().Application.Name).
			WithHint("an API token with role runtime or auditor may ask about others")
	case !ok:
		return a.denyUnknown(c, e, api.NotFound("application", e.application))
	}
	out.application = application
	refusal, err := a.decideAccess(c, e, application, &out)
	if err != nil {
		return out, err
	}
	if e.call != nil {
		out.concludeCall(e.call, refusal)
	} else {
		out.conclude(c, refusal)
	}
	return out, api.AfterSpending(out.approval, a.queueEvaluation(c, e, &out))
}

// denyUnknown is the answer to a question about what is not known here, or that makes no sense among others that may.
func (a *handlers) denyUnknown(c *api.Call, e *evaluation, why *identity.Error) (evaluated, error) {
	out := evaluated{refusal: why}
	out.Context = &wire.DecisionContext{Error: &wire.DecisionError{Status: int64(api.Problems[why.Code].Status), Message: why.Redacted().Error()}}
	return out, a.queueEvaluation(c, e, &out)
}

// conclude words a decision.
func (e *evaluated) conclude(c *api.Call, refusal *identity.Error) {
	e.refusal, e.Decision = refusal, refusal == nil
	var why wire.DecisionContext
	for i := range e.hits {
		why.Monitored = append(why.Monitored, e.hits[i].diagnostics.Monitored...)
	}
	if refusal != nil {
		v := api.Problems[refusal.Code]
		status := strconv.Itoa(v.Status)
		why.Code, why.PolicyID = refusal.Code, refusal.Policy
		why.ReasonUser = map[string]string{status: v.Title}
		why.ReasonAdmin = map[string]string{status: refusal.Redacted().Error()}
		why.ApprovalRequired = refusal.Code == identity.CodeApprovalRequired
	}
	if e.asked != nil && why.ApprovalRequired {
		why.EvaluationID, why.AccessRequest = string(c.ID()), accessRequest(c, e.asked)
	}
	if e.approval != nil {
		why.Approval = &wire.DecisionApproval{ID: e.approval.ID}
	}
	if refusal != nil || len(why.Monitored) > 0 || why.Approval != nil {
		e.Context = &why
	}
}

// decideAccess finds out whose session it is about, and decides. An application hears of sessions that are meant for it, and
// of agents that are assigned to it: of others it does not learn whether they are there, nor what policies make of them.
func (a *handlers) decideAccess(c *api.Call, e *evaluation, application *identity.Application, out *evaluated) (*identity.Error, error) {
	if e.subject.Type != subjectAgent {
		claims, err := a.VerifyToken(c, []byte(e.subject.ID))
		if err != nil {
			return nil, err
		}
		if claims != nil && (c.Caller().Application != nil || e.call != nil) && !slices.Contains(claims.Audience, application.Audience) {
			c.Audit.Reason, c.Audit.Claims, claims = "audience", claims, nil // for the record
		}
		if claims == nil {
			return api.UnacceptableToken("session token", "it is no token of this server, has ended or was revoked"), nil
		}
		session := claims.Session()
		out.session, out.real, out.ancestry = session, true, claims.Ancestry
		if err := mayAskFor(c, e, session.Actor().Agent); err != nil {
			return nil, err
		}
		if isBehind(c, session) {
			return nil, identity.Errorf(identity.CodeNotFresh, "this node is behind the one that minted the token").WithHint("repeat the request, at any node")
		}
		return a.decideTool(c, e, application, session, out)
	}
	if err := mayAskFor(c, e, e.subject.ID); err != nil {
		return nil, err
	}
	agent, ok := c.View().Agent(e.subject.ID)
	if c.Caller().Application != nil && (!ok || !agent.AssignedTo(application.Name)) {
		return identity.Errorf(identity.CodeApplicationNotAssigned, "no agent %.64q is assigned to application %q", e.subject.ID, application.Name), nil
	}
	if !ok {
		return api.NotFound("agent", e.subject.ID), nil
	}
	grant := new(policy.Grant)
	refusal, err := a.decideAgent(c, e, agent, application, grant, out)
	if grant.Valid() {
		out.session = grant.Session()
	}
	if refusal != nil || err != nil || e.tool == "" {
		return refusal, err
	}
	return a.decideTool(c, e, application, grant.Session(), out)
}

// isBehind reports whether this node has yet to apply the creation or activation of a valid token's agent or user.
// Their deletion or stop would have revoked the token.
func isBehind(c *api.Call, session *identity.Session) bool {
	if agent, ok := c.View().Agent(session.Actor().Agent); !ok || agent.Status != identity.StatusActive {
		return true
	}
	if session.Principal == "" {
		return false
	}
	user, ok := c.View().Principal(session.Principal)
	return !ok || user.Status != identity.StatusActive
}

// mayAskFor checks that a runtime asks about the agents that it runs. A gateway is limited by application instead.
func mayAskFor(c *api.Call, e *evaluation, agent string) error {
	if e.call != nil || c.Caller().Application != nil || c.Caller().Token.Has(identity.RoleAuditor) || c.Caller().Token.MayRun(agent) {
		return nil
	}
	return api.MayNotRun(c.Caller().Token, agent)
}

// decideAgent decides on the session that the agent would get now at the application.
func (a *handlers) decideAgent(c *api.Call, e *evaluation, agent *identity.Agent, application *identity.Application, grant *policy.Grant, out *evaluated) (*identity.Error, error) {
	c.Session.Request = policy.Request{Agent: agent, Audience: []string{application.Name}}
	if e.requiredScope != "" {
		c.Session.Request.Requested = identity.Scopes(e.requiredScope)
	}
	if e.principal != "" {
		if err := c.UnderDelegation(e.principal); err != nil {
			return api.AsError(err), nil
		}
	}
	if err := a.PrepareSession(c); err != nil {
		return nil, err
	}
	c.Session.Request.SourceIP = e.source
	err := a.Policy.Decide(&c.Session.Request, grant)
	scopes := c.Session.Request.Requested
	if scopes == "" {
		scopes = agent.DefaultScopes
	}
	out.hits = append(out.hits, noted{*grant.Diagnostics(), api.Hit{Agent: agent.Name, Scopes: scopes, Now: c.Now()}})
	return refusalOf(err)
}

// refusalOf tells a decision from what keeps there from being one.
func refusalOf(err error) (*identity.Error, error) {
	if err == nil {
		return nil, nil
	}
	e := api.AsError(err)
	if e.Code == identity.CodeInternal || e.Code == identity.CodeInvalid {
		return nil, err
	}
	return e, nil
}

// decideTool decides on a call of a tool under a session.
func (a *handlers) decideTool(c *api.Call, e *evaluation, application *identity.Application, session *identity.Session, out *evaluated) (*identity.Error, error) {
	r, refusal := a.toolRequest(c, session)
	if refusal != nil {
		return refusal, nil
	}
	r.Tool = policy.Tool{Name: e.tool, Application: application.Name, RequiredScope: e.requiredScope}
	r.ArgumentsHash, r.SourceIP = e.argumentsHash, e.source
	r.Arguments = arguments.Read(application, e.tool, e.content())
	decision, err := a.Policy.DecideTool(r)
	refusal, err = refusalOf(err)
	if refusal != nil && refusal.Code == identity.CodeApprovalRequired && e.alone {
		decision, refusal, err = a.decideApprovedTool(c, e, r, decision, refusal, out)
	}
	out.hits = append(out.hits, noted{decision.Diagnostics, api.Hit{Agent: r.Agent.Name, Scopes: identity.Scopes(e.requiredScope), Now: c.Now()}})
	return refusal, err
}

// toolRequest is a tool call under a session that is valid. The caller adds the tool.
func (a *handlers) toolRequest(c *api.Call, session *identity.Session) (*policy.ToolRequest, *identity.Error) {
	name := session.Actor().Agent
	agent, ok := c.View().Agent(name)
	if !ok {
		return nil, api.NotFound("agent", name)
	}
	r := &policy.ToolRequest{
		Now: c.Now(), Session: session, Agent: agent, Applications: c.View(), Policies: a.PoliciesOf(c),
	}
	if session.Principal != "" {
		if r.Principal, ok = c.View().Principal(session.Principal); !ok {
			return nil, api.NotFound("principal", session.Principal)
		}
	}
	return r, nil
}
