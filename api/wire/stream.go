package wire

import "github.com/deputy-id/deputy/identity"

// Events of GET /api/v1/revocations/stream, by the name in their `event:` line. More may come; a client passes over
// those that it does not know.
const (
	EventOpen     = "open"     // the first one: which node and log, and whether the stream goes on from where the client was
	EventSnapshot = "snapshot" // a part of the set as it is
	EventSynced   = "synced"   // the snapshot is whole: what follows is what is new
	EventDeny     = "deny"     // handles that are in the set ahead of the log
	EventCommit   = "commit"   // handles that the log has brought
	EventPurge    = "purge"    // what has expired is forgotten
	EventEnd      = "end"      // the last one: why the node hangs up
)

// Why a stream ends, beside the codes of errors.
const (
	EndShutdown = "shutting-down" // of the node
	EndBehind   = "behind"        // the client takes in too little; it goes on from its index, or begins again
)

// HeaderLastEventID is how a client that was cut off says up to where it has everything.
const HeaderLastEventID = "Last-Event-ID"

// MaxStreamEntries bounds the handles in one event.
const MaxStreamEntries = 500

// RevocationEvent is the data of an event of the stream. Which fields it has depends on the event.
type RevocationEvent struct {
	Node      string `json:"node,omitempty" doc:"open: the node that sends it"`
	Log       string `json:"log,omitempty" doc:"open: identifies the log of the indexes; if it changes, indexes restart"`
	Resumed   bool   `json:"resumed,omitempty" doc:"open: true if the stream resumes at the requested index; otherwise a snapshot follows"`
	Hashed    bool   `json:"hashed,omitempty" doc:"open: handles of agents and principals are sent as sha256_ plus their SHA-256 in base64url, as requested by X-Deputy-Handles: hashed"`
	Heartbeat int64  `json:"heartbeat_milliseconds,omitempty" doc:"open: the longest interval between two messages"`

	Index   uint64           `json:"index,omitempty" doc:"synced, commit, purge: the events so far contain all revocations up to this log index"`
	Entries []RevokedHandle  `json:"entries,omitempty" doc:"snapshot, deny, commit: at most 500"`
	Count   int64            `json:"count,omitempty" doc:"synced: handles in the snapshot"`
	Before  identity.Instant `json:"before,omitempty" doc:"synced, purge: forget entries that expire at or before this time"`

	Code   string `json:"code,omitempty" doc:"end: why, such as not-fresh, shutting-down, behind or unauthenticated"`
	Detail string `json:"detail,omitempty" doc:"end: the reason in detail"`
}

// RevokedHandle is an entry of the revocation set, as validators need it.
type RevokedHandle struct {
	Handle      identity.Handle  `json:"handle"`
	ExpiresAt   identity.Instant `json:"expires_at" doc:"no token with this handle outlives this time; forget a provisional entry then"`
	Provisional bool             `json:"provisional,omitempty" doc:"true: possibly not committed yet; enforce it anyway"`
}

// ValidatorLease answers how long a validator may trust itself.
type ValidatorLease struct {
	ValidFor float64          `json:"valid_for_milliseconds" doc:"counted from sending the request, never from receiving the response"`
	Index    uint64           `json:"index" doc:"the lease is valid only if the validator has all events up to this index"`
	Reached  bool             `json:"reached" doc:"seen is at least index"`
	Log      string           `json:"log" doc:"the log of the index, as in the stream's open event"`
	Time     identity.Instant `json:"time" doc:"the node's clock; a validator more than two seconds behind must not rely on the lease"`
}
