package identity

import "slices"

// The entities that a token names: agent, principal, application and session.

// AgentType says how an agent runs; policy decides by it.
type AgentType string

// The types of the field: on its own, for a user, or by the clock.
const (
	AgentAutonomous    AgentType = "autonomous"
	AgentUserDelegated AgentType = "user-delegated"
	AgentScheduled     AgentType = "scheduled"
)

// Agent is an AI agent's own identity. Its name is its id.
type Agent struct {
	// What every mint reads comes first, side by side: an agent not read recently is in no cache of the
	// processor's, and each line of memory that has to be fetched is felt.
	Name              string       `codec:"n"`
	Type              AgentType    `codec:"t"`
	Status            Status       `codec:"st"`
	Generation        uint64       `codec:"gen"` // of the FSM-wide counter; a kill moves it on
	MaxSessionSeconds int64        `codec:"m"`
	DefaultScopes     Scopes       `codec:"s,omitempty"` // the most it may ever be granted
	Applications      []string     `codec:"a,omitempty"` // assignments, by application id, sorted
	Credentials       []Credential `codec:"c,omitempty"`

	Description string            `codec:"d,omitempty"`
	OwnerGroup  string            `codec:"o,omitempty"`
	Groups      []string          `codec:"g,omitempty"` // sorted
	Labels      map[string]string `codec:"l,omitempty"`
	Created     Instant           `codec:"ct"`
	Updated     Instant           `codec:"ut"`
	Revision    uint64            `codec:"r"` // log index of the last change

	Client *OAuthClient `codec:"oc,omitempty"` // nil: it can't ask for consent in a browser
}

// Handle is the agent's handle at its current generation.
func (a *Agent) Handle() Handle { return AgentHandle(a.Name, a.Generation) }

// AssignedTo reports whether the agent may call the application.
func (a *Agent) AssignedTo(application string) bool {
	return slices.Contains(a.Applications, application)
}

// Validate holds every field that a caller may set to its bound. The error lists all that is wrong, with
// pointers into the body of POST /api/v1/agents.
func (a *Agent) Validate() error {
	var v violations
	v.name("/profile/name", a.Name)
	v.text("/profile/description", a.Description, MaxDescriptionLength)
	v.text("/profile/owner_group", a.OwnerGroup, MaxGroupLength)
	switch a.Type {
	case AgentAutonomous, AgentUserDelegated, AgentScheduled:
	default:
		v.add("/profile/agent_type", "is %q; it must be one of %s, %s, %s", a.Type, AgentAutonomous, AgentUserDelegated, AgentScheduled)
	}
	v.scopes("/default_scopes", a.DefaultScopes)
	v.between("/max_session_duration_seconds", a.MaxSessionSeconds, MinSessionSeconds, MaxSessionSeconds)
	v.names("/applications", a.Applications, MaxApplications)
	v.groups("/groups", a.Groups)
	v.labels("/labels", a.Labels)
	v.oauthClient(a.Client)
	return v.err("the agent is not valid")
}

// Principal is a human who lends authority to agents.
type Principal struct {
	ID          string   `codec:"i"` // an email address or an issuer's subject
	DisplayName string   `codec:"d,omitempty"`
	Groups      []string `codec:"g,omitempty"` // sorted
	Status      Status   `codec:"st"`
	Generation  uint64   `codec:"gen"` // of the FSM-wide counter; a kill moves it on
	Created     Instant  `codec:"ct"`
	Updated     Instant  `codec:"ut"`
	Revision    uint64   `codec:"r"`
	Link        *Link    `codec:"lk,omitempty"` // nil before the first sign-in
}

// Handle is the principal's handle at their current generation.
func (p *Principal) Handle() Handle { return PrincipalHandle(p.ID, p.Generation) }

// Validate holds every field that a caller may set to its bound.
func (p *Principal) Validate() error {
	var v violations
	v.principal("/id", p.ID)
	v.text("/display_name", p.DisplayName, MaxDescriptionLength)
	v.groups("/groups", p.Groups)
	if p.Link != nil {
		v.link(p.Link, p.ID)
	}
	return v.err("the principal is not valid")
}

// Verification says how an application checks tokens.
type Verification string

// An online verifier introspects or follows the revocation stream; an offline one only has the JWKS, so
// Deputy can't revoke what it accepts and its tokens are kept short.
const (
	VerifyOnline  Verification = "online"
	VerifyOffline Verification = "offline"
)

// Application is a downstream system that agents call.
type Application struct {
	Name         string       `codec:"n"` // its id
	Description  string       `codec:"d,omitempty"`
	Audience     string       `codec:"a"`           // absolute URI, unique among applications
	Scopes       Scopes       `codec:"s,omitempty"` // the scopes that belong to it
	Tags         []string     `codec:"t,omitempty"` // sorted, such as production-write
	Verification Verification `codec:"v"`
	Credentials  []Credential `codec:"c,omitempty"` // for introspection
	Created      Instant      `codec:"ct"`
	Updated      Instant      `codec:"ut"`
	Revision     uint64       `codec:"r"`
	// HashedHandles has the application follow revocations by hashes only, without the names of agents and people.
	HashedHandles bool `codec:"hh,omitempty"`
	// SigningAlg is the algorithm of the tokens for it, from SigningFrom on. Empty: EdDSA.
	SigningAlg  SigningAlg `codec:"sa,omitempty"`
	SigningFrom Instant    `codec:"sf,omitempty"`
	// Addresses are further URIs that clients may request it by, such as its URL at a gateway. Tokens carry Audience.
	Addresses []string `codec:"ad,omitempty"`
	// Arguments are the arguments of its tools that policies may read.
	Arguments []Argument `codec:"ar,omitempty"`
	// ScopeDescriptions are sorted by scope.
	ScopeDescriptions []ScopeDescription `codec:"sd,omitempty"`
}

// Validate holds every field that a caller may set to its bound.
func (a *Application) Validate() error {
	var v violations
	v.name("/name", a.Name)
	v.text("/description", a.Description, MaxDescriptionLength)
	v.uri("/audience", a.Audience, MaxAudienceLength)
	v.scopes("/scopes", a.Scopes)
	v.names("/tags", a.Tags, MaxGroups)
	switch a.Verification {
	case VerifyOnline, VerifyOffline:
	default:
		v.add("/verification", "is %q; it must be %s or %s", a.Verification, VerifyOnline, VerifyOffline)
	}
	v.signingAlg("/signing_alg", a.SigningAlg)
	v.addresses("/addresses", a.Addresses)
	v.declarations("/arguments", a.Arguments)
	v.scopeDescriptions(a)
	return v.err("the application is not valid")
}

// SigningAlg is an algorithm that access tokens are signed with, as JOSE names it (RFC 8037, RFC 7518 section 3.4).
type SigningAlg string

// EdDSA is the faster one, and the default. ES256 is for platforms whose verifiers lack Ed25519.
const (
	EdDSA SigningAlg = "EdDSA"
	ES256 SigningAlg = "ES256"
)

// SigningAlgs lists them, the default first.
func SigningAlgs() []SigningAlg { return []SigningAlg{EdDSA, ES256} }

// SigningAlgDelay is how long a key is published before tokens of an application that exists already are signed with its
// algorithm. Verifiers keep a key set for up to an hour, and some look again for no unknown key.
const SigningAlgDelay = Instant(3600 * 1000)

func (v *violations) signingAlg(pointer string, alg SigningAlg) {
	if alg != "" && alg != EdDSA && alg != ES256 {
		v.add(pointer, "is %.32q; it must be %s or %s", alg, EdDSA, ES256)
	}
}

// SignedWith returns the algorithm of tokens that are minted for the application at a moment.
func (a *Application) SignedWith(now Instant) SigningAlg {
	if a.SigningAlg == ES256 && now >= a.SigningFrom {
		return ES256
	}
	return EdDSA
}

// Actor is one agent of a chain, at the generation that it acts in.
type Actor struct {
	Agent      string
	Generation uint64
}

// Session is one run of an agent. It is not replicated: it lives in its token and in the audit trail.
type Session struct {
	ID            string    // ses_…
	Principal     string    // empty for an autonomous run
	Chain         []Actor   // oldest first; the last one is the current actor
	AgentType     AgentType // of the current actor
	Scopes        Scopes
	Audience      []string // URIs of applications
	Delegation    string   // dlg_…; empty for an autonomous run
	Credential    string   // crd_… or tok_… that the caller proved itself with
	Confirmation  string   // RFC 7638 thumbprint of the key that the holder of the token must prove to have; empty: any bearer
	TriggerReason string
	Issued        Instant
	Expires       Instant
}

// Actor is the agent that acts now.
func (s *Session) Actor() Actor { return s.Chain[len(s.Chain)-1] }
