// Package wire holds what crosses the wire: the bodies of requests and answers of the public surface, one Go
// type each, shared by the server, the Go client and the command line.
//
// The OpenAPI document is made from these types. Its rules: a field without `omitempty` is always present
// in an answer and required in a request; `doc` is its description; a pointer may be null. A field may be
// added, never renamed, and never changes its meaning.
//
// An optional number, time or closed word can't be told from an absent one where it is zero, so requests may not send a
// zero there. The tag zero:"valid" allows it, and zero:"invalid" forbids an empty text or list, where an absent one means more.
package wire

import "github.com/deputy-id/deputy/identity"

// Headers that every client should know.
const (
	HeaderIndex          = "X-Deputy-Index"      // answer of a write: its log index; in a request: serve state at least this new
	HeaderFenced         = "X-Deputy-Fenced"     // answer of a write with wait=fenced: whether no node acts any more on what was before it
	HeaderFresh          = "X-Deputy-Fresh"      // answer: "false" if the node has no valid lease, so its state may be stale; else absent
	HeaderRequestID      = "X-Request-Id"        // on every answer; taken over from the request where it is sane
	HeaderIdempotencyKey = "Idempotency-Key"     // on replicated writes: repeat safely
	HeaderReplayed       = "Idempotent-Replayed" // answer of a write: "true" where its Idempotency-Key was used before, and nothing was done again
	HeaderRateLimit      = "X-Rate-Limit-Limit"  // requests a caller may burst
	HeaderHandles        = "X-Deputy-Handles"    // request of a validator: "hashed" has the revocation stream name no agent and no person
	HeaderWarning        = "X-Deputy-Warning"    // answer of a write that was made, and that an operator may want to undo: why
	HeaderRateRemaining  = "X-Rate-Limit-Remaining"
	HeaderDPoP           = "DPoP"               // proof that the client has the key which its token is bound to (RFC 9449)
	HeaderDPoPNonce      = "DPoP-Nonce"         // on answers: what the next proof for this node has to hold
	HeaderRateReset      = "X-Rate-Limit-Reset" // Unix seconds at which the whole burst is there again
)

// Headers of GET /oauth2/check.
const (
	HeaderCredential = "X-Deputy-Credential" // of the proxy: NAME:SECRET of the application that it protects

	// On the answer, for the proxy to copy: whose request it is. Empty where there is nothing to say.
	HeaderApplication = "X-Deputy-Application"
	HeaderAgent       = "X-Deputy-Agent"   // that acts now
	HeaderUser        = "X-Deputy-User"    // the user that it acts for
	HeaderSession     = "X-Deputy-Session" // ses_…
	HeaderScope       = "X-Deputy-Scope"   // of the token, separated by spaces
)

// ContentTypeIntrospection is the media type of a signed introspection (RFC 9701).
const ContentTypeIntrospection = "application/token-introspection+jwt"

// ProblemType is the prefix of every problem's type; the error's code follows it.
const ProblemType = "urn:deputy:problem:"

// ContentTypeProblem is the media type of an error under /api/v1 (RFC 9457).
const ContentTypeProblem = "application/problem+json"

// Bounds of the surface, stated here because clients page and batch by them.
const (
	DefaultLimit  = 100     // items in a list when none is asked for
	MaxLimit      = 1000    // items in a list
	MaxBulkItems  = 1000    // objects in one POST /api/v1/bulk
	MaxHandles    = 1000    // handles in one POST /api/v1/revocations
	MaxBodyBytes  = 1 << 20 // request body
	MaxHeaderSize = 16 << 10
	// MaxIdempotencyKey bounds the Idempotency-Key header, in bytes.
	MaxIdempotencyKey = 255
)

// Problem is an error of /api/v1, as RFC 9457 has it.
type Problem struct {
	Type     string                `json:"type" doc:"stable URI that ends in the error's code"`
	Title    string                `json:"title"`
	Status   int                   `json:"status"`
	Detail   string                `json:"detail,omitempty"`
	Instance string                `json:"instance,omitempty" doc:"the request id, as in X-Request-Id"`
	Hint     string                `json:"hint,omitempty" doc:"what to do next"`
	Errors   []identity.FieldError `json:"errors,omitempty" doc:"errors of individual fields"`
	PolicyID string                `json:"policy_id,omitempty" doc:"the policy that refused, or agrees with the refusal"`

	ApprovalID  string `json:"approval_id,omitempty" doc:"id of the pending or denied approval"`
	ApprovalURL string `json:"approval_url,omitempty" doc:"the page of that approval"`
}

// Code returns the error code at the end of the problem's type, or "" for a foreign problem.
func (p *Problem) Code() identity.Code {
	if len(p.Type) <= len(ProblemType) || p.Type[:len(ProblemType)] != ProblemType {
		return ""
	}
	return identity.Code(p.Type[len(ProblemType):])
}

// Deleted says what was removed.
type Deleted struct {
	ID string `json:"id"`
	// Handles are what was denied along with it.
	Handles []identity.Handle `json:"handles,omitempty" doc:"handles that were revoked along with it"`
	Known   bool              `json:"known" doc:"false: no object had this id"`
	Index   uint64            `json:"index,omitempty" doc:"log index of the deletion; absent while it is not committed"`
	// Of an API token.
	Ended     []MadeObjects `json:"ended,omitempty" doc:"for an API token: the objects that it created or approved and that ended with it"`
	Remaining []MadeObjects `json:"remaining,omitempty" doc:"for an API token: the objects that it created and that remain"`
	Note      string        `json:"note,omitempty" doc:"explains gaps in the lists"`
	DryRun    bool          `json:"dry_run,omitempty" doc:"nothing was changed"`
	Stop
}

// MadeObjects are objects of one kind that an API token has made.
type MadeObjects struct {
	Kind    string   `json:"kind" doc:"in plain words, such as delegations"`
	Count   int64    `json:"count"`
	AtLeast bool     `json:"at_least,omitempty" doc:"there may be more than count"`
	IDs     []string `json:"ids" doc:"the first 20"`
}

// Reason is the body of a change that wants to know why.
type Reason struct {
	Reason string `json:"reason,omitempty" doc:"stored with the revocation, shown to auditors"`
}

// Settings hold for the whole cluster.
type Settings struct {
	ClusterID              string   `json:"cluster_id"`
	Issuer                 string   `json:"issuer" doc:"iss of every token"`
	ExternalURLs           []string `json:"external_urls" doc:"additional URLs of the cluster"`
	OfflineTokenTTLSeconds int64    `json:"offline_token_ttl_seconds" doc:"maximum token lifetime for applications that verify offline"`
	LeaseMilliseconds      int64    `json:"lease_milliseconds" doc:"duration of a node's lease"`
	KeyRotationSeconds     int64    `json:"key_rotation_seconds" doc:"how often each node rotates its signing key; 0: only by command"`
	OperatorsAddNodes      bool     `json:"operators_add_nodes" doc:"true: operators may create join tokens, which makes them as powerful as admins"`
	ProtectPolicies        bool     `json:"protect_policies" doc:"true: refuse a provisioner's change or deletion that weakens an enforced policy; false: apply it and warn"`

	DefaultSigningAlg identity.SigningAlg `json:"default_signing_alg,omitempty" doc:"EdDSA or ES256: how tokens of new applications are signed"`

	RevocationsKeptSeconds int64            `json:"revocations_kept_seconds" doc:"minimum retention of a revocation; read-only"`
	DeletionsKnownSince    identity.Instant `json:"deletions_known_since,omitempty" doc:"the revocations include every deletion since this time; absent if none was ever purged"`
	Revision               uint64           `json:"revision,omitempty" doc:"log index of the last change; absent until the upgrade from the first release is finished"`
}
