package wire

import "github.com/deputy-id/deputy/identity"

// SignInCallbackPath follows a public URL of the cluster in the redirect URI that a provider must know.
const SignInCallbackPath = "/console/callback"

// SignInSettings let people sign in with a trusted issuer.
type SignInSettings struct {
	Name         string          `json:"name,omitempty" doc:"shown on the sign-in button; default: the issuer's host"`
	ClientID     string          `json:"client_id" doc:"Deputy's client id at the provider"`
	ClientSecret string          `json:"client_secret,omitempty" doc:"never shown in a response; absent for a public client"`
	Scopes       identity.Scopes `json:"scopes,omitempty" doc:"requested from the provider; default: openid, email and profile"`
	GroupsClaim  string          `json:"groups_claim,omitempty" doc:"the claim that lists a person's groups; default: groups"`
	Roles        []GroupRoles    `json:"roles,omitempty" doc:"the roles of each group"`
}

// GroupRoles gives roles to the members of a provider's group.
type GroupRoles struct {
	Group    string          `json:"group"`
	Roles    []identity.Role `json:"roles" doc:"admin, operator, provisioner, approver or auditor"`
	Approves *ApproverLimit  `json:"approves,omitempty" doc:"limits role approver; absent: no limit"`
}

// ApproverLimit restricts role approver. An approval must match both lists.
type ApproverLimit struct {
	OwnerGroups  []string `json:"owner_groups,omitempty" zero:"invalid" doc:"owner groups of agents; absent: any"`
	Applications []string `json:"applications,omitempty" zero:"invalid" doc:"names of applications; absent: any"`
}

// TrustedIssuerUpdate is what PATCH may change of a trusted issuer.
type TrustedIssuerUpdate struct {
	SignIn *SignInSettings `json:"sign_in,omitempty" doc:"null turns sign-in off and ends the issuer's sign-ins"`
}

// SignInProviders is what a page needs to start a sign-in.
type SignInProviders struct {
	Providers  []SignInProvider `json:"providers"`
	PublicURLs []string         `json:"public_urls" doc:"the cluster's URLs without a final slash, the issuer first"`
	DemoPeople []DemoPerson     `json:"demo_people,omitempty" doc:"only in the demo, and only for a direct request from the same machine"`
}

// SignInProvider is a trusted issuer with sign-in settings.
type SignInProvider struct {
	ID                    string          `json:"id"`
	Name                  string          `json:"name"`
	Issuer                string          `json:"issuer"`
	AuthorizationEndpoint string          `json:"authorization_endpoint,omitempty" doc:"absent while the provider is down"`
	ClientID              string          `json:"client_id"`
	Scopes                identity.Scopes `json:"scopes"`
	IssRequired           bool            `json:"iss_required,omitempty" doc:"its authorization response must contain iss (RFC 9207)"`
	Down                  string          `json:"down,omitempty" doc:"why a sign-in cannot start now"`
}

// DemoPerson can sign in to the demo without a provider.
type DemoPerson struct {
	ID    string          `json:"id"`
	Roles []identity.Role `json:"roles"`
}

// SignInRequest starts a sign-in from a provider's code, or for a person of the demo. With neither, the sign-in derives from
// the API token or sign-in in the Authorization header.
type SignInRequest struct {
	Provider    string `json:"provider,omitempty" doc:"id of the trusted issuer"`
	Code        string `json:"code,omitempty" doc:"the provider's authorization code"`
	Verifier    string `json:"verifier,omitempty" doc:"the PKCE code verifier"`
	Nonce       string `json:"nonce,omitempty" doc:"as in the authorization request"`
	RedirectURI string `json:"redirect_uri,omitempty" doc:"as in the authorization request: a public URL followed by /console/callback"`
	DemoPerson  string `json:"demo_person,omitempty" doc:"id of one of the demo's people"`
	ForConsent  bool   `json:"for_consent,omitempty" doc:"true: also sign in a person without roles and delegations"`
	Label       string `json:"label,omitempty" doc:"identifies the browser or terminal in lists; at most 128 characters"`
}

// NewSignIn is the response to a SignInRequest.
type NewSignIn struct {
	Secret string `json:"secret,omitempty" doc:"a bearer credential, shown once; absent for a person without roles and delegations"`
	Index  uint64 `json:"index" doc:"send it as X-Deputy-Index to use the secret at once at any node"`
	Me     Me     `json:"me"`
}

// Me describes the caller.
type Me struct {
	PrincipalID   string           `json:"principal_id,omitempty" doc:"the person's current address; absent for an API token"`
	Person        string           `json:"person,omitempty" doc:"stable key of the person, also of one who created the API token"`
	Name          string           `json:"name" doc:"for display: the person's address, or the name of the API token"`
	Provider      string           `json:"provider,omitempty" doc:"id of the trusted issuer, or demo"`
	SignInID      string           `json:"sign_in_id,omitempty"`
	APITokenID    string           `json:"api_token_id,omitempty"`
	Roles         []HeldRole       `json:"roles"`
	LapsedRoles   []identity.Role  `json:"lapsed_roles,omitempty" doc:"a new sign-in restores them"`
	Approves      []ApproverLimit  `json:"approves,omitempty" doc:"role approver covers what matches one of these; absent: no limit"`
	Groups        []string         `json:"groups" doc:"the provider's groups at the latest sign-in"`
	GroupsUnknown bool             `json:"groups_unknown,omitempty" doc:"the provider's list was incomplete or unreadable, so the person has no roles"`
	ExpiresAt     identity.Instant `json:"expires_at,omitempty" doc:"absent: never"`
}

// HeldRole is a role of the caller.
type HeldRole struct {
	Role      identity.Role    `json:"role"`
	ExpiresAt identity.Instant `json:"expires_at,omitempty" doc:"absent: never"`
}

// SignIn is the access of one browser or terminal.
type SignIn struct {
	ID          string           `json:"id"`
	PrincipalID string           `json:"principal_id"`
	Provider    string           `json:"provider"`
	Label       string           `json:"label,omitempty"`
	Current     bool             `json:"current,omitempty" doc:"this request uses it"`
	CreatedAt   identity.Instant `json:"created_at"`
	ExpiresAt   identity.Instant `json:"expires_at"`
}

// Link ties a principal to an account at an identity provider.
type Link struct {
	Account   Account  `json:"account" doc:"as of the latest sign-in"`
	Addresses []string `json:"addresses" doc:"all addresses of the person, oldest first"`
	Waiting   *Account `json:"waiting,omitempty" doc:"another account that has claimed one of the addresses, and waits for an admin"`
}

// Account is what an identity provider has reported about a person.
type Account struct {
	Issuer        string   `json:"issuer"`
	Subject       string   `json:"subject"`
	Address       string   `json:"address"`
	Groups        []string `json:"groups,omitempty"`
	GroupsUnknown bool     `json:"groups_unknown,omitempty" doc:"the provider's list was incomplete or unreadable"`
}

// LinkResolution decides about an account that waits for an admin.
type LinkResolution struct {
	Subject  string `json:"subject" doc:"of the waiting account"`
	Decision string `json:"decision" doc:"same-person: it replaces the linked account; new-person: it gets the address, whose delegations and sessions end; reject: forget the claim"`
}
