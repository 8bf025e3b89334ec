package decide

import (
	"net/url"
	"slices"

	"github.com/valyala/fasthttp"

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
	wanted, err := wantedForTool(c, e, r, out.ancestry)
	if err != nil {
		final := withMore(refused, "the call cannot be approved: "+err.Error())
		final.Hint = ""
		return first, final, nil
	}
	wanted.Policy, wanted.UserMayApprove = refused.Policy, first.Diagnostics.UserMayApprove
	ask := a.RequireApproval
	for attempt := 1; ; attempt++ {
		answer, err := ask(c, wanted)
		if err != nil {
			refusal, err := a.notRequested(c, e, refused, err)
			return first, refusal, err
		}
		if refusal := unapproved(c, e, r, answer, refused); refusal != nil {
			out.asked = answer
			return first, refusal, nil
		}
		r.Approval = answer
		repeated := answer.Status == identity.ApprovalConsumed
		if repeated {
			r.Approval = approvalOf(answer.Agent, answer.Binding, c.Now())
			r.Approval.DecidedByUser = answer.DecidedByUser
		}
		decision, err := a.Policy.DecideTool(r)
		if refusal, err := refusalOf(err); refusal != nil || err != nil {
			return decision, refusal, err
		}
		if !repeated {
			err = a.SpendApproval(c, answer, string(c.ID()))
		}
		if err == nil {
			out.approval = answer
			return decision, nil, nil
		}
		if refusal, err := unusable(err, refused); err != nil || e.call == nil || attempt == maxUseAttempts {
			return first, refusal, err
		}
		ask = a.RequestApproval // another call was faster, so this one needs its own approval
	}
}

// maxUseAttempts bounds how often one call competes for an approval. A third loss would need three approvals within one request.
const maxUseAttempts = 3

// notRequested handles a failed request for an approval. A gateway gets no decision from an unavailable log, because an
// earlier attempt of its call may have used an approval.
func (a *handlers) notRequested(c *api.Call, e *evaluation, refused *identity.Error, err error) (*identity.Error, error) {
	why := api.AsError(err)
	if e.call != nil && api.Problems[why.Code].Status >= fasthttp.StatusInternalServerError {
		return nil, err
	}
	a.Logger.Warn("asking for an approval of a tool call", "request", string(c.ID()), "error", err)
	return withMore(refused, "no approval could be requested: "+why.Error()), nil
}

// unapproved returns the refusal of a call that may not use the approval, or nil.
func unapproved(c *api.Call, e *evaluation, r *policy.ToolRequest, answer *identity.Approval, refused *identity.Error) *identity.Error {
	switch {
	case answer.Status == identity.ApprovalDenied:
		return api.ApprovalDenied(answer).WithPolicy(refused.Policy)
	case answer.Status == identity.ApprovalConsumed && e.call != nil,
		answer.Status == identity.ApprovalApproved && (e.call != nil || answer.ID == e.approval):
		return nil
	}
	more := c.WhyNotNamed(e.approval, r.Agent, answer.Binding)
	if more == "" && answer.Status == identity.ApprovalApproved {
		more = "approval " + answer.ID + " is there: send it as context.approval"
	}
	return withMore(refused, more).WithApproval(answer.ID)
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

// wantedForTool describes the call for its approver, and completes the binding in r. An error explains why it cannot be shown.
func wantedForTool(c *api.Call, e *evaluation, r *policy.ToolRequest, ancestry []identity.Handle) (*identity.Approval, error) {
	wanted := &identity.Approval{
		Kind: identity.ApprovalTool, Agent: r.Agent.Name, Principal: r.Session.Principal, Session: r.Session.ID, Handles: ancestry,
		Application: r.Tool.Application, Tool: r.Tool.Name, ArgumentsHash: r.ArgumentsHash, Arguments: e.arguments,
	}
	if e.call != nil {
		text, err := canonicalCall(&e.call.CallContent)
		if err != nil {
			return nil, err
		}
		r.CallHash = identity.HashArguments(text)
		wanted.Gateway, wanted.Arguments, wanted.ArgumentsHash = true, text, r.CallHash
	}
	// An application may have asked ahead with only the session's id.
	_, askedAhead := c.View().ApprovalFor(wanted.Agent, policy.ToolBinding(r), c.Now())
	if !askedAhead && len(r.Session.Chain) == 1 && c.View().IsRefreshChain(r.Session.Credential) {
		r.RefreshChain, wanted.RefreshChain = r.Session.Credential, r.Session.Credential
		wanted.Handles = slices.DeleteFunc(slices.Clone(ancestry), func(h identity.Handle) bool { return h == identity.SessionHandle(r.Session.ID) })
	}
	wanted.Binding = policy.ToolBinding(r)
	return wanted, nil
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
			ID: asked.ID, Status: asked.Status, ExpiresAt: asked.Expires, URL: c.ApprovalPage(asked.ID),
			StatusEndpoint: c.View().Settings().Issuer + api.ApprovalsPath + "/" + url.PathEscape(asked.ID),
		},
	}
}
