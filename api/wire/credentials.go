package wire

import (
	"encoding/json"

	"github.com/deputy-id/deputy/identity"
)

// Credential is a credential without its secret.
type Credential struct {
	ID        string                  `json:"id"`
	Kind      identity.CredentialKind `json:"kind"`
	JWKS      json.RawMessage         `json:"jwks,omitempty" doc:"for private_key_jwt: the public keys"`
	JWKSURI   string                  `json:"jwks_uri,omitempty" doc:"for private_key_jwt: where the public keys are"`
	CreatedAt identity.Instant        `json:"created_at"`
	CreatedBy string                  `json:"created_by,omitempty" doc:"id of the API token that added it; absent if it is older than format 2"`
	ExpiresAt identity.Instant        `json:"expires_at,omitempty" doc:"absent: never"`

	Issuer  string `json:"issuer,omitempty" doc:"for workload_token: iss of the platform's tokens"`
	Subject string `json:"subject,omitempty" doc:"for workload_token: sub of the platform's tokens"`
}

// CredentialRequest asks for one more credential of an agent or an application: a secret, unless there are keys or a
// workload.
type CredentialRequest struct {
	JWKS      json.RawMessage  `json:"jwks,omitempty" doc:"public keys for private_key_jwt (RFC 7517): one JWK or a set; Ed25519, P-256 or RSA"`
	JWKSURI   string           `json:"jwks_uri,omitempty" zero:"invalid" doc:"where the holder publishes its public keys, instead of jwks"`
	ExpiresAt identity.Instant `json:"expires_at,omitempty" doc:"absent: never"`

	Issuer  string `json:"issuer,omitempty" zero:"invalid" since:"2" doc:"iss of the platform's tokens, which replace a secret; jwks and jwks_uri then refer to the platform, and are optional if it has a discovery document"`
	Subject string `json:"subject,omitempty" zero:"invalid" since:"2" doc:"sub of these tokens, such as system:serviceaccount:NAMESPACE:NAME, or a SPIFFE ID, which needs no issuer"`
}

// NewCredential is a credential at its making: the only time its secret is shown.
type NewCredential struct {
	ID        string                  `json:"id"`
	Kind      identity.CredentialKind `json:"kind"`
	ClientID  string                  `json:"client_id" doc:"the agent's or application's id"`
	Secret    string                  `json:"client_secret,omitempty" doc:"shown once; left out when an Idempotency-Key is replayed, and if there are keys"`
	JWKS      json.RawMessage         `json:"jwks,omitempty"`
	JWKSURI   string                  `json:"jwks_uri,omitempty"`
	CreatedAt identity.Instant        `json:"created_at"`
	ExpiresAt identity.Instant        `json:"expires_at,omitempty" doc:"absent: never"`
	Issuer    string                  `json:"issuer,omitempty"`
	Subject   string                  `json:"subject,omitempty"`
	Hint      string                  `json:"hint,omitempty" doc:"if a secret is missing: why, and what to do"`
}
