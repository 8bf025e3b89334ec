package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func ApprovalDenied(a *identity.Approval) *identity.Error {
	note := ""
	if a.Note != "" {
		note = ": " + a.Note
	}
	return identity.Errorf(identity.CodeApprovalDenied, "%s has denied approval %s%s", cmp.Or(a.DecidedByPerson, a.DecidedBy), a.ID, note).WithApproval(a.ID).
		WithHint("the decision holds until %s; ask for something else, or talk to them", a.Expires)
}

// WhyNotNamed tells what is wrong with the approval that the request names, "" where it names none or the right one.
func (c *Call) WhyNotNamed(id string, agent *identity.Agent, binding string) string {
	if id == "" {
		return ""
	}
	named, ok := c.view.Approval(id)
	switch {
	case !ok || named.Agent != agent.Name:
		return fmt.Sprintf("there is no approval %.64q of this agent", id)
	case named.Binding != binding:
		return fmt.Sprintf("approval %s is for another request", named.ID)
	case named.Status == identity.ApprovalConsumed:
		return fmt.Sprintf("approval %s was used up at %s", named.ID, named.Used)
	case named.Stopped != "" && named.Generation == agent.Generation:
		return fmt.Sprintf("approval %s was stopped because %s", named.ID, named.Stopped)
	case named.Stopped == "" && c.now >= named.Expires:
		return fmt.Sprintf("approval %s has expired at %s", named.ID, named.Expires)
	case named.Generation != agent.Generation:
		return fmt.Sprintf("approval %s is from before the agent was stopped", named.ID)
	}
	return ""
}

// RequireApproval returns what a human says to what is wanted: the answer that there is, or that they were asked a moment
// ago. It is for sessions and for tool calls; the binding must be that of wanted's other fields. Where it has to ask, it
// does so at the leader with the caller's own credential. Only with status approved may the caller go on, and then it has
// to have the approval used up first: see SpendApproval. Status consumed means that this very call of a gateway has done so.
func (a *API) RequireApproval(c *Call, wanted *identity.Approval) (*identity.Approval, error) {
	if used, ok := c.view.ApprovalUsedBy(wanted, fsm.Use{Caller: c.caller.ID(), Call: string(c.id), At: c.now}); ok {
		return used, nil
	}
	if known, ok := c.view.ApprovalFor(wanted.Agent, wanted.Binding, c.now); ok && !fsm.TooLenient(known, wanted) {
		// Only the log may report "pending" to a gateway. This view can be older than the call's own use at another node.
		if known.Status != identity.ApprovalPending || !wanted.Gateway && known.WasAskedBy(c.caller.ID()) {
			return known, nil
		}
	}
	return a.RequestApproval(c, wanted)
}

// RequestApproval asks at the leader, which knows best what was asked already.
func (a *API) RequestApproval(c *Call, wanted *identity.Approval) (*identity.Approval, error) {
	if !utf8.ValidString(wanted.Reason) {
		return nil, identity.Errorf(identity.CodeInvalid, "the reason is not UTF-8, and a person is to read it")
	}
	lasts := int64(0)
	if wanted.Expires != 0 {
		lasts = int64(wanted.Expires-c.now) / 1000
	}
	request := wire.ApprovalRequest{
		Kind: wanted.Kind, AgentID: wanted.Agent, PrincipalUserID: wanted.Principal, ParentSessionID: wanted.Parent,
		RequestedScopes: wanted.Scopes, Audience: wanted.Audience, TriggerReason: wanted.Reason, MaxDuration: wanted.Seconds,
		SessionID: wanted.Session, Application: wanted.Application, Tool: wanted.Tool, ArgumentsHash: wanted.ArgumentsHash,
		PolicyID: wanted.Policy, ExpiresInSeconds: lasts,
	}
	if c.view.Format() >= 2 {
		request.Arguments, request.RefreshChain, request.Handles, request.UserMayApprove = wanted.Arguments, wanted.RefreshChain, wanted.Handles, wanted.UserMayApprove
	}
	if wanted.Gateway {
		request.CallID = string(c.id)
	}
	made, err := a.runSubrequest(c, &subrequest{route: "requestApproval", body: request})
	asked, _ := made.body.(wire.Approval)
	if err == nil && made.relayed != nil {
		err = json.Unmarshal(made.relayed.body, &asked)
	}
	if err != nil {
		return nil, err
	}
	if asked.Binding != wanted.Binding {
		return nil, identity.Errorf(identity.CodeConflict, "what is to be approved was changed a moment ago").WithHint("try again")
	}
	answer := *wanted
	answer.ID, answer.Status, answer.Expires, answer.Created = asked.ID, asked.Status, asked.ExpiresAt, asked.CreatedAt
	answer.DecidedBy, answer.Note, answer.AskedBy = asked.DecidedBy, asked.Note, asked.RequestedBy
	answer.DecidedByPerson, answer.DecidedByUser = asked.DecidedByPerson, asked.DecidedByUser
	return &answer, nil
}

// SpendApproval uses an approval up at the leader. The approval is then gone, whatever becomes of the call.
func (a *API) SpendApproval(c *Call, approval *identity.Approval, usedFor string) error {
	if err := a.RequireLease(c); err != nil {
		return err // before it costs the approval
	}
	_, err := a.runSubrequest(c, &subrequest{route: "consumeApproval", id: approval.ID, body: wire.ApprovalUse{Binding: approval.Binding, UsedFor: usedFor}})
	if err == nil {
		return nil
	}
	e := *AsError(err)
	if e.Code == identity.CodeOutcomeUnknown {
		e.Message += "; approval " + approval.ID + " may have been used up by this attempt"
	}
	return e.WithApproval(approval.ID)
}

// AfterSpending adds to an error that the call has cost an approval. Either may be nil.
func AfterSpending(approval *identity.Approval, err error) error {
	if err == nil || approval == nil {
		return err
	}
	e := *AsError(err)
	e.Message += "; approval " + approval.ID + " was used up by this attempt and has to be asked for again"
	return e.WithApproval(approval.ID)
}

const ApprovalsPath = "/api/v1/approvals"

// ApprovalPage returns the URL of an approval's page. It is "" for an empty id, and before the cluster has pages.
func (c *Call) ApprovalPage(id string) string {
	if id == "" || c.view == nil || c.view.Format() < 2 {
		return ""
	}
	return wire.ApprovalPage(c.view.Settings().Issuer, id)
}

// MayAsk checks that the caller may ask in the agent's name: the agent itself, a runtime that may run it, or, of a tool call, the
// application that is called or its gateway, about agents that are assigned to it. Whether another agent is there it does not tell.
func (c *Call) MayAsk(agent string, kind identity.ApprovalKind, application string) error {
	switch {
	case c.caller.Application != nil:
		own := c.caller.Application
		if kind != identity.ApprovalTool || application != own.Name && application != own.Audience {
			return identity.Errorf(identity.CodeForbidden, "application %q may ask about calls of its own tools only", own.Name)
		}
		if found, ok := c.view.Agent(agent); !ok || !found.AssignedTo(own.Name) {
			return identity.Errorf(identity.CodeForbidden, "application %q may ask about agents that are assigned to it only", own.Name)
		}
		return nil
	case c.caller.Token != nil && kind == identity.ApprovalTool && c.caller.Token.MayGuard(application):
		if found, ok := c.view.Agent(agent); ok && found.AssignedTo(application) {
			return nil
		}
	case c.caller.Agent != nil && c.caller.Agent.Name != agent:
		return identity.Errorf(identity.CodeForbidden, "agent %q can't ask for approvals of agent %q", c.caller.Agent.Name, agent)
	}
	return c.MayRun(agent)
}
