package policy

import (
	"net/netip"
	"slices"

	"github.com/deputy-id/deputy/identity"
)

// Tool is one operation of an application, as the service or the proxy in front of it names it.
type Tool struct {
	Name          string
	Application   string // name or audience of the application
	RequiredScope string // "" where it needs none
}

// Arguments are the declared arguments of one call. Package policy/arguments reads them.
type Arguments struct {
	// Values has a string, bool, int64 or []string for each dotted name, and struct{} for each object on the way to one.
	// A decimal is in ten-thousandths. Nil means unknown: a policy that reads a declared argument then forbids.
	Values map[string]any
	Fault  *identity.Error // the call does not match the declarations
}

// ToolRequest is everything that the decision about one tool call rests on: a session whose token was found to be good,
// and the rest from one View.
type ToolRequest struct {
	Now           identity.Instant
	Session       *identity.Session   // as the token has it
	Agent         *identity.Agent     // the actor of the session
	Principal     *identity.Principal // of the session; nil for an autonomous run
	Tool          Tool
	ArgumentsHash string // SHA-256 of the arguments in hexadecimal, "" where they are not known
	Arguments     Arguments
	SourceIP      netip.Addr
	Applications  Applications

	Policies Policies
	Approval *identity.Approval
	// RefreshChain and CallHash affect only ToolBinding.
	RefreshChain string // that the session's token came from
	CallHash     string // of a gateway's whole call in canonical form
}

// DecideTool allows a tool call, or returns an *identity.Error as Decide does. It returns diagnostics in both cases.
func (e *Engine) DecideTool(r *ToolRequest) (Decision, error) {
	return decideAction(toolRules, r, r.Policies, nil)
}

// ExplainTool decides as DecideTool does, and lists the outcome of each rule and policy.
func (e *Engine) ExplainTool(r *ToolRequest) *Explanation {
	return explainAction(toolRules, r, r.Policies)
}

// toolRules are the built-in rules for a tool call. The verifier has already checked the token for revocation.
var toolRules = rules[*ToolRequest, *Decision]{
	{"request", checkToolRequest},
	{"status", checkToolStatus},
	{"application", checkToolApplication},
	{"scopes", checkToolScope},
	{"arguments", func(r *ToolRequest, _ *Decision) *identity.Error { return r.Arguments.Fault }},
}

func checkToolRequest(r *ToolRequest, _ *Decision) *identity.Error {
	var wrong string
	switch {
	case r.Session == nil || len(r.Session.Chain) == 0:
		wrong = "no session"
	case r.Agent == nil:
		wrong = "no agent"
	case r.Applications == nil:
		wrong = "no applications"
	case r.Now <= 0:
		wrong = "no time"
	case r.Session.Actor().Agent != r.Agent.Name:
		wrong = "another agent than the session's"
	case r.Principal == nil && r.Session.Principal != "", r.Principal != nil && r.Session.Principal != r.Principal.ID:
		wrong = "another principal than the session's"
	case r.Tool.Name == "":
		return identity.Errorf(identity.CodeInvalid, "the tool has no name").WithHint("name the operation that is called, such as tickets.assign")
	default:
		return nil
	}
	return identity.Errorf(identity.CodeInternal, "BUG: tool request with %s", wrong)
}

func checkToolStatus(r *ToolRequest, d *Decision) *identity.Error {
	if err := statusOf(r.Agent, r.Principal); err != nil {
		return err
	}
	if r.Session.Actor().Generation != r.Agent.Generation {
		return identity.Errorf(identity.CodeRevoked, "the session is of an earlier generation of agent %q", r.Agent.Name).
			WithHint("start a new session")
	}
	if r.Session.Expires <= r.Now {
		return identity.Errorf(identity.CodeDelegationExpired, "session %s ended at %s", r.Session.ID, r.Session.Expires).
			WithHint("start a new session")
	}
	d.Delegation = r.Session.Delegation
	return nil
}

func checkToolApplication(r *ToolRequest, d *Decision) *identity.Error {
	app, err := findApplication(r.Applications, r.Tool.Application)
	if err != nil {
		return err
	}
	if !slices.Contains(r.Session.Audience, app.Audience) {
		return identity.Errorf(identity.CodeApplicationNotAssigned, "the session is not meant for application %q", app.Name).
			WithHint("start a session with %q in its audience", app.Name)
	}
	d.application[0] = app
	if !r.Agent.AssignedTo(app.Name) {
		return identity.Errorf(identity.CodeApplicationNotAssigned, "agent %q is not assigned to application %q any more", r.Agent.Name, app.Name).
			WithHint("assign it with PATCH /api/v1/agents/%s (applications)", r.Agent.Name)
	}
	return nil
}

func checkToolScope(r *ToolRequest, _ *Decision) *identity.Error {
	if scope := r.Tool.RequiredScope; scope != "" && !r.Session.Scopes.Contains(scope) {
		return identity.Errorf(identity.CodeScopeNotAllowed, "tool %.128q needs scope %.128q, which the session does not have", r.Tool.Name, scope).
			WithHint("start a session with that scope")
	}
	return nil
}

func (r *ToolRequest) facts(d *Decision) Facts {
	s := r.Session
	f := Facts{
		Action: CallTool, Now: r.Now, Agent: r.Agent, User: r.Principal, Tool: &r.Tool, ArgumentsHash: r.ArgumentsHash,
		Scopes: s.Scopes, Depth: int64(len(s.Chain)), Arguments: r.Arguments.Values,
		Reason: s.TriggerReason, SourceIP: r.SourceIP.Unmap(), Seconds: max(0, int64(s.Expires-r.Now)/1000),
		Approved:     r.Approval != nil && r.Approval.Covers(r.Agent.Name, ToolBinding(r), r.Now),
		SelfApproved: r.Approval != nil && r.Approval.DecidedByUser,
	}
	if len(s.Chain) > 1 {
		f.ParentAgent = s.Chain[len(s.Chain)-2].Agent
	}
	if d.application[0] != nil {
		f.Applications = d.application[:]
	}
	return f
}
