package policy

import (
	"slices"

	"github.com/deputy-id/deputy/identity"
)

// sessionRules are the built-in rules for a session. They run in this order, and this file defines them in the same order.
var sessionRules = rules[*Request, *Grant]{
	{"request", checkRequest},
	{"status", checkStatus},
	{"chain", joinChain},
	{"delegation", checkDelegation},
	{"scopes", narrowScopes},
	{"audience", chooseAudience},
	{"signature", chooseSignature},
	{"lifetime", capLifetime},
	{"handles", listHandles},
}

// checkRequest checks that our own code filled in the request. A failure is a bug in Deputy, and fails closed.
func checkRequest(r *Request, _ *Grant) *identity.Error {
	var wrong string
	switch {
	case r.Agent == nil:
		wrong = "no agent"
	case r.Applications == nil:
		wrong = "no applications"
	case r.Now <= 0:
		wrong = "no time"
	case r.Principal == nil && r.Delegation != nil:
		wrong = "a delegation without its principal"
	case r.Parent != nil && len(r.Parent.Chain) == 0:
		wrong = "a parent session without an actor"
	case r.Parent != nil && r.Parent.ID == r.SessionID:
		wrong = "the id of its parent session"
	case r.Parent == nil && len(r.ParentHandles) > 0:
		wrong = "handles of a parent that is not there"
	default:
		if _, err := identity.ParseID(identity.PrefixSession, r.SessionID); err != nil {
			return identity.Errorf(identity.CodeInternal, "BUG: session request with a bad session id: %w", err)
		}
		return nil
	}
	return identity.Errorf(identity.CodeInternal, "BUG: session request with %s", wrong)
}

// checkStatus: only an active agent acts, and only for an active principal. Whatever is not "active" refuses,
// so that a status which a newer node may write is never taken for a yes.
func checkStatus(r *Request, _ *Grant) *identity.Error { return statusOf(r.Agent, r.Principal) }

// MayAct refuses an agent that may not act, whatever it wants to do; nor may any for a principal that is not active. Without
// a principal it is for the agent alone.
func MayAct(a *identity.Agent, p *identity.Principal) error {
	if refusal := statusOf(a, p); refusal != nil {
		return refusal
	}
	return nil
}

func statusOf(a *identity.Agent, p *identity.Principal) *identity.Error {
	switch a.Status {
	case identity.StatusActive:
	case identity.StatusSuspended:
		return identity.Errorf(identity.CodeAgentSuspended, "agent %q is suspended", a.Name).
			WithHint("an operator lifts it with POST /api/v1/agents/%s/lifecycle/activate", a.Name)
	default:
		return identity.Errorf(identity.CodeAgentDeactivated, "agent %q is %s", a.Name, inWords(a.Status)).
			WithHint("an operator brings it back with POST /api/v1/agents/%s/lifecycle/activate", a.Name)
	}
	if p != nil && p.Status != identity.StatusActive {
		return identity.Errorf(identity.CodePrincipalSuspended, "principal %q is %s, so no agent may act for them", p.ID, inWords(p.Status)).
			WithHint("an operator lifts it with PATCH /api/v1/principals/%s", p.ID)
	}
	return nil
}

func inWords(s identity.Status) string {
	if s == "" {
		return "not active"
	}
	return string(s)
}

// joinChain: a chain holds at most identity.MaxChain agents, none of them twice, and a hop stays with the
// principal of its parent, or without one where the parent has none.
//
// How many agents may rest on the delegation is the delegation's rule.
func joinChain(r *Request, g *Grant) *identity.Error {
	g.session.Chain = g.chainSpace[:0]
	if r.Parent != nil {
		if err := checkParent(r); err != nil {
			return err
		}
		g.session.Chain = append(g.session.Chain, r.Parent.Chain...)
	}
	g.session.Chain = append(g.session.Chain, identity.Actor{Agent: r.Agent.Name, Generation: r.Agent.Generation})
	return nil
}

func checkParent(r *Request) *identity.Error {
	for _, actor := range r.Parent.Chain {
		if actor.Agent == r.Agent.Name {
			return identity.Errorf(identity.CodeChainCycle, "agent %q already acts in the parent session", r.Agent.Name).
				WithHint("exchange the token as another agent, or go on with the one that agent %q has", r.Agent.Name)
		}
	}
	if len(r.Parent.Chain) >= identity.MaxChain {
		return identity.Errorf(identity.CodeChainTooLong, "the parent session already has %d agents in its chain, the most there may be", len(r.Parent.Chain)).
			WithHint("start from the session of the first agent, %q", r.Parent.Chain[0].Agent)
	}
	switch principal := r.Parent.Principal; {
	case principal == "" && r.Principal != nil:
		return identity.Errorf(identity.CodeDelegationMissing, "the parent session is autonomous, and a hop can't add the principal %q", r.Principal.ID).
			WithHint("start a session for the principal under a delegation of their own")
	case principal != "" && r.Principal == nil:
		return identity.Errorf(identity.CodeDelegationMissing, "the parent session acts for %q, who is not there any more", principal).
			WithHint("start a new session")
	case principal != "" && r.Principal.ID != principal:
		return identity.Errorf(identity.CodeDelegationMissing, "the parent session acts for %q, and a hop can't change that to %q", principal, r.Principal.ID).
			WithHint("start a session for %q under a delegation of their own", r.Principal.ID)
	}
	return nil
}

// checkDelegation: a session for a principal needs an active delegation from that principal to the first agent of the
// chain. The delegation limits the length of the chain. A hop uses the same delegation as its parent.
func checkDelegation(r *Request, g *Grant) *identity.Error {
	if r.Principal == nil {
		if r.Agent.Type == identity.AgentUserDelegated {
			return identity.Errorf(identity.CodeDelegationMissing, "agent %q is %s: it acts only for a principal", r.Agent.Name, r.Agent.Type).
				WithHint("name the principal (principal_user_id), or exchange a subject_token for them")
		}
		return nil
	}

	d, principal, first := r.Delegation, r.Principal.ID, g.session.Chain[0].Agent
	if d == nil || d.Principal != principal || d.Agent != first || (r.Parent != nil && d.ID != r.Parent.Delegation) {
		return identity.Errorf(identity.CodeDelegationMissing, "no delegation lets agent %q act for %q in this session", first, principal).
			WithHint("%q grants one with POST /api/v1/delegations", principal)
	}
	if d.Status != identity.DelegationActive {
		return identity.Errorf(identity.CodeDelegationWithdrawn, "delegation %s of %q to agent %q was withdrawn", d.ID, principal, first).
			WithHint("only %q or an admin may grant again, with POST /api/v1/delegations", principal)
	}
	if !d.ActiveAt(r.Now) {
		return delegationEnded(d, "ended at %s", d.Expires)
	}
	if len(g.session.Chain) > int(d.MaxHops) {
		return identity.Errorf(identity.CodeChainTooLong, "delegation %s allows %d agents in a chain, and %q would be number %d", d.ID, d.MaxHops, r.Agent.Name, len(g.session.Chain)).
			WithHint("grant a delegation with a higher max_hops, at most %d, with POST /api/v1/delegations", identity.MaxChain)
	}
	g.session.Principal = principal
	g.session.Delegation = d.ID
	return nil
}

func delegationEnded(d *identity.Delegation, how string, args ...any) *identity.Error {
	return identity.Errorf(identity.CodeDelegationExpired, "delegation %s of %q to agent %q "+how, append([]any{d.ID, d.Principal, d.Agent}, args...)...).
		WithHint("%q grants a new one with POST /api/v1/delegations", d.Principal)
}

// narrowScopes: a session gets no scope outside of the agent's defaults, the delegation, and the parent
// session. Scopes that were asked for by name are refused where one lies outside, never left out silently;
// a caller that names none gets all that the three have in common.
func narrowScopes(r *Request, g *Grant) *identity.Error {
	if r.Requested == "" {
		return commonScopes(r, g)
	}
	if scope := r.Requested.FirstOutside(r.Agent.DefaultScopes); scope != "" {
		return identity.Errorf(identity.CodeScopeNotAllowed, "scope %q is not among the default scopes of agent %q", scope, r.Agent.Name).
			WithHint("ask for fewer scopes, or add it to default_scopes with PATCH /api/v1/agents/%s", r.Agent.Name)
	}
	if d := r.Delegation; d != nil {
		if scope := r.Requested.FirstOutside(d.Scopes); scope != "" {
			return identity.Errorf(identity.CodeScopeNotAllowed, "scope %q is not covered by delegation %s of %q", scope, d.ID, d.Principal).
				WithHint("ask for fewer scopes, or have %q grant it with POST /api/v1/delegations", d.Principal)
		}
	}
	if p := r.Parent; p != nil {
		if scope := r.Requested.FirstOutside(p.Scopes); scope != "" {
			return identity.Errorf(identity.CodeScopeNotAllowed, "scope %q is not among those of the parent session %s; a hop may only narrow", scope, p.ID).
				WithHint("ask for fewer scopes, or exchange a parent token that has it")
		}
	}
	g.session.Scopes = r.Requested
	return nil
}

// commonScopes may end empty only for an agent that has no scopes to begin with: any other caller would get
// a token that is good for nothing and find out late.
func commonScopes(r *Request, g *Grant) *identity.Error {
	scopes := r.Agent.DefaultScopes
	if r.Delegation != nil {
		scopes = scopes.Intersect(r.Delegation.Scopes)
	}
	if r.Parent != nil {
		scopes = scopes.Intersect(r.Parent.Scopes)
	}
	if scopes == "" && r.Agent.DefaultScopes != "" {
		return identity.Errorf(identity.CodeScopeNotAllowed, "agent %q has no scope in common with the delegation and parent session that it acts under", r.Agent.Name).
			WithHint("compare GET /api/v1/agents/%s/access with what was delegated", r.Agent.Name)
	}
	g.session.Scopes = scopes
	return nil
}

// chooseAudience: a token is only for known applications that the agent is assigned to. A scope that belongs to an
// application needs that assignment too, whatever the audience is. The default audience is the owners of the granted
// scopes, or else the issuer.
//
// A hop may only narrow its parent's audience. Its default is the owners that the parent also has, or else the parent's
// whole audience.
func chooseAudience(r *Request, g *Grant) *identity.Error {
	g.session.Audience, g.applications = g.audienceSpace[:0], g.appSpace[:0]
	if len(r.Audience) > identity.MaxApplications {
		return identity.Errorf(identity.CodeInvalid, "%d audiences were asked for; at most %d are allowed", len(r.Audience), identity.MaxApplications).
			WithHint("ask for one token per group of applications")
	}
	for _, wanted := range r.Audience {
		app, err := findApplication(r.Applications, wanted)
		if err != nil {
			return err
		}
		if r.Parent != nil && !slices.Contains(r.Parent.Audience, app.Audience) {
			return identity.Errorf(identity.CodeUnknownAudience, "application %q is not in the audience of the parent session %s; a hop may only narrow", app.Name, r.Parent.ID).
				WithHint("leave that audience out, or exchange a parent token that has it")
		}
		if !r.Agent.AssignedTo(app.Name) {
			return notAssigned(r, app).
				WithHint("assign it with PATCH /api/v1/agents/%s (applications), or leave that audience out", r.Agent.Name)
		}
		g.addAudience(app)
	}
	for scope := range g.session.Scopes.All() {
		app, ok := r.Applications.ApplicationOwning(scope)
		if !ok {
			continue
		}
		if !r.Agent.AssignedTo(app.Name) {
			return notAssigned(r, app).
				WithHint("scope %q belongs to that application: ask for scopes without it, or assign the agent with PATCH /api/v1/agents/%s (applications)", scope, r.Agent.Name)
		}
		if len(r.Audience) == 0 && (r.Parent == nil || slices.Contains(r.Parent.Audience, app.Audience)) {
			g.addAudience(app)
		}
	}
	if len(g.session.Audience) > 0 {
		return nil
	}
	if r.Parent != nil {
		return inheritAudience(r, g)
	}
	if r.Issuer == "" {
		return identity.Errorf(identity.CodeInternal, "BUG: session request without an issuer")
	}
	g.session.Audience = append(g.session.Audience, r.Issuer)
	return nil
}

// inheritAudience copies the parent's audience. An entry that is no application is the current or an earlier issuer,
// and needs no assignment.
func inheritAudience(r *Request, g *Grant) *identity.Error {
	for _, uri := range r.Parent.Audience {
		app, ok := r.Applications.ApplicationByAudience(uri)
		if !ok {
			g.session.Audience = append(g.session.Audience, uri)
			continue
		}
		if !r.Agent.AssignedTo(app.Name) {
			return notAssigned(r, app).
				WithHint("name an audience of the parent session that it is assigned to, or assign it with PATCH /api/v1/agents/%s (applications)", r.Agent.Name)
		}
		g.addAudience(app)
	}
	if len(g.session.Audience) == 0 {
		return identity.Errorf(identity.CodeInternal, "BUG: parent session without an audience")
	}
	return nil
}

func findApplication(all Applications, nameOrAudience string) (*identity.Application, *identity.Error) {
	if app, ok := all.Application(nameOrAudience); ok {
		return app, nil
	}
	if app, ok := all.ApplicationByAudience(nameOrAudience); ok {
		return app, nil
	}
	return nil, identity.Errorf(identity.CodeUnknownAudience, "%.*q is neither the name nor the audience of an application", identity.MaxAudienceLength, nameOrAudience).
		WithHint("list them with GET /api/v1/applications")
}

func notAssigned(r *Request, app *identity.Application) *identity.Error {
	return identity.Errorf(identity.CodeApplicationNotAssigned, "agent %q is not assigned to application %q", r.Agent.Name, app.Name)
}

func (g *Grant) addAudience(app *identity.Application) {
	if !slices.Contains(g.session.Audience, app.Audience) {
		g.session.Audience = append(g.session.Audience, app.Audience)
		g.applications = append(g.applications, app)
		g.offline = g.offline || app.Verification != identity.VerifyOnline
	}
}

// chooseSignature: a token has one signature, so all that it is for must verify the same algorithm. What is no application
// is the issuer itself, which verifies each.
func chooseSignature(r *Request, g *Grant) *identity.Error {
	g.alg = identity.EdDSA
	for i, app := range g.applications {
		alg := app.SignedWith(r.Now)
		if i == 0 {
			g.alg = alg
		}
		if alg != g.alg {
			first := g.applications[0]
			return identity.Errorf(identity.CodeInvalid, "one token can't be for %s and %s: the one verifies %s, the other %s", first.Name, app.Name, g.alg, alg).
				WithHint("request one token for each: name %s or %s as the audience (or resource), or only scopes that belong to it", first.Name, app.Name)
		}
	}
	return nil
}

// shortestMillis is the least that a session may have left: a token counts in whole seconds.
const shortestMillis = 1000

// capLifetime: a session ends at the earliest of the requested duration, the agent's maximum, the delegation's end and
// the parent's end. An application that verifies offline receives no revocations, so the offline limit applies too.
func capLifetime(r *Request, g *Grant) *identity.Error {
	seconds, err := cappedSeconds(r, g)
	if err != nil {
		return err
	}
	expires := r.Now + identity.Instant(seconds*1000)
	if d := r.Delegation; d != nil {
		if d.Expires-r.Now < shortestMillis {
			return delegationEnded(d, "has less than a second left")
		}
		expires = min(expires, d.Expires)
	}
	if p := r.Parent; p != nil {
		if p.Expires-r.Now < shortestMillis {
			return identity.Errorf(identity.CodeDelegationExpired, "the parent session %s ends at %s, and a hop can't outlive it", p.ID, p.Expires).
				WithHint("start a new session and exchange its token")
		}
		expires = min(expires, p.Expires)
	}
	s := &g.session
	s.ID = r.SessionID
	s.AgentType = r.Agent.Type
	s.Credential = r.Credential
	s.TriggerReason = r.TriggerReason
	s.Confirmation = r.Confirmation
	s.Issued = r.Now
	s.Expires = expires
	return nil
}

// cappedSeconds is the lifetime before delegation and parent are looked at.
func cappedSeconds(r *Request, g *Grant) (int64, *identity.Error) {
	// The set of revocations forgets entries after MaxSessionSeconds: nothing may be longer, whatever is stored.
	seconds := min(r.Agent.MaxSessionSeconds, identity.MaxSessionSeconds)
	if seconds <= 0 {
		return 0, identity.Errorf(identity.CodeInternal, "BUG: agent %q has a maximum session of %d seconds", r.Agent.Name, r.Agent.MaxSessionSeconds)
	}
	if r.MaxSeconds < 0 {
		return 0, identity.Errorf(identity.CodeInvalid, "a session can't last %d seconds", r.MaxSeconds).
			WithHint("leave max_duration_seconds out for the agent's maximum of %d", seconds)
	}
	if r.MaxSeconds > 0 {
		seconds = min(seconds, r.MaxSeconds)
	}
	if g.offline {
		offline := r.OfflineTTLSeconds
		if offline <= 0 {
			offline = identity.DefaultOfflineTTLSeconds
		}
		seconds = min(seconds, offline)
	}
	return seconds, nil
}

// maxParentHandles bounds what a parent may bring along.
const maxParentHandles = (identity.MaxChain - 1) * handlesPerHop

// listHandles: a session rests on itself, the delegation, the agent, the principal, the credential or API
// token that asked for it, the API token that made the delegation, and on all that its parent rests on. Revoking any of them ends it.
//
// The parent's handles should include that of its signing key: a token forged with a stolen key could else be
// exchanged for one that outlives the revocation of the key.
func listHandles(r *Request, g *Grant) *identity.Error {
	s := &g.session
	g.handles = append(g.handleSpace[:0], identity.SessionHandle(s.ID))
	if s.Delegation != "" {
		g.addHandle(identity.DelegationHandle(s.Delegation))
	}
	var lender string
	if r.Delegation != nil {
		lender = r.Delegation.By
	}
	agent, lent := identity.AgentAndLenderHandles(r.Agent.Name, r.Agent.Generation, lender)
	g.addHandle(agent)
	if r.Principal != nil {
		g.addHandle(r.Principal.Handle())
	}
	if s.Credential != "" {
		g.addHandle(identity.CredentialHandle(s.Credential))
	}
	if r.ClientCredential != "" {
		g.addHandle(identity.CredentialHandle(r.ClientCredential))
	}
	if lent != "" {
		g.addHandle(lent)
	}
	if r.Parent == nil {
		return nil
	}
	// A hop that lost its ancestry would survive the revocation of its parent.
	if !slices.Contains(r.ParentHandles, identity.SessionHandle(r.Parent.ID)) {
		return identity.Errorf(identity.CodeInternal, "BUG: session request without the handle of its parent session")
	}
	if len(r.ParentHandles) > maxParentHandles {
		return identity.Errorf(identity.CodeInternal, "BUG: parent session with %d handles; at most %d can be", len(r.ParentHandles), maxParentHandles)
	}
	for _, h := range r.ParentHandles {
		g.addHandle(h)
	}
	return nil
}

func (g *Grant) addHandle(h identity.Handle) {
	if !slices.Contains(g.handles, h) {
		g.handles = append(g.handles, h)
	}
}
