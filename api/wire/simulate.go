package wire

import "github.com/deputy-id/deputy/identity"

// Actions that can be simulated, as policies name them.
const (
	ActionCreateSession = "CreateSession"
	ActionCallTool      = "CallTool"
	ActionDelegate      = "Delegate"
)

// MaxDrafts bounds the drafts of one simulation.
const MaxDrafts = 100

// SimulateRequest asks what would come of a request. The first fields are those of POST /api/v1/sessions.
type SimulateRequest struct {
	Action          string          `json:"action,omitempty" doc:"CreateSession, CallTool or Delegate; absent: CallTool if there is a tool, and else CreateSession"`
	AgentID         string          `json:"agent_id,omitempty" doc:"the requesting agent; required without replay"`
	PrincipalUserID string          `json:"principal_user_id,omitempty" zero:"invalid" doc:"absent: an autonomous run"`
	RequestedScopes identity.Scopes `json:"requested_scopes,omitempty" doc:"absent: the agent's default scopes"`
	Audience        []string        `json:"audience,omitempty" doc:"application ids or audience URIs"`
	TriggerReason   string          `json:"trigger_reason,omitempty" doc:"for a delegation: its reason"`
	MaxDuration     int64           `json:"max_duration_seconds,omitempty"`

	Lends       bool             `json:"lends,omitempty" doc:"true: simulate a runtime, which creates a missing delegation for the principal; false: simulate the agent itself"`
	Chain       []string         `json:"chain,omitempty" doc:"the preceding agents, in order; each is assumed to have its widest possible session"`
	ParentToken string           `json:"parent_token,omitempty" doc:"the parent's session token, instead of chain"`
	Tool        *SimulatedTool   `json:"tool,omitempty" doc:"the tool to call in the session that the other fields describe"`
	MaxHops     int64            `json:"max_hops,omitempty" doc:"for a delegation: the maximum number of agents in a chain"`
	SourceIP    string           `json:"source_ip,omitempty" zero:"invalid" doc:"the address that the request comes from; absent: none is known"`
	Time        identity.Instant `json:"time,omitempty" doc:"time of the request; default: now"`
	Approved    bool             `json:"approved,omitempty" doc:"true: simulate an approved request"`

	Policies []PolicyRequest `json:"policies,omitempty" doc:"up to 100 drafts; each replaces the policy with its id, or adds a policy"`
	Replay   *ReplayRequest  `json:"replay,omitempty" doc:"instead of one request, evaluate the requests in the audit trail; returns a Replay and requires the auditor role"`
}

// SimulatedTool is a tool that is called.
type SimulatedTool struct {
	Name          string `json:"name"`
	ApplicationID string `json:"application_id" doc:"application id or audience URI"`
	RequiredScope string `json:"required_scope,omitempty"`
	ArgumentsHash string `json:"arguments_hash,omitempty" doc:"SHA-256 of the arguments in hexadecimal"`
	Arguments     string `json:"arguments,omitempty" doc:"the text of a JSON object; required for a tool with declared arguments"`
}

// Simulation says what would come of a request, by the code that decides on real ones. Nothing is minted, changed or
// counted. Whether the cluster mints at all just now is left out of it.
type Simulation struct {
	Action    string            `json:"action"`
	Allowed   bool              `json:"allowed"`
	Refusal   *Refusal          `json:"refusal,omitempty"`
	Session   *SimulatedSession `json:"session,omitempty" doc:"the session that would be granted"`
	Rules     []RuleOutcome     `json:"rules" doc:"the built-in rules, in evaluation order"`
	Policies  []PolicyOutcome   `json:"policies" doc:"sorted by id"`
	Monitored []string          `json:"monitored" doc:"policies that would have denied it if they were enforced"`
}

// Refusal is why something is refused.
type Refusal struct {
	Code     identity.Code `json:"code"`
	Detail   string        `json:"detail"`
	Hint     string        `json:"hint,omitempty"`
	PolicyID string        `json:"policy_id,omitempty" doc:"the policy that refuses, or agrees with the refusal"`
}

// SimulatedSession is a session that would be granted.
type SimulatedSession struct {
	Scopes       identity.Scopes `json:"scopes"`
	Audience     []string        `json:"audience"`
	Chain        []string        `json:"chain" doc:"all agents, from the first to the acting one"`
	DelegationID string          `json:"delegation_id,omitempty" doc:"absent for an autonomous run, and if it would be made for the session"`
	ExpiresIn    int64           `json:"expires_in" doc:"seconds"`
}

// RuleOutcome is what one of the model's own rules came to.
type RuleOutcome struct {
	Rule    string `json:"rule"`
	Outcome string `json:"outcome" doc:"passes, refuses, or not-reached if an earlier rule refused"`
	Detail  string `json:"detail,omitempty"`
}

// PolicyOutcome is what one policy came to.
type PolicyOutcome struct {
	PolicyID      string              `json:"policy_id"`
	Mode          identity.PolicyMode `json:"mode"`
	Outcome       string              `json:"outcome" doc:"passes, forbids, requires-approval, approved, would-forbid in mode monitor, error, not-applicable, not-reached or off"`
	ApplicationID string              `json:"application_id,omitempty" doc:"the application for which the policy forbids; absent: all"`
	Detail        string              `json:"detail,omitempty"`
}
