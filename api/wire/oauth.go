package wire

// OAuthError is an error of /oauth2, as RFC 6749 section 5.2 has it.
type OAuthError struct {
	Error       string `json:"error"`
	Description string `json:"error_description,omitempty"`
	ApprovalID  string `json:"approval_id,omitempty" doc:"id of the pending or denied approval"`
	ApprovalURL string `json:"approval_url,omitempty" doc:"the page of that approval"`
}

// TokenRequest is the form of POST /oauth2/token. The caller authenticates with client_secret_basic, with the fields
// of client_secret_post or with those of private_key_jwt, never with two of them.
type TokenRequest struct {
	GrantType     string `json:"grant_type" doc:"client_credentials, authorization_code, refresh_token, urn:ietf:params:oauth:grant-type:token-exchange (RFC 8693), urn:ietf:params:oauth:grant-type:jwt-bearer (RFC 7523) or urn:openid:params:grant-type:ciba"`
	Scope         string `json:"scope,omitempty" doc:"separated by spaces; absent: the agent's default scopes"`
	Audience      string `json:"audience,omitempty" doc:"application id or audience URI"`
	Resource      string `json:"resource,omitempty" doc:"audience URI (RFC 8707)"`
	TriggerReason string `json:"trigger_reason,omitempty"`
	MaxDuration   int64  `json:"max_duration_seconds,omitempty"`
	ClientFields

	ApprovalID    string `json:"approval_id,omitempty" doc:"id of an approval for exactly this request; absent: a matching approval is looked up"`
	AuthRequestID string `json:"auth_req_id,omitempty" doc:"for urn:openid:params:grant-type:ciba: the id from POST /oauth2/bc-authorize"`

	Code         string `json:"code,omitempty" doc:"for authorization_code"`
	CodeVerifier string `json:"code_verifier,omitempty" doc:"for authorization_code (RFC 7636)"`
	RedirectURI  string `json:"redirect_uri,omitempty" doc:"for authorization_code: if present, it must be the one that received the code"`
	RefreshToken string `json:"refresh_token,omitempty" doc:"for refresh_token"`

	Assertion string `json:"assertion,omitempty" doc:"for urn:ietf:params:oauth:grant-type:jwt-bearer: an identity assertion grant (ID-JAG) of a trusted issuer"`

	DeviceCode string `json:"device_code,omitempty" doc:"for urn:ietf:params:oauth:grant-type:device_code: the code from POST /oauth2/device_authorization"`

	SubjectToken       string `json:"subject_token,omitempty" doc:"for an exchange: a user's ID token of a trusted issuer, a delegation's id, or the token of a parent session"`
	SubjectTokenType   string `json:"subject_token_type,omitempty" doc:"urn:ietf:params:oauth:token-type: id_token, access_token or jwt; urn:deputy:params:oauth:token-type:delegation"`
	ActorToken         string `json:"actor_token,omitempty" doc:"one of the client's own tokens; the client is the actor even without it"`
	ActorTokenType     string `json:"actor_token_type,omitempty" doc:"urn:ietf:params:oauth:token-type: access_token or jwt"`
	RequestedTokenType string `json:"requested_token_type,omitempty" doc:"urn:ietf:params:oauth:token-type: access_token, the default, or jwt"`
	Nonce              string `json:"nonce,omitempty" doc:"the required nonce of an ID token; absent: not checked"`
}

// ClientFields are those by which a client may authenticate in a form.
type ClientFields struct {
	ClientID            string `json:"client_id,omitempty"`
	ClientSecret        string `json:"client_secret,omitempty" doc:"client_secret_post"`
	ClientAssertion     string `json:"client_assertion,omitempty" doc:"private_key_jwt (RFC 7523 section 2.2)"`
	ClientAssertionType string `json:"client_assertion_type,omitempty" doc:"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"`
}

// GlobalRevocation names the user whose sessions are to end.
type GlobalRevocation struct {
	Subject SubjectID `json:"sub_id" doc:"RFC 9493"`
}

// SubjectID names a user in one of three formats.
type SubjectID struct {
	Format  string `json:"format" doc:"email, iss_sub or opaque"`
	Email   string `json:"email,omitempty" doc:"for the format email"`
	Issuer  string `json:"iss,omitempty" doc:"for iss_sub: a trusted issuer that names principals by sub"`
	Subject string `json:"sub,omitempty" doc:"for the format iss_sub"`
	ID      string `json:"id,omitempty" doc:"for opaque: the principal's id"`
}

// Token is the answer of POST /oauth2/token.
type Token struct {
	AccessToken string `json:"access_token"`
	TokenType   string `json:"token_type" doc:"Bearer, or DPoP if the token is bound to a key"`
	ExpiresIn   int64  `json:"expires_in" doc:"seconds"`
	Scope       string `json:"scope" doc:"granted scopes, separated by spaces"`
	SessionID   string `json:"session_id"`

	RefreshToken    string `json:"refresh_token,omitempty" doc:"for authorization_code and refresh_token: it replaces the previous one"`
	IssuedTokenType string `json:"issued_token_type,omitempty" doc:"for an exchange: urn:ietf:params:oauth:token-type:access_token"`
}

// IntrospectionForm is the form of POST /oauth2/introspect.
type IntrospectionForm struct {
	TokenForm
	Tool string `json:"tool,omitempty" doc:"the tool that received the token; recorded in the audit trail"`
}

// TokenForm is the form of POST /oauth2/revoke, and a part of that of POST /oauth2/introspect.
type TokenForm struct {
	Token         string `json:"token"`
	TokenTypeHint string `json:"token_type_hint,omitempty"`
	ClientFields
}

// Introspection is the answer of POST /oauth2/introspect (RFC 7662). A token that is not good for the caller
// is exactly {"active":false}.
type Introspection struct {
	Active    bool   `json:"active"`
	Scope     string `json:"scope,omitempty"`
	ClientID  string `json:"client_id,omitempty"`
	TokenType string `json:"token_type,omitempty"`
	ExpiresAt int64  `json:"exp,omitempty"`
	IssuedAt  int64  `json:"iat,omitempty"`
	Subject   string `json:"sub,omitempty"`
	Audience  any    `json:"aud,omitempty" doc:"a string for one audience, an array for several"`
	Issuer    string `json:"iss,omitempty"`
	ID        string `json:"jti,omitempty"`
	SessionID string `json:"sid,omitempty"`
	Actor     *Actor `json:"act,omitempty"`
	AgentType string `json:"agent_type,omitempty"`

	Confirmation *Confirmation `json:"cnf,omitempty" doc:"the key that the token is bound to; ask its holder for a proof (RFC 9449 section 7)"`
}

// Confirmation is the `cnf` claim (RFC 7800): the RFC 7638 thumbprint of the key that a token is bound to.
type Confirmation struct {
	Thumbprint string `json:"jkt"`
}

// MaxIntrospectionBatch bounds the tokens of one POST /oauth2/introspect/batch.
const MaxIntrospectionBatch = 100

// IntrospectionBatch is the body of POST /oauth2/introspect/batch.
type IntrospectionBatch struct {
	Tokens []string `json:"tokens" doc:"1 to 100"`
	Tool   string   `json:"tool,omitempty" doc:"the tool that received the tokens; recorded in the audit trail"`
}

// IntrospectionResults are the answers, in the order of the tokens.
type IntrospectionResults struct {
	Results []Introspection `json:"results"`
}

// Actor is the `act` claim: the current actor outermost (RFC 8693 section 4.1).
type Actor struct {
	Subject string `json:"sub"`
	Actor   *Actor `json:"act,omitempty"`
}

// Metadata is the authorization server's metadata (RFC 8414).
type Metadata struct {
	Issuer                           string   `json:"issuer"`
	AuthorizationEndpoint            string   `json:"authorization_endpoint" doc:"usable if grant_types_supported lists authorization_code"`
	TokenEndpoint                    string   `json:"token_endpoint"`
	JWKSURI                          string   `json:"jwks_uri"`
	IntrospectionEndpoint            string   `json:"introspection_endpoint"`
	RevocationEndpoint               string   `json:"revocation_endpoint"`
	ResponseTypesSupported           []string `json:"response_types_supported"`
	GrantTypesSupported              []string `json:"grant_types_supported"`
	TokenEndpointAuthMethods         []string `json:"token_endpoint_auth_methods_supported"`
	IntrospectionEndpointAuthMethods []string `json:"introspection_endpoint_auth_methods_supported"`
	RevocationEndpointAuthMethods    []string `json:"revocation_endpoint_auth_methods_supported"`

	TokenEndpointAuthAlgorithms         []string `json:"token_endpoint_auth_signing_alg_values_supported"`
	IntrospectionEndpointAuthAlgorithms []string `json:"introspection_endpoint_auth_signing_alg_values_supported"`
	RevocationEndpointAuthAlgorithms    []string `json:"revocation_endpoint_auth_signing_alg_values_supported"`
	BackchannelEndpoint                 string   `json:"backchannel_authentication_endpoint" doc:"OpenID Connect CIBA section 4"`
	BackchannelModes                    []string `json:"backchannel_token_delivery_modes_supported"`
	BackchannelUserCodes                bool     `json:"backchannel_user_code_parameter_supported"`

	GlobalRevocationEndpoint string `json:"global_token_revocation_endpoint"`

	GrantProfiles []string `json:"authorization_grant_profiles_supported" doc:"profiles that the jwt-bearer grant accepts: ID-JAG"`

	DeviceEndpoint string `json:"device_authorization_endpoint,omitempty" doc:"RFC 8628 section 4; only for the client deputy-cli"`

	DPoPAlgorithms []string `json:"dpop_signing_alg_values_supported" doc:"RFC 9449 section 5.1"`

	CodeChallengeMethods           []string `json:"code_challenge_methods_supported" doc:"RFC 7636; plain is never accepted"`
	SubjectTypes                   []string `json:"subject_types_supported" doc:"public: sub is the same for every application"`
	IDTokenAlgorithms              []string `json:"id_token_signing_alg_values_supported" doc:"algorithms that sign access tokens; Deputy issues no ID tokens"`
	IntrospectionSigningAlgorithms []string `json:"introspection_signing_alg_values_supported" doc:"RFC 9701 section 7"`

	ResponseModes    []string `json:"response_modes_supported,omitempty"`
	IssuerInResponse bool     `json:"authorization_response_iss_parameter_supported,omitempty" doc:"RFC 9207"`
	ClientDocuments  bool     `json:"client_id_metadata_document_supported,omitempty" doc:"a registered URL can be a client_id"`
}

// JWKS is a JSON Web Key Set (RFC 7517) of the public keys that tokens are signed with.
type JWKS struct {
	Keys []JWK `json:"keys"`
}

// JWK is one public key: Ed25519 (RFC 8037), or P-256 (RFC 7518 section 6.2.1).
type JWK struct {
	KeyType   string `json:"kty"`
	Curve     string `json:"crv"`
	X         string `json:"x"`
	Y         string `json:"y,omitempty" doc:"only for P-256 keys"`
	KeyID     string `json:"kid"`
	Algorithm string `json:"alg,omitempty"`
	Use       string `json:"use,omitempty"`
}
