package wire

import "github.com/deputy-id/deputy/identity"

// Profile is what an agent says of itself.
type Profile struct {
	Name        string             `json:"name" doc:"the agent's id: lower-case letters, digits, and '-', '_' or '.' between them"`
	Description string             `json:"description,omitempty"`
	OwnerGroup  string             `json:"owner_group,omitempty"`
	AgentType   identity.AgentType `json:"agent_type"`
}

// AgentRequest makes or replaces an agent.
type AgentRequest struct {
	Profile            Profile           `json:"profile"`
	DefaultScopes      identity.Scopes   `json:"default_scopes,omitempty" doc:"the widest set of scopes that the agent can be granted"`
	MaxSessionDuration int64             `json:"max_session_duration_seconds,omitempty" doc:"60 to 86400; default: 3600"`
	Applications       []string          `json:"applications,omitzero" doc:"ids of applications that the agent may call; absent: those that own one of its default scopes; empty: none"`
	Groups             []string          `json:"groups,omitempty"`
	Labels             map[string]string `json:"labels,omitempty"`
}

// DefaultMaxSessionSeconds is an agent's longest session where its maker states none.
const DefaultMaxSessionSeconds = 3600

// Agent is an agent as it stands.
type Agent struct {
	ID                 string            `json:"id" doc:"equal to profile.name"`
	Profile            Profile           `json:"profile"`
	DefaultScopes      identity.Scopes   `json:"default_scopes"`
	MaxSessionDuration int64             `json:"max_session_duration_seconds"`
	Applications       []string          `json:"applications"`
	Groups             []string          `json:"groups"`
	Labels             map[string]string `json:"labels"`
	Status             identity.Status   `json:"status"`
	Credentials        []Credential      `json:"credentials"`
	Handle             identity.Handle   `json:"handle" doc:"revocation handle of the agent's current generation"`
	CreatedAt          identity.Instant  `json:"created_at"`
	UpdatedAt          identity.Instant  `json:"updated_at"`
	Revision           uint64            `json:"revision" doc:"log index of the last change"`
	// Credential is only there in the answer to a create that asked for one.
	Credential *NewCredential `json:"credential,omitempty" doc:"only in the response to POST /api/v1/agents?credentials=secret"`
}

// AgentStatus is the answer of a lifecycle operation or of a kill.
type AgentStatus struct {
	Agent   Agent             `json:"agent"`
	Handles []identity.Handle `json:"handles" doc:"handles that were revoked"`
	Index   uint64            `json:"index,omitempty" doc:"log index of the change; absent while it is not committed"`
	Stop
}

// KillRequest is the body of the kill switch.
type KillRequest struct {
	Reason     string `json:"reason,omitempty" doc:"stored with the revocation, shown to auditors"`
	KeepActive bool   `json:"keep_active,omitempty" doc:"true: end running sessions, but allow new ones"`
	Wait       string `json:"wait,omitempty" zero:"invalid" doc:"committed or fenced; same as the query parameter"`
	Principal  string `json:"principal,omitempty" zero:"invalid" since:"2" doc:"for an agent: stop it only for this user; with keep_active, the user may consent again"`
}

// Kill is the answer of the kill switch, of an agent or a principal.
type Kill struct {
	ID                string            `json:"id"`
	Status            identity.Status   `json:"status" doc:"status after the kill; with dry_run: the current status"`
	Handles           []identity.Handle `json:"handles" doc:"handles that were, or with dry_run would be, revoked"`
	ActiveDelegations int               `json:"active_delegations" doc:"delegations that were active before"`
	Agents            int               `json:"agents" doc:"number of affected agents: the agent itself, or those with an active delegation from the principal; sub-agents exist only in tokens and are not counted"`
	Principals        int               `json:"principals" doc:"number of affected principals: those who delegated to the agent, or the principal itself"`
	Truncated         bool              `json:"truncated,omitempty" doc:"true: the counts are lower bounds"`
	Known             bool              `json:"known"`
	Index             uint64            `json:"index,omitempty" doc:"log index of the kill; absent with dry_run, and while it is not committed"`
	DryRun            bool              `json:"dry_run,omitempty" doc:"nothing was changed"`
	Principal         string            `json:"principal,omitempty" doc:"the agent was stopped only for this user"`
	Blocked           bool              `json:"blocked,omitempty" doc:"true: this stop refuses new delegations from the user to the agent until the pair is activated"`
	Similar           []string          `json:"similar,omitempty" doc:"up to 20 principals whose address differs only by a +tag; they are not stopped"`
	Stop
}

// Access says what an agent may get right now, and why.
type Access struct {
	AgentID      string          `json:"agent_id"`
	AgentType    string          `json:"agent_type"`
	Status       identity.Status `json:"status"`
	Scopes       []ScopeAccess   `json:"scopes"`
	Applications []string        `json:"applications" doc:"assigned applications"`
	Policies     []AccessPolicy  `json:"policies" doc:"policies that can apply to the agent, sorted by id; test them with POST /api/v1/policies/simulate"`
	Truncated    bool            `json:"truncated,omitempty" doc:"true: the response does not cover all delegations"`
}

// AccessPolicy is a policy that speaks of agents such as this one.
type AccessPolicy struct {
	PolicyID    string              `json:"policy_id"`
	Description string              `json:"description"`
	Mode        identity.PolicyMode `json:"mode"`
	Actions     []string            `json:"actions" doc:"actions that the policy can forbid: CreateSession, CallTool, Delegate"`
}

// ScopeAccess is one scope that the agent has a claim to.
type ScopeAccess struct {
	Scope       string        `json:"scope"`
	Usable      bool          `json:"usable" doc:"a session with this scope could start now"`
	Because     string        `json:"because,omitempty" doc:"why the scope is not usable"`
	Application string        `json:"application,omitempty" doc:"the application that owns the scope"`
	From        []ScopeSource `json:"from"`
}

// Sources of a scope.
const (
	FromDefaultScopes = "default-scopes" // the agent's own, for autonomous runs
	FromDelegation    = "delegation"     // lent by a principal
)

// ScopeSource says where a scope comes from.
type ScopeSource struct {
	Kind         string           `json:"kind" doc:"default-scopes or delegation"`
	DelegationID string           `json:"delegation_id,omitempty"`
	PrincipalID  string           `json:"principal_id,omitempty"`
	ExpiresAt    identity.Instant `json:"expires_at,omitempty"`
}
