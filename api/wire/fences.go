package wire

import "github.com/deputy-id/deputy/identity"

// Fence is the progress of the stops at one log index. It is final once Fenced is true.
type Fence struct {
	Index     uint64           `json:"index"`
	Stops     []StopRecord     `json:"stops" doc:"the stops at this index that the caller may see; the receipt counts their calls"`
	Now       identity.Instant `json:"now" doc:"the server's time; a countdown is latest minus now"`
	StartedAt identity.Instant `json:"started_at,omitempty" doc:"when the leader started this fence; after_ms counts from here"`
	FencedAt  identity.Instant `json:"fenced_at,omitempty" doc:"no node or gateway accepts the revoked tokens after this time"`
	Unknown   []FenceGap       `json:"unknown,omitempty" doc:"what this response cannot report"`
	Stop
}

// FenceGap explains a missing part of a Fence.
type FenceGap struct {
	Code   string `json:"code" doc:"not-committed, no-leader, busy, no-record or partial-counts"`
	Detail string `json:"detail" doc:"the same in words"`
}

// Codes of a FenceGap. The first three can disappear in a later response.
const (
	GapNotCommitted  = "not-committed"
	GapNoLeader      = "no-leader"
	GapBusy          = "busy"
	GapNoRecord      = "no-record"
	GapPartialCounts = "partial-counts"
)

// StopRecord describes one committed stop.
type StopRecord struct {
	ID          string            `json:"id" doc:"the cursor of the list"`
	Index       uint64            `json:"index"`
	Kind        string            `json:"kind" doc:"agent, principal, pair, take-back, delegation, session or other"`
	AgentID     string            `json:"agent_id,omitempty"`
	PrincipalID string            `json:"principal_id,omitempty"`
	Handles     []identity.Handle `json:"handles"`
	Truncated   bool              `json:"truncated,omitempty" doc:"true: the stop revoked more handles than are listed"`
	By          string            `json:"by,omitempty" doc:"the caller's id"`
	ByName      string            `json:"by_name,omitempty" doc:"the name of the caller's API token, or the signed-in person"`
	At          identity.Instant  `json:"at"`
	Reason      string            `json:"reason,omitempty"`
}
