package wire

import "github.com/deputy-id/deputy/identity"

// SessionInfo is a session that has not ended, as the node remembers it that started it.
type SessionInfo struct {
	SessionID       string           `json:"session_id"`
	AgentID         string           `json:"agent_id" doc:"the acting agent"`
	PrincipalUserID *string          `json:"principal_user_id" doc:"null: an autonomous run"`
	Chain           []string         `json:"chain" doc:"all agents, from the first to the acting one"`
	Scopes          identity.Scopes  `json:"scopes"`
	Audience        []string         `json:"audience"`
	DelegationID    string           `json:"delegation_id,omitempty"`
	ParentSessionID string           `json:"parent_session_id,omitempty" doc:"the parent session"`
	TriggerReason   string           `json:"trigger_reason,omitempty"`
	StartedAt       identity.Instant `json:"started_at"`
	ExpiresAt       identity.Instant `json:"expires_at"`
	Node            string           `json:"node" doc:"the node that started it"`
	Revoked         bool             `json:"revoked" doc:"something that it depends on was revoked: the session, the delegation, an agent, the principal, the credential, the parent or the signing key"`
	RevokedBy       identity.Handle  `json:"revoked_by,omitempty" doc:"the revoked handle"`
}

// SessionList is one page of the sessions that have not ended.
type SessionList struct {
	Sessions []SessionInfo `json:"sessions" doc:"sorted by id; a page can be short even if more sessions exist"`
	Complete bool          `json:"complete" doc:"true: every node responded with all its running sessions; false: the list may lack sessions"`
	Nodes    []SessionNode `json:"nodes" doc:"the nodes that were queried"`
}

// SessionNode is how much a node knows of the sessions that it has started.
type SessionNode struct {
	ID           string           `json:"id"`
	Replied      bool             `json:"replied"`
	Error        string           `json:"error,omitempty" doc:"why its sessions are not known"`
	Since        identity.Instant `json:"since,omitempty" doc:"when the node started tracking sessions; it forgets them on restart"`
	Complete     bool             `json:"complete" doc:"true: the node knows all its running sessions"`
	Dropped      int64            `json:"dropped" doc:"sessions that exceeded the node's memory limit; some may still be running"`
	DroppedUntil identity.Instant `json:"dropped_until,omitempty" doc:"when the last dropped session expires"`
}

// SessionsEnded is the answer to the end of all sessions of an agent or a principal.
type SessionsEnded struct {
	AgentID     string            `json:"agent_id,omitempty"`
	PrincipalID string            `json:"principal_id,omitempty"`
	Status      identity.Status   `json:"status" doc:"unchanged: new sessions may start"`
	Handles     []identity.Handle `json:"handles" doc:"handles that were revoked; with dry_run: that would be"`
	Known       bool              `json:"known"`
	DryRun      bool              `json:"dry_run,omitempty" doc:"nothing was changed"`
	Count       *SessionCount     `json:"count,omitempty" doc:"with dry_run: how many would end"`
	Index       uint64            `json:"index,omitempty" doc:"log index of the change; absent while it is not committed"`
	Stop
}

// SessionCount is how many sessions run.
type SessionCount struct {
	Sessions  int64         `json:"sessions" doc:"sessions that have neither expired nor been revoked"`
	Truncated bool          `json:"truncated,omitempty" doc:"true: the count is a lower bound"`
	Complete  bool          `json:"complete" doc:"as in the list of sessions"`
	Nodes     []SessionNode `json:"nodes" doc:"the nodes that were queried"`
}
