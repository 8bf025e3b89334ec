package decide

import (
	"net/url"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// decideApprovedTool goes on where a policy wants a human's yes to a tool call: with the one that the caller names, which
// is used up before the call is allowed, or by asking for one. A yes that the caller does not name is left alone: a
// question that only wants to know must not cost it. A gateway names none, because it forwards every allowed call.
func (a *handlers) decideApprovedTool(c *api.Call, e *evaluation, r *policy.ToolRequest, first policy.Decision, refused *identity.Error, out *evaluated) (policy.Decision, *identity.Error, error) {
	if why := whyNotAsked(c, e, r); why != "" {
		return first, withMore(refused, "no approval was requested: "+why), nil
	}
	binding := policy.ToolBinding(r)
	wanted := wantedForTool(r, binding, refused.Policy)
	if c.View().Format() >= 2 {
		wanted.Arguments = e.arguments
	}
	answer, err := a.RequireApproval(c, wanted)
	if err != nil {
		// The call is denied in any case; only the request for an approval has failed.
		a.Logger.Warn("asking for an approval of a tool call", "request", string(c.ID()), "error", err)
		return first, withMore(refused, "no approval could be requested: "+api.AsError(err).Message), nil
	}
	switch {
	case answer.Status == identity.ApprovalDenied:
		return first, api.ApprovalDenied(answer).WithPolicy(refused.Policy), nil
	case answer.Status != identity.ApprovalApproved || e.call == nil && answer.ID != e.approval:
		out.asked = answer
		more := c.WhyNotNamed(e.approval, r.Agent, binding)
		if more == "" && answer.Status == identity.ApprovalApproved {
			more = "approval " + answer.ID + " is there: send it as context.approval"
		}
		return first, withMore(refused, more).WithApproval(answer.ID), nil
	}
	r.Approval = answer
	decision, err := a.Policy.DecideTool(r)
	if refusal, err := refusalOf(err); refusal != nil || err != nil {
		return decision, refusal, err
	}
	if err := a.SpendApproval(c, answer, string(c.ID())); err != nil {
		refusal, err := unusable(err, refused)
		return first, refusal, err
	}
	out.approval = answer
	return decision, nil, nil
}

// withMore adds to the text of a refusal, which others may hold as well.
func withMore(refused *identity.Error, more string) *identity.Error {
	e := *refused
	if more != "" {
		e.Message += "; " + more
	}
	return &e
}

// whyNotAsked tells what keeps a human from being asked about the call, or "". A yes is to one call of one session with
// the arguments that it has.
func whyNotAsked(c *api.Call, e *evaluation, r *policy.ToolRequest) string {
	switch {
	case e.subject.Type == subjectAgent:
		return "an approval is for a call under a session: send its token as the subject"
	case e.argumentsHash == "":
		return "an approval is for the arguments of a call: send their SHA-256 as resource.properties.arguments_hash"
	}
	if err := c.MayAsk(r.Agent.Name, identity.ApprovalTool, r.Tool.Application); err != nil {
		return api.AsError(err).Message
	}
	return ""
}

// wantedForTool is what a human is to decide on: the call, to the letter.
func wantedForTool(r *policy.ToolRequest, binding, policyID string) *identity.Approval {
	return &identity.Approval{
		Kind: identity.ApprovalTool, Agent: r.Agent.Name, Binding: binding, Principal: r.Session.Principal, Session: r.Session.ID,
		Application: r.Tool.Application, Tool: r.Tool.Name, ArgumentsHash: r.ArgumentsHash, Policy: policyID,
	}
}

// unusable is what comes of a call whose approval could not be used up: a denial where the log says so, and no decision
// where it is not known.
func unusable(err error, refused *identity.Error) (*identity.Error, error) {
	why := api.AsError(err)
	switch why.Code {
	case identity.CodeConflict, identity.CodeForbidden, identity.CodeApprovalDenied, identity.CodeApprovalRequired, identity.CodeNotFound:
		return withMore(refused, why.Message), nil
	}
	return nil, err
}

// accessRequest tells of the approval that was asked for, by names of AuthZEN's Access Request profile. It has been
// submitted already.
func accessRequest(c *api.Call, asked *identity.Approval) *wire.AccessRequest {
	return &wire.AccessRequest{
		Reason: string(identity.CodeApprovalRequired), Template: asked.Policy, ExpiresAt: asked.Expires,
		Task: wire.AccessTask{
			ID: asked.ID, Status: asked.Status, ExpiresAt: asked.Expires,
			StatusEndpoint: c.View().Settings().Issuer + api.ApprovalsPath + "/" + url.PathEscape(asked.ID),
		},
	}
}
