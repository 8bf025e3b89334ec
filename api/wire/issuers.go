package wire

import (
	"encoding/json"

	"github.com/deputy-id/deputy/identity"
)

// TrustedIssuerRequest has the cluster take an OpenID Connect issuer's word for who a user is.
type TrustedIssuerRequest struct {
	Issuer         string                  `json:"issuer" doc:"the iss claim of its ID tokens, byte for byte"`
	ClientIDs      []string                `json:"client_ids" doc:"accepted clients; an ID token's aud must contain one of them"`
	PrincipalClaim identity.PrincipalClaim `json:"principal_claim,omitempty" doc:"the claim that holds the principal's id: email (the default; it must be verified) or sub"`
	EmailDomains   []string                `json:"email_domains,omitempty" zero:"invalid" doc:"accepted email domains; absent: any"`
	MaxAgeSeconds  int64                   `json:"max_age_seconds,omitempty" doc:"maximum age of an ID token since iat, 60 to 86400; default: 3600"`
	JWKS           json.RawMessage         `json:"jwks,omitempty" doc:"its public keys (RFC 7517); absent: fetched"`
	JWKSURI        string                  `json:"jwks_uri,omitempty" zero:"invalid" doc:"URL of its keys; if this and jwks are absent, the URL comes from its discovery document"`

	IdentityGrants bool `json:"identity_grants,omitempty" since:"2" doc:"true: its identity assertion grants (ID-JAG) let agents act for its users without a delegation from the user"`

	SignIn *SignInSettings `json:"sign_in,omitempty" since:"2" doc:"lets people sign in with this issuer"`
}

// TrustedIssuer is an issuer whose ID tokens prove who a user is.
type TrustedIssuer struct {
	ID             string                  `json:"id"`
	Issuer         string                  `json:"issuer"`
	ClientIDs      []string                `json:"client_ids"`
	PrincipalClaim identity.PrincipalClaim `json:"principal_claim"`
	EmailDomains   []string                `json:"email_domains,omitempty"`
	MaxAgeSeconds  int64                   `json:"max_age_seconds"`
	JWKS           json.RawMessage         `json:"jwks,omitempty"`
	JWKSURI        string                  `json:"jwks_uri,omitempty"`
	IdentityGrants bool                    `json:"identity_grants,omitempty"`
	CreatedAt      identity.Instant        `json:"created_at"`
	CreatedBy      string                  `json:"created_by,omitempty" doc:"id of the API token that added it; absent if it is older than format 2"`
	Revision       uint64                  `json:"revision"`

	SignIn          *SignInSettings `json:"sign_in,omitempty" doc:"without the client secret"`
	HasClientSecret bool            `json:"has_client_secret,omitempty"`
	RedirectURIs    []string        `json:"redirect_uris,omitempty" doc:"register these at the provider"`
}
