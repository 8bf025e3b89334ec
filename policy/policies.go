package policy

import (
	"net/netip"

	"github.com/deputy-id/deputy/identity"
)

// Policies are the operators' policies at one state of the cluster. Package policy/cedar implements them.
type Policies interface {
	// Policies lists all policies by id, including those that are off.
	Policies() []*identity.Policy
	// Applies reports whether any policy could forbid the action for this type of agent.
	Applies(Action, identity.AgentType) bool
	// Evaluate runs all policies and records them in d, and in x unless that is nil. It is called only if Applies is true.
	// The facts are passed by value, because a pointer would move them to the heap.
	Evaluate(f Facts, d *Diagnostics, x *Explanation) Verdict
}

// Action is the kind of a request.
type Action uint8

// The actions.
const (
	CreateSession Action = iota
	CallTool
	Delegate
	Actions // the number of actions
)

func (a Action) String() string {
	return [Actions]string{"CreateSession", "CallTool", "Delegate"}[a]
}

// Facts are everything that policies may read about one request.
type Facts struct {
	Action       Action
	Approved     bool // a human approved exactly this request
	SelfApproved bool // that human is the user behind the agent
	Now          identity.Instant
	Agent        *identity.Agent
	User         *identity.Principal     // nil for an autonomous run
	Applications []*identity.Application // of the session or the tool; empty if a rule refused before they were known
	Scopes       identity.Scopes
	Depth        int64 // agents in the chain
	ParentAgent  string
	Reason       string
	Seconds      int64
	SourceIP     netip.Addr // zero if unknown

	Audience      []string             // CreateSession: the applications' URIs, and possibly the issuer
	Tool          *Tool                // CallTool
	ArgumentsHash string               // CallTool
	Arguments     map[string]any       // CallTool: see Arguments.Values
	Delegation    *identity.Delegation // Delegate
}

// Verdict names the policy that forbids a request. The zero Verdict forbids nothing.
type Verdict struct {
	Policy            *identity.Policy
	Application       *identity.Application // nil if the policy forbids for all applications
	Description, Hint string                // from the policy's author
	NeedsApproval     bool                  // a human's approval would lift the refusal
	UserMayApprove    bool                  // the approval may come from the user behind the agent
	Failure           string                // why the policy could not be evaluated; it then forbids
}

// refusal turns the verdict into an error for the caller.
func (v *Verdict) refusal(act Action) *identity.Error {
	what := [Actions]string{"this session", "this call", "this delegation"}[act]
	if v.Application != nil && v.Application.Name != "" {
		what += " for application " + v.Application.Name
	}
	id := v.Policy.ID
	var e *identity.Error
	switch {
	case v.Failure != "":
		return identity.Errorf(identity.CodePolicyDenied, "policy %q forbids %s, as it can't be evaluated: %s", id, what, v.Failure).
			WithHint("an operator corrects it, or switches it off, with PUT /api/v1/policies/%s", id).WithPolicy(id)
	case v.NeedsApproval:
		e = identity.Errorf(identity.CodeApprovalRequired, "policy %q wants a human's approval of %s", id, what).
			WithHint("have it approved, then ask again for exactly the same")
	default:
		e = identity.Errorf(identity.CodePolicyDenied, "policy %q forbids %s", id, what).
			WithHint("GET /api/v1/policies/%s shows the policy; an operator can change it", id)
	}
	if v.Description != "" {
		e.Message += ": " + v.Description
	}
	if v.Hint != "" {
		e.Hint = v.Hint
	}
	return e.WithPolicy(id)
}

// Diagnostics list the policies that affected a decision, by id. The slices must not be changed. Those of a Grant are
// valid until its next decision.
type Diagnostics struct {
	Forbidding []string // policies that are enforced and forbid
	Monitored  []string // policies that would forbid if they were enforced
	Approved   []string // policies that would forbid without the human's approval
	Delegation string   // that it rests on; "" for an autonomous run, and where no delegation was found to be good

	UserMayApprove bool // an approval is required, and every policy that requires it accepts the user's own
}
