package wire

import "github.com/deputy-id/deputy/identity"

// Member is a node of the cluster.
type Member struct {
	ID             string           `json:"id"`
	State          string           `json:"state" doc:"alive or unreachable, as the responding node sees it"`
	Leader         bool             `json:"leader"`
	Suffrage       string           `json:"suffrage" doc:"voter, nonvoter, or none while it is joining"`
	ClusterAddress string           `json:"cluster_address"`
	GossipAddress  string           `json:"gossip_address"`
	PublicURL      string           `json:"public_url,omitempty"`
	KeyFingerprint string           `json:"key_fingerprint" doc:"SHA-256 of the node's public key, base64url"`
	JoinedAt       identity.Instant `json:"joined_at"`
	JoinTokenID    string           `json:"join_token_id,omitempty"`
	JoinedFrom     string           `json:"joined_from,omitempty"`
	InvitedBy      string           `json:"invited_by,omitempty" doc:"id of the API token that created its join token"`
	AppliedIndex   uint64           `json:"applied_index,omitempty" doc:"last log index that the node reported as applied"`
}

// States of a member.
const (
	MemberAlive       = "alive"
	MemberUnreachable = "unreachable"
)

// JoinTokenRequest asks for a token that lets one node join, once.
type JoinTokenRequest struct {
	Duration int64 `json:"duration_seconds,omitempty" doc:"60 to 86400; default: 900"`
}

// JoinToken lets one node join, once.
type JoinToken struct {
	ID        string           `json:"id"`
	Token     string           `json:"token,omitempty" doc:"shown once; left out when an Idempotency-Key is replayed"`
	ExpiresAt identity.Instant `json:"expires_at"`
	Hint      string           `json:"hint,omitempty" doc:"if there is no token: why, and what to do"`
	Warning   string           `json:"warning,omitempty" doc:"advice for an admin, if an operator created the token"`
}

// JoinTokenInfo is what is known of a join token. An expired one is listed for another day.
type JoinTokenInfo struct {
	ID        string           `json:"id"`
	State     string           `json:"state" doc:"open, used or expired; a node can join only while it is open"`
	CreatedBy string           `json:"created_by,omitempty" doc:"id of the API token that created it"`
	CreatedAt identity.Instant `json:"created_at"`
	ExpiresAt identity.Instant `json:"expires_at"`
	UsedAt    identity.Instant `json:"used_at,omitempty"`
	UsedBy    string           `json:"used_by,omitempty" doc:"the node that has joined with it"`
}

// RemovedMember is the answer to a member's removal.
type RemovedMember struct {
	ID        string           `json:"id"`
	RemovedAt identity.Instant `json:"removed_at"`
	Index     uint64           `json:"index"`
}

// TransferRequest names the node that is to lead.
type TransferRequest struct {
	To string `json:"to,omitempty" zero:"invalid" doc:"a voter's id; default: the most up-to-date voter"`
}

// Transfer is the answer to a transfer of leadership.
type Transfer struct {
	From string `json:"from"`
	To   string `json:"to,omitempty" doc:"the requested target"`
}

// APITokenRequest makes an API token.
type APITokenRequest struct {
	Name      string           `json:"name" doc:"identifies the token in lists"`
	Roles     []identity.Role  `json:"roles"`
	Agents    []string         `json:"agents,omitempty" doc:"for role runtime: the agents it may run, or *"`
	ExpiresAt identity.Instant `json:"expires_at,omitempty" doc:"absent: never"`

	Applications []string       `json:"applications,omitempty" since:"2" doc:"for role gateway: the applications that it guards"`
	Approves     *ApproverLimit `json:"approves,omitempty" since:"2" doc:"limits role approver; absent: no limit"`
}

// APIToken is an operator's or a runtime's access.
type APIToken struct {
	ID        string           `json:"id"`
	Name      string           `json:"name"`
	Roles     []identity.Role  `json:"roles"`
	Agents    []string         `json:"agents,omitempty"`
	CreatedAt identity.Instant `json:"created_at"`
	CreatedBy string           `json:"created_by,omitempty" doc:"id of the API token that created it, or of the node for the first one; absent if it is older than format 2"`
	ExpiresAt identity.Instant `json:"expires_at,omitempty" doc:"absent: never"`
	Token     string           `json:"token,omitempty" doc:"shown once, in the response to the create"`
	Hint      string           `json:"hint,omitempty" doc:"if the response to a create has no token: why, and what to do"`

	Applications []string       `json:"applications,omitempty" doc:"the applications that role gateway guards"`
	Approves     *ApproverLimit `json:"approves,omitempty" doc:"the limit of role approver"`
	Person       string         `json:"person,omitempty" doc:"the person who created it, with a sign-in or through other tokens"`
}

// DrainRequest says whether a node is to drain.
type DrainRequest struct {
	Draining *bool `json:"draining,omitempty" doc:"false stops draining; default: true"`
}

// Drain is the answer to a drain.
type Drain struct {
	ID       string `json:"id"`
	Draining bool   `json:"draining" doc:"true: the node does not mint and avoids leadership"`
	Index    uint64 `json:"index" doc:"log index of the change"`
}

// Change is the answer to a change that has nothing else to tell.
type Change struct {
	Index uint64 `json:"index" doc:"log index of the change"`
	// A slice would break programs that compare changes with ==.
	Warnings *[]string `json:"warnings,omitempty" doc:"problems that the upgrade found in the data"`
}

// NodeStatus is how a node is.
type NodeStatus struct {
	ID                      string  `json:"id"`
	Fresh                   bool    `json:"fresh" doc:"true: the node may mint and introspect"`
	Reason                  string  `json:"reason,omitempty" doc:"why the node is not fresh, such as no leader, behind by 12, removed or clock"`
	Detail                  string  `json:"detail,omitempty" doc:"the reason in detail"`
	AgeMilliseconds         float64 `json:"age_milliseconds" doc:"age of the state that its lease proves"`
	RemainingMilliseconds   float64 `json:"remaining_milliseconds" doc:"time until the node's lease expires"`
	AppliedIndex            uint64  `json:"applied_index"`
	Behind                  uint64  `json:"behind" doc:"committed entries that it has not applied"`
	Leader                  bool    `json:"leader"`
	Draining                bool    `json:"draining"`
	PendingRevocations      int64   `json:"pending_revocations" doc:"revocations that it keeps until there is a majority"`
	ClockOffsetMilliseconds float64 `json:"clock_offset_milliseconds" doc:"offset of the node's clock from the replicated time"`
	DiskFreeBytes           uint64  `json:"disk_free_bytes"`
	KeyID                   string  `json:"key_id,omitempty" doc:"id of the node's signing key"`
	ES256KeyID              string  `json:"es256_key_id,omitempty" doc:"id of the node's ES256 signing key; absent if none is in use"`
	MintingClosed           string  `json:"minting_closed,omitempty" doc:"why minting is closed in the whole cluster"`
	Version                 string  `json:"version,omitempty" doc:"version of the node's binary; absent: older than format 2"`
	Format                  int64   `json:"format,omitempty" doc:"the data format that the cluster writes"`
	NewestFormat            int64   `json:"newest_format,omitempty" doc:"the newest format that the node can read; it also reads all older ones"`
	Error                   string  `json:"error,omitempty" doc:"why the node could not be queried; its other status fields are then unknown"`

	// A slice would break programs that compare statuses with ==.
	Certificates *[]Certificate `json:"certificates,omitempty" doc:"the TLS certificates that the node loads from files"`
}

// Certificate is a TLS certificate that a node uses.
type Certificate struct {
	Setting   string           `json:"setting" doc:"its configuration key, such as public.tls_cert"`
	ExpiresAt identity.Instant `json:"expires_at"`
}

// SettingsUpdate is what PATCH may change of the settings. The issuer is in every token and stays.
type SettingsUpdate struct {
	ExternalURLs           []string `json:"external_urls,omitempty" doc:"additional URLs of the cluster"`
	OfflineTokenTTLSeconds int64    `json:"offline_token_ttl_seconds,omitempty" doc:"maximum token lifetime for applications that verify offline"`
	LeaseMilliseconds      int64    `json:"lease_milliseconds,omitempty" doc:"duration of a node's lease, 500 to 60000"`
	KeyRotationSeconds     int64    `json:"key_rotation_seconds,omitempty" zero:"valid" doc:"3600 to 31536000, or 0: how often each node rotates its signing key"`
	OperatorsAddNodes      bool     `json:"operators_add_nodes,omitempty" since:"2" doc:"true: operators may create join tokens, which makes them as powerful as admins"`
	ProtectPolicies        bool     `json:"protect_policies,omitempty" since:"2" doc:"true: refuse a provisioner's change that weakens an enforced policy; false: apply it and warn"`

	DefaultSigningAlg identity.SigningAlg `json:"default_signing_alg,omitempty" since:"2" doc:"default signing algorithm for new applications, EdDSA or ES256"`
}

// Restored is the answer to a restore.
type Restored struct {
	BackupID      string           `json:"backup_id" doc:"SHA-256 of the backup, hexadecimal"`
	ClusterID     string           `json:"cluster_id" doc:"id of the cluster that was backed up"`
	Index         uint64           `json:"index" doc:"last log index in the backup; replay all later revocations"`
	TakenAt       identity.Instant `json:"taken_at" doc:"the time that the backed-up state had reached"`
	Agents        int64            `json:"agents"`
	Principals    int64            `json:"principals"`
	Applications  int64            `json:"applications"`
	Delegations   int64            `json:"delegations"`
	Revocations   int64            `json:"revocations"`
	APITokens     int64            `json:"api_tokens"`
	Policies      int64            `json:"policies"`
	MintingClosed string           `json:"minting_closed" doc:"why nothing is minted until POST /api/v1/cluster/open"`
}
