package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

var approvals = resource[*identity.Approval]{
	noun: "approval", path: api.ApprovalsPath,
	key:  func(x *identity.Approval) (string, uint64) { return x.ID, 0 },
	show: showApproval,
}

func (a *handlers) approvalRoutes() []api.Route {
	path := approvals.path
	filters := append([]api.Param{
		{Name: "status", Doc: "filter by status: pending, approved, denied, consumed or expired", Type: "string"}, {Name: "agent", Doc: "filter by agent", Type: "string"},
	}, api.Paging...)
	return []api.Route{
		{
			Method: "POST", Path: path, Name: "requestApproval", Kind: api.KindWrite, Roles: approvalAskers, Clients: true, Query: api.WriteQuery,
			Request: wire.ApprovalRequest{}, Response: wire.Approval{}, Status: 201, Summary: "Request an approval, or get the existing one for the same request", Handler: a.createApproval,
		},
		{
			Method: "GET", Path: path, Name: "listApprovals", Kind: api.KindRead, Roles: approvalLists, SignedIn: true, Query: filters,
			Response: []wire.Approval{}, Status: 200, Summary: "List approvals by age", Handler: a.listApprovals,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getApproval", Kind: api.KindRead, Roles: approvalReaders, SignedIn: true, Clients: true,
			Query:    []api.Param{{Name: "wait_seconds", Doc: "seconds to wait for a decision, 0 to 30", Type: "integer"}},
			Response: wire.Approval{}, Status: 200, Summary: "Get an approval, or wait for its decision", Handler: a.getApproval,
		},
		{
			Method: "POST", Path: path + "/{id}/approve", Name: "approve", Kind: api.KindWrite, Roles: approvers, SignedIn: true, Query: api.WriteQuery,
			Request: wire.ApprovalDecision{}, Optional: true, Response: wire.Approval{}, Status: 200, Summary: "Approve another caller's request", Handler: a.decideApproval(true),
		},
		{
			Method: "POST", Path: path + "/{id}/deny", Name: "deny", Kind: api.KindWrite, Roles: approvers, SignedIn: true, Query: api.WriteQuery,
			Request: wire.ApprovalDecision{}, Optional: true, Response: wire.Approval{}, Status: 200, Summary: "Deny a request, or withdraw an unused approval", Handler: a.decideApproval(false),
		},
		{
			Method: "POST", Path: path + "/{id}/consume", Name: "consumeApproval", Kind: api.KindWrite, Roles: approvalAskers, Clients: true, Query: api.WriteQuery,
			Request: wire.ApprovalUse{}, Response: wire.Approval{}, Status: 200, Summary: "Consume an approval", Handler: a.consumeApproval,
		},
	}
}

// Who may see approvals, and decide on them. A runtime sees those of the agents that it may run, and an agent its own.
var (
	approvers       = []identity.Role{identity.RoleApprover}
	approvalAskers  = []identity.Role{identity.RoleRuntime, identity.RoleGateway}
	approvalLists   = []identity.Role{identity.RoleApprover, identity.RoleAuditor, identity.RoleOperator}
	approvalReaders = append(approvalLists[:len(approvalLists):len(approvalLists)], approvalAskers...)
)

func (a *handlers) createApproval(c *api.Call) error {
	var request wire.ApprovalRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	wanted, err := approvalOf(c, &request)
	if err != nil {
		return err
	}
	if err := c.MayAsk(wanted.Agent, wanted.Kind, wanted.Application); err != nil {
		return err
	}
	if token := c.Caller().Token; wanted.Gateway && (token == nil || !token.MayGuard(wanted.Application) || len(request.CallID) > maxCallID) {
		return api.InvalidField("/call_id", "is only for a call at the application's gateway; leave it out")
	}
	// An approval can't reactivate a stopped agent or principal, so do not request one.
	if agent, ok := c.View().Agent(wanted.Agent); ok {
		principal, _ := c.View().Principal(wanted.Principal)
		if err := policy.MayAct(agent, principal); err != nil {
			return err
		}
	}
	if err := bindApproval(c, wanted); err != nil {
		return err
	}
	if err := hasShare(c, wanted, request.CallID); err != nil {
		return err
	}
	if c.View().Format() >= 2 {
		wanted.Handles = approvalHandles(c, wanted)
	}
	command := fsm.RequestApproval{Approval: *wanted, Person: callingPerson(c), Call: request.CallID}
	return approvals.createShowing(c, command, func(made *identity.Approval) any {
		if stored, ok := a.FSM.View().Approval(made.ID); ok && stored.Status == made.Status {
			made = stored // with its arguments
		}
		return showApproval(c, made)
	})
}

// approvalHandles lists everything whose stop voids the approval.
func approvalHandles(c *api.Call, wanted *identity.Approval) []identity.Handle {
	handles := append(c.View().PersonHandles(wanted.Principal), wanted.Handles...)
	if agent, ok := c.View().Agent(wanted.Agent); ok {
		handles = append(handles, agent.Handle())
	}
	if id := cmp.Or(wanted.RefreshChain, wanted.Session, wanted.Parent); id != "" {
		handles = append(handles, identity.Handle(id))
	} else if lent, refusal := c.View().ActiveDelegation(wanted.Agent, wanted.Principal, wanted.Scopes, c.Now()); refusal == nil {
		handles = append(handles, identity.DelegationHandle(lent.Delegation.ID))
	}
	slices.Sort(handles)
	return slices.Compact(handles)
}

// hasShare holds a caller that asks in an agent's name to its share of what may be pending of the agent and user. The leader looks
// before it proposes, and not the log, where commands of old must come to what they came to: of those that come in the same
// moment a few more may get in, up to the agent's own bound, which the log keeps.
func hasShare(c *api.Call, wanted *identity.Approval, call string) error {
	if c.Caller().Agent != nil {
		return nil
	}
	if _, there := c.View().ApprovalFor(wanted.Agent, wanted.Binding, c.Now()); there {
		return nil // it adds none
	}
	if _, used := c.View().ApprovalUsedBy(wanted, fsm.Use{Caller: c.Caller().ID(), Call: call, At: c.Now()}); used {
		return nil
	}
	pending, ofAgent := c.View().PendingApprovals(wanted, c.Caller().ID(), c.Now())
	whose := " and this user"
	// The caller names the user, so invented users must not multiply its share.
	if _, known := c.View().Principal(wanted.Principal); c.View().Format() < 2 || !known && wanted.Principal != "" || ofAgent >= identity.MaxAgentApprovals/2 {
		pending, whose = ofAgent, ""
	}
	if pending < identity.MaxApprovalShare {
		return nil
	}
	return identity.Errorf(identity.CodeLimitReached, "%s has %d pending approvals for agent %q%s; more are not allowed",
		c.Caller().ID(), pending, wanted.Agent, whose).
		WithHint("wait until they are decided or expire")
}

// approvalOf makes the domain's approval of a request. What it is good for follows from what is shown to the approver,
// and from nothing else.
func approvalOf(c *api.Call, r *wire.ApprovalRequest) (*identity.Approval, error) {
	lasts := cmp.Or(r.ExpiresInSeconds, identity.DefaultApprovalSeconds)
	if lasts < identity.MinApprovalSeconds || lasts > identity.MaxApprovalSeconds { // before it is multiplied
		return nil, api.InvalidField("/expires_in_seconds", "is %d; it must be between %d and %d", lasts, identity.MinApprovalSeconds, identity.MaxApprovalSeconds)
	}
	wanted := &identity.Approval{
		ID: c.NewID(identity.PrefixApproval), Kind: r.Kind, Agent: r.AgentID, Principal: r.PrincipalUserID, Parent: r.ParentSessionID,
		Scopes: r.RequestedScopes, Audience: r.Audience, Reason: r.TriggerReason, Seconds: r.MaxDuration,
		Session: r.SessionID, Application: r.Application, Tool: r.Tool, ArgumentsHash: r.ArgumentsHash, Arguments: r.Arguments, Policy: r.PolicyID,
		Gateway: r.CallID != "", RefreshChain: r.RefreshChain, Handles: r.Handles, UserMayApprove: r.UserMayApprove && r.PrincipalUserID != "",
		Created: c.Now(), Expires: c.Now() + identity.Instant(lasts*1000),
	}
	if wanted.Kind == "" {
		wanted.Kind = identity.ApprovalSession
	}
	if wanted.Arguments != "" && wanted.ArgumentsHash == "" {
		wanted.ArgumentsHash = identity.HashArguments(wanted.Arguments)
	}
	if err := wanted.Validate(); err != nil {
		return nil, err
	}
	if _, ok := c.View().Policy(wanted.Policy); wanted.Policy != "" && !ok {
		return nil, api.InvalidField("/policy_id", "is %.64q, and there is no such policy", wanted.Policy)
	}
	return wanted, nil
}

// bindApproval says what the approval is good for. An application is known by its name from here on, as it is where a call is
// decided.
func bindApproval(c *api.Call, wanted *identity.Approval) error {
	if wanted.Kind == identity.ApprovalTool {
		application, ok := c.View().Application(wanted.Application)
		if !ok {
			application, ok = c.View().ApplicationByAudience(wanted.Application)
		}
		if !ok {
			return api.InvalidField("/application", "is %.128q, which is neither the name nor the audience of an application", wanted.Application)
		}
		wanted.Application = application.Name
	} else if c.View().Format() >= 2 {
		settleTerms(c, wanted)
	}
	wanted.Binding = bindingOf(wanted)
	return nil
}

// settleTerms puts what a session would come to in the place of what was left open. Terms that a node has settled already,
// which knows the parent session as well, stay as they are.
func settleTerms(c *api.Call, wanted *identity.Approval) {
	agent, ok := c.View().Agent(wanted.Agent)
	if !ok {
		return // which the log says
	}
	settings := c.View().Settings()
	r := policy.Request{
		Agent: agent, Requested: wanted.Scopes, Audience: wanted.Audience, MaxSeconds: wanted.Seconds,
		Applications: c.View(), Issuer: settings.Issuer, OfflineTTLSeconds: settings.OfflineTTLSeconds,
	}
	if wanted.Principal != "" {
		if lent, refusal := c.View().ActiveDelegation(agent.Name, wanted.Principal, wanted.Scopes, c.Now()); refusal == nil {
			r.Delegation = &lent.Delegation
		}
	}
	terms := policy.SessionTerms(&r)
	wanted.Scopes, wanted.Audience, wanted.Seconds = terms.Scopes, terms.Audience, terms.Seconds
}

// bindingOf is the binding of what an approval shows.
func bindingOf(a *identity.Approval) string {
	agent := &identity.Agent{Name: a.Agent}
	if a.Kind == identity.ApprovalTool {
		r := &policy.ToolRequest{
			Session: &identity.Session{ID: a.Session, Principal: a.Principal}, Agent: agent, ArgumentsHash: a.ArgumentsHash,
			Tool: policy.Tool{Name: a.Tool, Application: a.Application}, RefreshChain: a.RefreshChain,
		}
		if a.Gateway {
			r.CallHash = a.ArgumentsHash
		}
		return policy.ToolBinding(r)
	}
	r := &policy.Request{Agent: agent, Requested: a.Scopes, Audience: a.Audience, TriggerReason: a.Reason, MaxSeconds: a.Seconds}
	if a.Principal != "" {
		r.Principal = &identity.Principal{ID: a.Principal}
	}
	if a.Parent != "" {
		r.Parent = &identity.Session{ID: a.Parent}
	}
	return policy.SessionBinding(r)
}

func (a *handlers) listApprovals(c *api.Call) error {
	status, agent := identity.ApprovalStatus(c.Query("status")), c.QueryID("agent")
	switch status {
	case "", identity.ApprovalPending, identity.ApprovalApproved, identity.ApprovalDenied, identity.ApprovalConsumed, wire.ApprovalExpired:
	default:
		return api.InvalidParameter("status", "is %.40q; it must be pending, approved, denied, consumed or expired", string(status))
	}
	return approvals.listFrom(c, func(v *fsm.View, after string, limit int) []*identity.Approval {
		return v.Approvals(after, limit, func(x *identity.Approval) bool {
			return (agent == "" || x.Agent == agent) && listsApproval(c, x) && (status == "" || wire.ShowApproval(x, c.Now()).Status == status)
		})
	})
}

func (a *handlers) getApproval(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	timeout, err := approvalWait(c)
	if err != nil {
		return err
	}
	found, ok := c.View().Approval(id)
	if !ok || !seesApproval(c, found) {
		return api.NotFound("approval", id)
	}
	if timeout > 0 {
		if err := a.waitDecided(c, id, timeout); err != nil {
			return err
		}
		if found, ok = c.View().Approval(id); !ok || !seesApproval(c, found) {
			return api.NotFound("approval", id)
		}
	}
	return approvals.respond(c, found)
}

func approvalWait(c *api.Call) (time.Duration, error) {
	text := c.Query("wait_seconds")
	if text == "" {
		return 0, nil
	}
	seconds, err := strconv.Atoi(text)
	if err != nil || seconds < 0 || seconds > wire.MaxApprovalWait {
		return 0, api.InvalidParameter("wait_seconds", "is %.40q; it must be a number between 0 and %d", text, wire.MaxApprovalWait)
	}
	return time.Duration(seconds) * time.Second, nil
}

// decideApproval approves or denies. Apply checks that the approver is not a requester.
func (a *handlers) decideApproval(yes bool) func(*api.Call) error {
	return func(c *api.Call) error {
		id, err := c.Param("id")
		if err != nil {
			return err
		}
		var decision wire.ApprovalDecision
		if err := c.OptionalBody(&decision); err != nil {
			return err
		}
		if err := identity.ValidNote(decision.Note); err != nil {
			return err
		}
		found, ok := c.View().Approval(id)
		if !ok || !seesApproval(c, found) {
			return api.NotFound("approval", id)
		}
		if refusal := lacksApprovalRight(c, found); refusal != nil {
			return refusal
		}
		command := decisionOf(c, found, yes)
		command.Note = decision.Note
		return approvals.update(c, command)
	}
}

func (a *handlers) consumeApproval(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	var use wire.ApprovalUse
	if err := c.Body(&use); err != nil {
		return err
	}
	if len(use.Binding) > 64 || len(use.UsedFor) > identity.MaxReasonLength {
		return api.InvalidField("/binding", "or used_for is too long")
	}
	approval, ok := c.View().Approval(id)
	if !ok {
		return api.NotFound("approval", id)
	}
	if err := c.MayAsk(approval.Agent, approval.Kind, approval.Application); err != nil {
		return err
	}
	// Under the client's Idempotency-Key the second use would get the result of the first.
	used, _, err := api.ProposeStop[*identity.Approval](c, fsm.ConsumeApproval{ID: id, Agent: approval.Agent, Binding: use.Binding, For: use.UsedFor, Person: callingPerson(c)})
	if err != nil {
		return err
	}
	return approvals.respond(c, used)
}

// waitDecided answers once the approval is decided, or the time is up.
func (a *handlers) waitDecided(c *api.Call, id string, timeout time.Duration) error {
	who := c.QuotaKey()
	if !a.Quotas.Polling.Enter(who, maxPolling) {
		return identity.Errorf(identity.CodeOverloaded, "too many requests wait for approvals at this node").
			WithHint("leave out wait_seconds, or ask another node")
	}
	defer a.Quotas.Polling.Leave(who)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		if approval, ok := c.View().Approval(id); !ok || approval.Status != identity.ApprovalPending || !approval.Open(c.Now()) {
			return nil
		}
		// A change of any kind ends the wait, and a pause keeps a busy log from turning it into a loop.
		err := a.FSM.WaitApplied(ctx, c.View().Index()+1)
		if errors.Is(err, fsm.ErrHalted) {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollPause):
		}
		a.ReadState(c)
		if err := c.IdentifyAgain(); err != nil {
			return err
		}
		if err := c.MayCall(); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// maxCallID is the limit of a request id.
const maxCallID = 64

// maxPolling bounds the requests that wait for approvals.
const maxPolling = api.MaxWaiters / 2

// pollPause is the minimum interval between two reads of an awaited approval.
const pollPause = 25 * time.Millisecond
