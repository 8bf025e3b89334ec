package wire

import (
	"encoding/json"

	"github.com/deputy-id/deputy/identity"
)

// AuditRecord is one record of the audit trail. Records that a log wrote about itself, such as checkpoints, have members
// beside these. On the wire it is the line of the log, byte for byte, so that its hash can be checked.
type AuditRecord struct {
	Prev     string           `json:"prev" doc:"hash of the previous record in the same node's log"`
	Sequence uint64           `json:"seq" doc:"sequence number in that log"`
	Node     string           `json:"node"`
	Time     identity.Instant `json:"time"`
	Kind     string           `json:"kind" doc:"mint, refuse, introspect, exchange, revoke, admin, approval, policy, evaluate, tool, proxy, cluster or alert; for the log itself segment, checkpoint, dropped, resumed, recovered, retention"`

	Agent     string      `json:"agent,omitempty" doc:"the acting agent"`
	Principal string      `json:"principal,omitempty" doc:"the person; autonomous if there is none"`
	Session   string      `json:"session,omitempty"`
	Chain     []AuditLink `json:"chain,omitempty" doc:"user, agent, sub-agent"`
	Tool      string      `json:"tool,omitempty"`
	Scope     string      `json:"scope,omitempty" doc:"presented or requested scopes, separated by spaces"`
	Decision  string      `json:"decision,omitempty" doc:"allowed or denied"`
	Outcome   string      `json:"outcome,omitempty" doc:"success or failure"`

	Reason        string   `json:"reason,omitempty" doc:"the error's code"`
	Policies      []string `json:"policies,omitempty" doc:"policies that decided"`
	Monitored     []string `json:"monitored,omitempty" doc:"policies that would have denied the request if they were enforced"`
	Delegation    string   `json:"delegation,omitempty"`
	Approval      string   `json:"approval,omitempty"`
	Action        string   `json:"action,omitempty" doc:"the route's operationId, or what a tool was asked to do"`
	AgentType     string   `json:"agent_type,omitempty"`
	Credential    string   `json:"credential,omitempty" doc:"the credential that authenticated the caller"`
	Person        string   `json:"person,omitempty" doc:"the person who signed in, or who created the API token"`
	Application   string   `json:"application,omitempty" doc:"the application that sent the request or event"`
	Audience      []string `json:"audience,omitempty"`
	Target        string   `json:"target,omitempty" doc:"the object of the action; for a sub-agent, the parent session"`
	RequiredScope string   `json:"required_scope,omitempty" doc:"for a tool call: the scope that the tool requires"`
	ArgumentsHash string   `json:"arguments_hash,omitempty" doc:"for a tool call: SHA-256 of its arguments in hexadecimal"`

	SourceIP  string            `json:"source_ip,omitempty" doc:"the caller's address; for an evaluation, the agent's address as reported by the caller"`
	RequestID string            `json:"request_id,omitempty"`
	TraceID   string            `json:"trace_id,omitempty"`
	SpanID    string            `json:"span_id,omitempty"`
	Expires   identity.Instant  `json:"expires,omitempty"`
	Index     uint64            `json:"index,omitempty" doc:"log index of the change"`
	Handles   []identity.Handle `json:"handles,omitempty" doc:"handles that were revoked"`
	Detail    string            `json:"detail,omitempty"`
	Cut       bool              `json:"cut,omitempty" doc:"true: a value was cut because it was too long or looked like a secret"`

	Hash string `json:"hash" doc:"SHA-256 of the line up to here"`

	// Line is the record as it stands in the log.
	Line json.RawMessage `json:"-"`
}

// AuditLink is one end of a hop.
type AuditLink struct {
	User       string `json:"user,omitempty"`
	Agent      string `json:"agent,omitempty"`
	Delegation string `json:"delegation,omitempty"`
}

// UnmarshalJSON keeps the line beside what it says.
func (r *AuditRecord) UnmarshalJSON(line []byte) error {
	type plain AuditRecord
	var p plain
	if err := json.Unmarshal(line, &p); err != nil {
		return err
	}
	*r = AuditRecord(p)
	r.Line = append(json.RawMessage(nil), line...)
	return nil
}

// MarshalJSON writes the line as it was read.
func (r AuditRecord) MarshalJSON() ([]byte, error) {
	if r.Line != nil {
		return r.Line, nil
	}
	type plain AuditRecord
	return json.Marshal(plain(r))
}

// AuditPage is a part of the audit trail of all nodes.
type AuditPage struct {
	Records []AuditRecord `json:"records" doc:"sorted by time; a page can be short or empty even if more records exist"`
	// Cursor is for the next question with order=oldest, also where there are no more records yet.
	Cursor   string      `json:"cursor,omitempty" doc:"with order=oldest: the value of after for the next request, even if there are no more records yet"`
	Complete bool        `json:"complete" doc:"every node responded"`
	Nodes    []AuditNode `json:"nodes" doc:"the nodes that were queried"`
	Follow   string      `json:"follow,omitempty" doc:"on a complete first page with order=newest: the value of after that returns all later additions with order=oldest"`
}

// AuditNode says whether a node has answered.
type AuditNode struct {
	ID      string `json:"id"`
	Replied bool   `json:"replied"`
	Error   string `json:"error,omitempty" doc:"why the node's records are missing"`
}

// AuditCheckpoint is a node's signature over its log, as a node holds it: its own newest, or one of another node that it
// keeps as a witness.
type AuditCheckpoint struct {
	Node      string           `json:"node" doc:"the node that wrote the log"`
	Log       string           `json:"log"`
	First     uint64           `json:"first"`
	Through   uint64           `json:"through"`
	Head      string           `json:"head" doc:"hash of the last covered record"`
	Root      string           `json:"root" doc:"Merkle root over the records first to through"`
	Time      identity.Instant `json:"time"`
	Signature []byte           `json:"signature" doc:"Ed25519, base64"`
	HeldBy    string           `json:"held_by,omitempty" doc:"the node that stores the checkpoint"`
}

// AuditKey is the public key of a node.
type AuditKey struct {
	Node string `json:"node"`
	Key  []byte `json:"key" doc:"Ed25519, base64"`
}

// AuditCheckpoints are all that the nodes hold, and the keys to check them by.
type AuditCheckpoints struct {
	Checkpoints []AuditCheckpoint `json:"checkpoints"`
	Keys        []AuditKey        `json:"keys" doc:"public keys of all current and former members"`
	Complete    bool              `json:"complete" doc:"every node responded"`
	Nodes       []AuditNode       `json:"nodes" doc:"the nodes that were queried"`
}

// AuditProof proves that a node's log contains a record. Verifying it needs the node's public key.
type AuditProof struct {
	Checkpoint AuditCheckpoint `json:"checkpoint"`
	Sequence   uint64          `json:"sequence"`
	Path       []string        `json:"path" doc:"hashes from the leaf up"`
	Record     string          `json:"record" doc:"the proven line as text; verification needs its exact bytes"`
}

// AuditSink is where a node's records go beside its log.
type AuditSink struct {
	Node       string  `json:"node"`
	Name       string  `json:"name"`
	Confirmed  uint64  `json:"confirmed" doc:"the last record that is known to have arrived"`
	Behind     uint64  `json:"behind" doc:"records that were not delivered yet"`
	LagSeconds float64 `json:"lag_seconds" doc:"age of the oldest undelivered record"`
	Lost       uint64  `json:"lost" doc:"records removed before delivery since the node started"`
	Failures   uint64  `json:"failures" doc:"failed deliveries since the node started"`
	Error      string  `json:"error,omitempty" doc:"error of the last delivery; absent: it succeeded"`
}

// AuditSinks are those of all nodes.
type AuditSinks struct {
	Sinks    []AuditSink `json:"sinks"`
	Complete bool        `json:"complete" doc:"every node responded"`
	Nodes    []AuditNode `json:"nodes" doc:"the nodes that were queried"`
}

// AuditEvent is what an enforcement point reports: a tool call, what was decided of it and what came of it.
type AuditEvent struct {
	Token     string `json:"token,omitempty" doc:"the session's token, which identifies agent and principal; send either token or session_id"`
	SessionID string `json:"session_id,omitempty"`
	Tool      string `json:"tool"`
	Action    string `json:"action,omitempty" doc:"what the tool was asked to do"`
	Target    string `json:"target,omitempty" doc:"the object of the action"`
	Scope     string `json:"scope,omitempty" doc:"the scope that the call required; default with a token: the token's scopes"`
	Decision  string `json:"decision" doc:"allowed or denied"`
	Outcome   string `json:"outcome,omitempty" doc:"success or failure; absent: success if allowed, failure if denied"`
	Reason    string `json:"reason,omitempty" doc:"a code, if it was denied or failed"`
	Detail    string `json:"detail,omitempty" doc:"up to 1024 bytes; must not contain secrets"`
}

// AuditReceipt says where a record stands.
type AuditReceipt struct {
	Node     string `json:"node"`
	Sequence uint64 `json:"sequence" doc:"0: the node dropped and counted the event, as configured"`
}
