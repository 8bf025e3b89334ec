package wire

import "github.com/deputy-id/deputy/identity"

// Bounds of a replay.
const (
	DefaultReplayRecords = 10_000
	MaxReplayRecords     = 100_000
	DefaultReplayedShown = 20
	MaxReplayedShown     = 200
	MaxReplaySeconds     = 366 * 24 * 3600
)

// What a record that was decided again has come to.
const (
	ReplayBreaks = "breaks" // was allowed, and would be denied
	ReplayFrees  = "frees"  // was denied, and would be allowed
)

// ReplayRequest asks who would break: what the audit trail has recorded is decided again, with drafts among the policies.
type ReplayRequest struct {
	SinceSeconds int64            `json:"since_seconds,omitempty" doc:"replay this many seconds up to now; replaces from"`
	From         identity.Instant `json:"from,omitempty"`
	To           identity.Instant `json:"to,omitempty" doc:"before this time; absent: now"`
	AgentID      string           `json:"agent_id,omitempty" doc:"only records with this agent as the actor or in the chain"`
	Records      int64            `json:"records,omitempty" doc:"records to replay for one response, 1 to 100000; default: 10000"`
	Examples     int64            `json:"examples,omitempty" doc:"how many to show, 1 to 200; default: 20"`
	After        string           `json:"after,omitempty" doc:"cursor from the previous response"`
}

// Replay says what the drafts would make of what was decided. Each record is judged by the code that decides on real
// requests, at its own time and from its own address, with agents, applications and people as they are now.
type Replay struct {
	From identity.Instant `json:"from"`
	To   identity.Instant `json:"to"`

	Records int64 `json:"records" doc:"number of examined decisions; the sum of the next six fields"`
	Allowed int64 `json:"allowed" doc:"were allowed, and would be"`
	Denied  int64 `json:"denied" doc:"were denied, and would be"`
	Breaks  int64 `json:"breaks" doc:"were allowed, and would be denied"`
	Frees   int64 `json:"frees" doc:"were denied by a policy, and would be allowed"`
	Stale   int64 `json:"denied_already" doc:"were allowed, but the current policies deny them with or without the drafts"`
	Skipped int64 `json:"not_replayed" doc:"can't be decided again; see reasons"`

	ApprovalRequired int64          `json:"approval_required" doc:"denials that an approval would lift"`
	Agents           []ReplayAgent  `json:"agents" doc:"agents with changed decisions, most changes first"`
	OtherAgents      ReplayTally    `json:"other_agents" doc:"changed decisions of agents beyond the list's limit"`
	Scopes           []ReplayScope  `json:"scopes" doc:"scopes of the changed decisions; a request counts once for each of its scopes"`
	OtherScopes      ReplayTally    `json:"other_scopes"`
	Policies         []ReplayPolicy `json:"policies" doc:"policies that would deny an allowed request, including those in monitor mode"`
	Examples         []ReplayRecord `json:"examples" doc:"examples of changed decisions"`
	Reasons          []ReplayReason `json:"reasons" doc:"why records can't be decided again"`

	Complete bool        `json:"complete" doc:"true: every node responded; otherwise the missing nodes are listed, and the cursor continues with their records"`
	Nodes    []AuditNode `json:"nodes" doc:"the nodes that were queried"`
	Cursor   string      `json:"cursor,omitempty" doc:"the value of after for the next request; absent: the replay is finished"`
}

// ReplayTally counts what would come out differently.
type ReplayTally struct {
	Breaks           int64 `json:"breaks"`
	ApprovalRequired int64 `json:"approval_required"`
	Frees            int64 `json:"frees"`
}

// ReplayAgent is an agent whose requests would come out differently.
type ReplayAgent struct {
	AgentID string `json:"agent_id"`
	ReplayTally
	LastAt identity.Instant `json:"last_at"`
}

// ReplayScope is a scope that such requests were for.
type ReplayScope struct {
	Scope string `json:"scope"`
	ReplayTally
}

// ReplayPolicy is a policy that would deny something.
type ReplayPolicy struct {
	PolicyID         string `json:"policy_id"`
	Breaks           int64  `json:"breaks"`
	ApprovalRequired int64  `json:"approval_required"`
	Monitored        int64  `json:"monitored" doc:"it would have denied if it were enforced"`
}

// ReplayRecord is a record of the trail that would come out differently.
type ReplayRecord struct {
	Record          string           `json:"record" doc:"NODE:SEQUENCE, as in GET /api/v1/audit"`
	Time            identity.Instant `json:"time"`
	Kind            string           `json:"kind"`
	AgentID         string           `json:"agent_id"`
	PrincipalUserID string           `json:"principal_user_id,omitempty" doc:"absent: an autonomous run"`
	SessionID       string           `json:"session_id,omitempty"`
	Tool            string           `json:"tool,omitempty"`
	Scopes          identity.Scopes  `json:"scopes"`
	Outcome         string           `json:"outcome" doc:"breaks or frees"`
	Refusal         *Refusal         `json:"refusal,omitempty" doc:"the refusal that the request would get; absent: it would be allowed"`
}

// ReplayReason is why some records can't be decided again.
type ReplayReason struct {
	Reason  string   `json:"reason" doc:"code of the rule that refuses it today, or gone, cut, not-recorded, decided-elsewhere"`
	Detail  string   `json:"detail"`
	Count   int64    `json:"count"`
	Records []string `json:"records" doc:"a few example records"`
}
