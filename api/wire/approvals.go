package wire

import "github.com/deputy-id/deputy/identity"

// ApprovalExpired is what Approval.Status says of one that has ended undecided or unused.
const ApprovalExpired identity.ApprovalStatus = "expired"

// MaxApprovalWait bounds ?wait_seconds= of GET /api/v1/approvals/{id}.
const MaxApprovalWait = 30

// ApprovalRequest asks for a human's answer ahead of a session, or to one tool call.
type ApprovalRequest struct {
	Kind    identity.ApprovalKind `json:"kind,omitempty" doc:"default: session"`
	AgentID string                `json:"agent_id"`

	PrincipalUserID string          `json:"principal_user_id,omitempty" zero:"invalid" doc:"the principal that the session acts for; absent: an autonomous run"`
	ParentSessionID string          `json:"parent_session_id,omitempty" doc:"for a sub-agent: the parent session"`
	RequestedScopes identity.Scopes `json:"requested_scopes,omitempty" doc:"scopes that the session will request; the response lists the scopes that it would get"`
	Audience        []string        `json:"audience,omitempty" doc:"audience that the session will request"`
	TriggerReason   string          `json:"trigger_reason,omitempty" doc:"for a session: its trigger reason"`
	MaxDuration     int64           `json:"max_duration_seconds,omitempty" doc:"duration that the session will request"`

	SessionID     string `json:"session_id,omitempty" doc:"for a tool call: the session that makes it"`
	Application   string `json:"application,omitempty" doc:"for a tool call: name or audience of the application that is called"`
	Tool          string `json:"tool,omitempty"`
	ArgumentsHash string `json:"arguments_hash,omitempty" doc:"for a tool call: SHA-256 of its arguments in hexadecimal"`
	Arguments     string `json:"arguments,omitempty" since:"2" doc:"for a tool call: the arguments that arguments_hash covers, up to 4096 bytes; absent: the approver sees only the hash"`

	PolicyID         string `json:"policy_id,omitempty" doc:"the policy that requires the approval"`
	ExpiresInSeconds int64  `json:"expires_in_seconds,omitempty" doc:"time limit for deciding and using the approval, 60 to 86400; default: 3600"`

	UserMayApprove bool              `json:"user_may_approve,omitempty" since:"2" doc:"true: the principal may approve it; that lifts only policies with @self_approval"`
	RefreshChain   string            `json:"refresh_chain,omitempty" since:"2" doc:"for a tool call: the session's refresh chain; every token of the chain can then use the approval"`
	Handles        []identity.Handle `json:"handles,omitempty" since:"2" doc:"further handles whose revocation voids the approval, at most 64"`
	CallID         string            `json:"call_id,omitempty" since:"2" doc:"only for gateways: the call that asks; if it has used an approval within a minute, the response is that approval"`
}

// Approval is what a human is asked, and what came of it.
type Approval struct {
	ID      string                  `json:"id"`
	Kind    identity.ApprovalKind   `json:"kind"`
	Status  identity.ApprovalStatus `json:"status" doc:"pending, approved, denied, consumed, or expired if it was stopped, or not decided or used in time"`
	AgentID string                  `json:"agent_id"`

	PrincipalUserID string          `json:"principal_user_id,omitempty" doc:"absent: an autonomous run"`
	ParentSessionID string          `json:"parent_session_id,omitempty"`
	RequestedScopes identity.Scopes `json:"requested_scopes" doc:"scopes that the session would get; in approvals from before format 2, empty means the agent's default scopes"`
	Audience        []string        `json:"audience" doc:"audience of the session's token; in approvals from before format 2, empty means the applications that own a granted scope"`
	TriggerReason   string          `json:"trigger_reason,omitempty"`
	MaxDuration     int64           `json:"max_duration_seconds,omitempty" doc:"maximum duration of the session; in approvals from before format 2, absent means the agent's maximum"`

	SessionID     string `json:"session_id,omitempty" doc:"for a tool call: the calling session"`
	Application   string `json:"application,omitempty"`
	Tool          string `json:"tool,omitempty"`
	ArgumentsHash string `json:"arguments_hash,omitempty"`
	Arguments     string `json:"arguments,omitempty" doc:"the arguments that arguments_hash covers; for a gateway, the whole call as canonical JSON; absent if the caller sent only the hash, and once the approval is no longer pending"`

	PolicyID    string           `json:"policy_id,omitempty" doc:"the policy that requires the approval; absent: the caller requested it voluntarily"`
	RequestedBy []string         `json:"requested_by" doc:"the requesters, oldest first; none of them may approve it"`
	Binding     string           `json:"binding" doc:"hash of the request that the approval covers"`
	CreatedAt   identity.Instant `json:"created_at"`
	ExpiresAt   identity.Instant `json:"expires_at"`
	DecidedBy   string           `json:"decided_by,omitempty"`
	DecidedAt   identity.Instant `json:"decided_at,omitempty"`
	Note        string           `json:"note,omitempty" doc:"the approver's note"`
	UsedBy      string           `json:"used_by,omitempty"`
	UsedFor     string           `json:"used_for,omitempty" doc:"the session or request that consumed the approval"`
	UsedAt      identity.Instant `json:"used_at,omitempty"`
	Revision    uint64           `json:"revision" doc:"log index of the last change"`

	URL            string `json:"url,omitempty" doc:"the page on which a person decides; absent before format 2"`
	Explanation    string `json:"explanation,omitempty" doc:"the approval's state or end, in one sentence"`
	Stopped        bool   `json:"stopped,omitempty" doc:"true: it was voided at expires_at, and its status is expired"`
	RefreshChain   string `json:"refresh_chain,omitempty" doc:"every token of this refresh chain can use the approval"`
	UserMayApprove bool   `json:"user_may_approve,omitempty" doc:"true: the principal may approve it, and needs no role"`
	DecidedByUser  bool   `json:"decided_by_user,omitempty" doc:"true: the principal has decided it"`

	RequestedByPeople []string `json:"requested_by_people,omitempty" doc:"the people behind requested_by, where known"`
	DecidedByPerson   string   `json:"decided_by_person,omitempty" doc:"the person behind decided_by, if known"`
	UsedByPerson      string   `json:"used_by_person,omitempty" doc:"the person behind used_by, if known"`

	MayApprove bool   `json:"may_approve,omitempty" doc:"true: this caller can approve it now"`
	MayDeny    bool   `json:"may_deny,omitempty" doc:"true: this caller can deny or withdraw it now"`
	WhyNot     string `json:"why_not,omitempty" doc:"why this caller cannot approve the pending approval"`
}

// ShowApproval is an approval as it is at now.
func ShowApproval(a *identity.Approval, now identity.Instant) Approval {
	shown := Approval{
		ID: a.ID, Kind: a.Kind, Status: a.Status, AgentID: a.Agent, PrincipalUserID: a.Principal, ParentSessionID: a.Parent,
		RequestedScopes: a.Scopes, Audience: a.Audience, TriggerReason: a.Reason, MaxDuration: a.Seconds,
		SessionID: a.Session, Application: a.Application, Tool: a.Tool, ArgumentsHash: a.ArgumentsHash, Arguments: a.Arguments,
		PolicyID: a.Policy, RequestedBy: a.AskedBy, Binding: a.Binding, CreatedAt: a.Created, ExpiresAt: a.Expires,
		DecidedBy: a.DecidedBy, DecidedAt: a.Decided, Note: a.Note, UsedBy: a.UsedBy, UsedFor: a.UsedFor, UsedAt: a.Used, Revision: a.Revision,
		Stopped: a.Stopped != "", RefreshChain: a.RefreshChain, UserMayApprove: a.UserMayApprove, DecidedByUser: a.DecidedByUser,
		RequestedByPeople: a.AskedByPeople, DecidedByPerson: a.DecidedByPerson, UsedByPerson: a.UsedByPerson, Explanation: explainApproval(a, now),
	}
	if shown.Audience == nil {
		shown.Audience = []string{}
	}
	if !a.Open(now) && (a.Status == identity.ApprovalPending || a.Status == identity.ApprovalApproved) {
		shown.Status, shown.Arguments = ApprovalExpired, ""
	}
	return shown
}

// ApprovalDecision is the body of POST /api/v1/approvals/{id}/approve and /deny.
type ApprovalDecision struct {
	Note string `json:"note,omitempty" doc:"stored with the decision and shown to the requester"`
}

// ApprovalUse is the body of POST /api/v1/approvals/{id}/consume.
type ApprovalUse struct {
	Binding string `json:"binding" doc:"hash of the request that uses the approval"`
	UsedFor string `json:"used_for,omitempty" doc:"the session or request that consumes the approval"`
}

// Types of ApprovalEvent.
const (
	EventApprovalRequested = "approval.requested"
	EventApprovalDecided   = "approval.decided"
)

// ApprovalEvent is the body of a webhook.
type ApprovalEvent struct {
	Type     string   `json:"type" doc:"approval.requested or approval.decided"`
	Approval Approval `json:"approval"`
}

// BackchannelRequest is the form of POST /oauth2/bc-authorize (OpenID Connect CIBA section 7.1).
type BackchannelRequest struct {
	Scope           string `json:"scope,omitempty" doc:"separated by spaces; absent: the agent's default scopes"`
	Audience        string `json:"audience,omitempty" doc:"application id or audience URI"`
	Resource        string `json:"resource,omitempty" doc:"audience URI (RFC 8707)"`
	LoginHint       string `json:"login_hint,omitempty" doc:"the principal that the session will act for; absent: an autonomous run"`
	BindingMessage  string `json:"binding_message,omitempty" doc:"the session's trigger reason, shown to the approver"`
	MaxDuration     int64  `json:"max_duration_seconds,omitempty"`
	RequestedExpiry int64  `json:"requested_expiry,omitempty" doc:"seconds until the request expires; clamped to the range 60 to 86400"`
	ClientFields
}

// Backchannel is the answer of POST /oauth2/bc-authorize.
type Backchannel struct {
	AuthRequestID string `json:"auth_req_id" doc:"the approval's id"`
	ExpiresIn     int64  `json:"expires_in" doc:"seconds"`
	Interval      int64  `json:"interval" doc:"seconds to wait between polls"`
}
