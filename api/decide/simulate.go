package decide

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/policy/arguments"
	"github.com/deputy-id/deputy/policy/cedar"
)

// simulation is a hypothetical request.
type simulation struct {
	wire.SimulateRequest
	policies *cedar.Set // with the drafts among them
	source   netip.Addr
}

// alone names a field that a replay has no use for, "" where there is none.
func (s *simulation) alone() string {
	for name, given := range map[string]bool{
		"action": s.Action != "", "agent_id": s.AgentID != "", "principal_user_id": s.PrincipalUserID != "", "requested_scopes": s.RequestedScopes != "",
		"audience": len(s.Audience) > 0, "trigger_reason": s.TriggerReason != "", "max_duration_seconds": s.MaxDuration != 0, "lends": s.Lends,
		"chain": len(s.Chain) > 0, "parent_token": s.ParentToken != "", "tool": s.Tool != nil, "max_hops": s.MaxHops != 0,
		"source_ip": s.SourceIP != "", "time": !s.Time.IsZero(), "approved": s.Approved,
	} {
		if given {
			return name
		}
	}
	return ""
}

// simulate tells what would come of a request, by the code that decides on real ones. It mints, changes and counts
// nothing.
func (a *handlers) simulate(c *api.Call) error {
	var s simulation
	if err := c.Body(&s.SimulateRequest); err != nil {
		return err
	}
	if s.Replay != nil {
		return a.replayTrail(c, &s)
	}
	if err := a.readSimulation(c, &s); err != nil {
		return err
	}
	whatIf := c.WhatIf(cmp.Or(s.Time, c.Now()), s.source)
	var x *policy.Explanation
	var err error
	switch s.Action {
	case wire.ActionCallTool:
		x, err = a.simulateTool(whatIf, &s)
	case wire.ActionDelegate:
		x, err = a.simulateDelegation(whatIf, &s)
	default:
		x, err = a.simulateSession(whatIf, &s)
	}
	if err != nil {
		return err
	}
	if x.Refusal != nil && (x.Refusal.Code == identity.CodeInvalid || x.Refusal.Code == identity.CodeInternal) {
		return x.Refusal // a request that makes no sense
	}
	if err := a.RequireLease(c); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, showSimulation(s.Action, x))
}

// readSimulation holds a simulation to what a real request is held to.
func (a *handlers) readSimulation(c *api.Call, s *simulation) error {
	if s.Action == "" {
		s.Action = wire.ActionCreateSession
		if s.Tool != nil {
			s.Action = wire.ActionCallTool
		}
	}
	asked := api.SessionRequest{
		Agent: s.AgentID, Principal: s.PrincipalUserID, Reason: s.TriggerReason, Seconds: s.MaxDuration,
	}
	if err := asked.Validate(); err != nil {
		return err
	}
	switch {
	case !slices.Contains([]string{wire.ActionCreateSession, wire.ActionCallTool, wire.ActionDelegate}, s.Action):
		return api.InvalidField("/action", "is %.40q; it must be %s, %s or %s", s.Action, wire.ActionCreateSession, wire.ActionCallTool, wire.ActionDelegate)
	case (s.Action == wire.ActionCallTool) != (s.Tool != nil):
		return api.InvalidField("/tool", "goes with the action %s", wire.ActionCallTool)
	case s.Action == wire.ActionDelegate && s.PrincipalUserID == "":
		return api.InvalidField("/principal_user_id", "is missing: who lends?")
	case len(s.Chain) > 0 && s.ParentToken != "":
		return api.InvalidField("/parent_token", "is given beside chain")
	case len(s.Chain) > 2*identity.MaxChain:
		return api.InvalidField("/chain", "has %d agents; at most %d make sense", len(s.Chain), identity.MaxChain)
	case s.Lends && (len(s.Chain) > 0 || s.ParentToken != ""):
		return api.InvalidField("/lends", "is for the first agent of a chain: a hop acts under its parent's delegation")
	}
	if _, ok := c.View().Agent(s.AgentID); !ok {
		return api.NotFound("agent", s.AgentID)
	}
	var err error
	if s.SourceIP != "" {
		if s.source, err = netip.ParseAddr(s.SourceIP); err != nil {
			return api.InvalidField("/source_ip", "is %.64q; it must be an IP address", s.SourceIP)
		}
	}
	s.policies, err = a.drafted(c, s.Policies)
	return err
}

// drafted is the policies of the call's state with drafts in their places.
func (a *handlers) drafted(c *api.Call, drafts []wire.PolicyRequest) (*cedar.Set, error) {
	if len(drafts) == 0 {
		return a.PoliciesOf(c), nil
	}
	if len(drafts) > wire.MaxDrafts {
		return nil, api.InvalidField("/policies", "has %d entries; at most %d are allowed", len(drafts), wire.MaxDrafts)
	}
	seen := map[string]bool{}
	others := make([]*identity.Policy, 0, len(drafts))
	for i := range drafts {
		p, err := api.PolicyOf(&drafts[i])
		if err == nil {
			err = api.CheckDeclared(c.View(), &p)
		}
		if err != nil {
			e := *api.AsError(err)
			e.Fields = slices.Clone(e.Fields)
			for j := range e.Fields {
				e.Fields[j].Pointer = fmt.Sprintf("/policies/%d%s", i, e.Fields[j].Pointer)
			}
			return nil, &e
		}
		if seen[p.ID] {
			return nil, api.InvalidField(fmt.Sprintf("/policies/%d/id", i), "is there twice")
		}
		seen[p.ID] = true
		if p.Mode == "" {
			p.Mode = identity.PolicyEnforce
			if current, ok := c.View().Policy(p.ID); ok {
				p.Mode = current.Mode
			}
		}
		others = append(others, &p)
	}
	return a.PoliciesOf(c).With(others...), nil
}

// simulateSession goes the way of a session from its request to the decision.
func (a *handlers) simulateSession(c *api.Call, s *simulation) (*policy.Explanation, error) {
	c.Session.Request = policy.Request{
		Requested: s.RequestedScopes, Audience: s.Audience, TriggerReason: s.TriggerReason, MaxSeconds: s.MaxDuration,
		Credential: c.Caller().Credential,
	}
	c.Session.Request.Agent, _ = c.View().Agent(s.AgentID)
	switch {
	case s.ParentToken != "":
		claims, err := a.VerifyToken(c, []byte(s.ParentToken))
		if err != nil {
			return nil, err
		}
		if claims == nil {
			return nil, api.InvalidField("/parent_token", "is no token of this server, has ended or was revoked")
		}
		c.UnderParent(claims.Session(), claims.Handles())
		return a.explainSession(c, s)
	case len(s.Chain) > 0:
		refused, err := a.simulateParents(c, s)
		if refused != nil || err != nil {
			return unreached(s.policies, refused), err
		}
		return a.explainSession(c, s)
	case s.PrincipalUserID == "":
		return a.explainSession(c, s)
	}
	return a.simulateLent(c, s)
}

// simulateLent is simulateSession for a principal.
func (a *handlers) simulateLent(c *api.Call, s *simulation) (*policy.Explanation, error) {
	asked := api.SessionRequest{Agent: s.AgentID, Principal: s.PrincipalUserID, Reason: s.TriggerReason, Scopes: s.RequestedScopes, Seconds: s.MaxDuration}
	lent, refusal := c.View().ActiveDelegation(s.AgentID, s.PrincipalUserID, s.RequestedScopes, c.Now())
	c.Session.Lent = lent
	mayLend := s.Lends && refusal != nil && (refusal.Code == identity.CodeDelegationMissing || refusal.Code == identity.CodeDelegationExpired)
	renews := s.Lends && refusal == nil && c.MayRenew(&asked, &c.Session.Lent.Delegation)
	if mayLend || renews {
		request := asked.Delegation(c.Session.Request.Agent)
		if renews {
			asked.NarrowTo(&request, &c.Session.Lent.Delegation)
		}
		x, err := a.simulateLending(c, s, &request)
		if err != nil || mayLend || x.Allowed {
			return x, err
		}
	}
	if refusal != nil {
		return unreached(s.policies, refusal), nil
	}
	c.Session.Request.Principal, c.Session.Request.Delegation = c.Session.Lent.Principal, &c.Session.Lent.Delegation
	return a.explainSession(c, s)
}

// simulateLending is a session under a delegation that would be made for it.
func (a *handlers) simulateLending(c *api.Call, s *simulation, request *wire.DelegationRequest) (*policy.Explanation, error) {
	provisional, err := c.ProvisionalDelegation(request)
	if err != nil {
		return nil, err
	}
	principal := c.Session.Lent.Principal
	if principal == nil {
		principal = &identity.Principal{ID: s.PrincipalUserID, Status: identity.StatusActive}
	}
	c.Session.Request.Principal, c.Session.Request.Delegation = principal, &provisional
	x, err := a.explainSession(c, s)
	if err != nil || !x.Allowed {
		return x, err
	}
	x.Session.Delegation = "" // it would be another one
	switch made := a.explainDelegation(c, s, &provisional); {
	case c.View().ConsentBarred(provisional.Agent, provisional.Principal):
		return unreached(s.policies, identity.Errorf(identity.CodeConsentWithdrawn, "%s withdrew their consent to agent %s", provisional.Principal, provisional.Agent).
			WithHint("only the user or an admin may grant it again")), nil
	case len(made.Diagnostics.Forbidding) > 0:
		return made, nil
	}
	return x, nil
}

// simulateParents makes the sessions that the agents before would have, by the model's own rules.
func (a *handlers) simulateParents(c *api.Call, s *simulation) (refused *identity.Error, err error) {
	asked := c.Session.Request
	for i, name := range s.Chain {
		agent, ok := c.View().Agent(name)
		if !ok {
			return nil, api.InvalidField(fmt.Sprintf("/chain/%d", i), "names agent %.64q, which is not there", name)
		}
		c.Session.Request = policy.Request{Agent: agent, Credential: asked.Credential, Parent: c.Session.Request.Parent, ParentHandles: c.Session.Request.ParentHandles}
		if i == 0 {
			c.Session.Request.Parent, c.Session.Request.ParentHandles = nil, nil
			if s.PrincipalUserID != "" {
				lent, refusal := c.View().ActiveDelegation(name, s.PrincipalUserID, "", c.Now())
				if refusal != nil {
					return refusal, nil
				}
				c.Session.Lent = lent
			}
		}
		if s.PrincipalUserID != "" {
			c.Session.Request.Principal, c.Session.Request.Delegation = c.Session.Lent.Principal, &c.Session.Lent.Delegation
		}
		next := s.AgentID
		if i+1 < len(s.Chain) {
			next = s.Chain[i+1]
		}
		c.Session.Request.Audience = sharedApplications(c, agent, next)
		if err := a.PrepareSession(c); err != nil {
			return nil, err
		}
		c.Session.Request.Policies = nil
		grant := new(policy.Grant)
		if err := a.Policy.Decide(&c.Session.Request, grant); err != nil {
			return api.AsError(err), nil
		}
		c.Session.Request.Parent, c.Session.Request.ParentHandles = grant.Session(), slices.Clone(grant.Handles())
	}
	asked.Parent, asked.ParentHandles = c.Session.Request.Parent, c.Session.Request.ParentHandles
	asked.Principal, asked.Delegation = c.Session.Request.Principal, c.Session.Request.Delegation
	c.Session.Request = asked
	return nil, nil
}

// sharedApplications are the applications that an agent and the next one of its chain are assigned to.
func sharedApplications(c *api.Call, agent *identity.Agent, next string) (names []string) {
	other, ok := c.View().Agent(next)
	if !ok {
		return nil
	}
	for _, name := range agent.Applications {
		if _, ok := c.View().Application(name); ok && other.AssignedTo(name) {
			names = append(names, name)
		}
	}
	return names
}

// explainSession decides on the call's request with the simulation's policies.
func (a *handlers) explainSession(c *api.Call, s *simulation) (*policy.Explanation, error) {
	if err := a.PrepareSession(c); err != nil {
		return nil, err
	}
	c.Session.Request.Policies = s.policies
	if s.Approved {
		c.Session.Request.Approval = approvalOf(s.AgentID, policy.SessionBinding(&c.Session.Request), c.Now())
	}
	return a.Policy.Explain(&c.Session.Request), nil
}

// simulateTool is a tool call under the session that the agent would have, as far as the model goes.
func (a *handlers) simulateTool(c *api.Call, s *simulation) (*policy.Explanation, error) {
	policies := s.policies
	s.policies = nil
	x, err := a.simulateSession(c, s)
	s.policies = policies
	if err != nil || !x.Allowed {
		return x, err
	}
	r := &policy.ToolRequest{
		Now: c.Now(), Session: x.Session, Agent: c.Session.Request.Agent, Principal: c.Session.Request.Principal, SourceIP: c.Source(),
		Tool:          policy.Tool{Name: s.Tool.Name, Application: s.Tool.ApplicationID, RequiredScope: s.Tool.RequiredScope},
		ArgumentsHash: s.Tool.ArgumentsHash, Applications: c.View(), Policies: policies,
	}
	arguments.Fill(r, arguments.Text(s.Tool.Arguments))
	if r.ArgumentsHash == "" && s.Tool.Arguments != "" {
		r.ArgumentsHash = identity.HashArguments(s.Tool.Arguments)
	}
	if s.Approved {
		r.Approval = approvalOf(s.AgentID, policy.ToolBinding(r), c.Now())
	}
	return a.Policy.ExplainTool(r), nil
}

func (a *handlers) simulateDelegation(c *api.Call, s *simulation) (*policy.Explanation, error) {
	agent, _ := c.View().Agent(s.AgentID)
	asked := api.SessionRequest{Principal: s.PrincipalUserID, Reason: s.TriggerReason, Scopes: s.RequestedScopes, Seconds: s.MaxDuration}
	request := asked.Delegation(agent)
	request.MaxHops = s.MaxHops
	if err := a.PrepareSession(c); err != nil {
		return nil, err
	}
	d, err := c.ProvisionalDelegation(&request)
	if err != nil {
		return nil, err
	}
	d.Reason = s.TriggerReason
	return a.explainDelegation(c, s, &d), nil
}

func (a *handlers) explainDelegation(c *api.Call, s *simulation, d *identity.Delegation) *policy.Explanation {
	r, ok := a.DelegationRequest(c, d, api.Newcomers{})
	if !ok {
		return unreached(s.policies, api.NotFound("agent", d.Agent))
	}
	r.Policies = s.policies
	if s.Approved {
		r.Approval = approvalOf(d.Agent, policy.DelegationBinding(r), c.Now())
	}
	return a.Policy.ExplainDelegation(r)
}

// approvalOf is a human's yes to what the binding stands for.
func approvalOf(agent, binding string, now identity.Instant) *identity.Approval {
	return &identity.Approval{Agent: agent, Binding: binding, Status: identity.ApprovalApproved, Expires: now + 1}
}

// unreached is a refusal that comes before any rule or policy.
func unreached(set *cedar.Set, refusal *identity.Error) *policy.Explanation {
	x := &policy.Explanation{Refusal: refusal}
	for _, p := range set.Policies() {
		outcome := policy.OutcomeNotReached
		if p.Mode == identity.PolicyOff {
			outcome = policy.OutcomeOff
		}
		x.Policies = append(x.Policies, policy.PolicyOutcome{Policy: p.ID, Mode: p.Mode, Outcome: outcome})
	}
	return x
}

func showSimulation(action string, x *policy.Explanation) *wire.Simulation {
	shown := &wire.Simulation{
		Action: action, Allowed: x.Allowed, Refusal: showRefusal(x.Refusal), Rules: []wire.RuleOutcome{},
		Policies: showOutcomes(x.Policies), Monitored: api.NonNil(x.Diagnostics.Monitored),
	}
	for _, r := range x.Rules {
		shown.Rules = append(shown.Rules, wire.RuleOutcome{Rule: r.Rule, Outcome: string(r.Outcome), Detail: r.Detail})
	}
	if s := x.Session; s != nil {
		shown.Session = &wire.SimulatedSession{
			Scopes: s.Scopes, Audience: api.NonNil(s.Audience), Chain: []string{}, DelegationID: s.Delegation,
			ExpiresIn: s.Expires.Unix() - s.Issued.Unix(),
		}
		for _, actor := range s.Chain {
			shown.Session.Chain = append(shown.Session.Chain, actor.Agent)
		}
	}
	return shown
}

func showRefusal(e *identity.Error) *wire.Refusal {
	if e == nil {
		return nil
	}
	e = e.Redacted()
	return &wire.Refusal{Code: e.Code, Detail: e.Message, Hint: e.Hint, PolicyID: e.Policy}
}

func showOutcomes(outcomes []policy.PolicyOutcome) []wire.PolicyOutcome {
	shown := []wire.PolicyOutcome{}
	for _, p := range outcomes {
		shown = append(shown, wire.PolicyOutcome{
			PolicyID: p.Policy, Mode: p.Mode, Outcome: string(p.Outcome), ApplicationID: p.Application, Detail: p.Detail,
		})
	}
	return shown
}
