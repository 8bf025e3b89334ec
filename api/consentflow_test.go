package api

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/revocation"
)

const (
	editorVerifier = "a-code-verifier-with-at-least-43-characters-in-it"
	editorCallback = "http://localhost:4000/callback"
)

// consentFlow is a signed-in user and a public client, both at a follower.
type consentFlow struct {
	*node
	application, clientID, provider string
	browser                         option
}

func newConsentFlow(t *testing.T, tune ...func(*Options)) *consentFlow {
	t.Parallel()
	f := &consentFlow{node: newGroup(t, 2, tune...).nodes[1], clientID: "editor"}
	f.application = f.applicationWithSecret(gmail)
	f.putClient("editor", wire.OAuthClientRequest{RedirectURIs: []string{"http://localhost/callback"}})
	f.provider = f.group.setUp(t, fsm.TrustIssuer{Issuer: identity.TrustedIssuer{
		ID: identity.NewID(identity.PrefixIssuer, 1, [10]byte{}), Issuer: "https://login.example.com", SignIn: &identity.SignInSettings{ClientID: "deputy"},
	}}).Value.(*identity.TrustedIssuer).ID
	f.signInAs("user@example.com")
	return f
}

func (f *consentFlow) putClient(name string, r wire.OAuthClientRequest) {
	r.Scopes = "gmail.draft gmail.read"
	f.clientID = ok[wire.OAuthClient](f.send("PUT", "/api/v1/clients/"+name, r), 200).ClientID
}

func (f *consentFlow) signInAs(address string) {
	secret := PrefixSignIn + rand.Text()
	hash := identity.HashSecret(secret)
	f.group.setUp(f.t, fsm.LinkAccount{Account: identity.Account{Issuer: "https://login.example.com", Subject: "1", Address: address}})
	f.group.setUp(f.t, fsm.StartSignIn{ID: identity.NewID(identity.PrefixAPIToken, 1, [10]byte(hash[:])), Hash: hash[:], Provider: f.provider, Subject: "1"})
	f.browser = with("Authorization", "Bearer "+secret)
}

// values returns the client's id and pairs of names and values. A later pair replaces an earlier one.
func (f *consentFlow) values(changes []string, pairs ...string) url.Values {
	v := url.Values{"client_id": {f.clientID}}
	for pairs = append(pairs, changes...); len(pairs) > 0; pairs = pairs[2:] {
		v.Set(pairs[0], pairs[1])
	}
	return v
}

func (f *consentFlow) decision(changes ...string) wire.ConsentDecision {
	sum := sha256.Sum256([]byte(editorVerifier))
	query := f.values(changes, "response_type", "code", "redirect_uri", editorCallback, "state", "a b&c", "code_challenge_method", "S256", "code_challenge", b64(sum[:]))
	return wire.ConsentDecision{Query: query.Encode(), FormID: rand.Text(), Allow: true}
}

func (f *consentFlow) check(changes ...string) answer {
	return f.send("GET", "/api/v1/authorization-requests?"+f.decision(changes...).Query, nil, anonymous)
}

func (f *consentFlow) decide(d wire.ConsentDecision) answer {
	return f.send("POST", ConsentsPath, d, f.browser)
}

func (f *consentFlow) parameter(redirect, name string) string {
	query, err := url.ParseQuery(strings.TrimPrefix(redirect, editorCallback+"?"))
	require.NoError(f.t, err)
	require.Equal(f.t, []string{"a b&c", testIssuer}, []string{query.Get("state"), query.Get("iss")})
	return query.Get(name)
}

func (f *consentFlow) code(d wire.ConsentDecision) string {
	return f.parameter(ok[wire.ConsentResult](f.decide(d), 200).Redirect, "code")
}

func (f *consentFlow) redeem(code string, changes ...string) answer {
	return f.send("POST", TokenPath, f.values(changes, "grant_type", GrantCode, "code", code, "code_verifier", editorVerifier, "redirect_uri", editorCallback))
}

func (f *consentFlow) connect(changes ...string) wire.Token {
	return ok[wire.Token](f.redeem(f.code(f.decision(changes...))), 200)
}

func (f *consentFlow) refresh(t wire.Token, changes ...string) answer {
	return f.send("POST", TokenPath, f.values(changes, "grant_type", GrantRefresh, "refresh_token", t.RefreshToken))
}

func (f *consentFlow) next(t wire.Token) wire.Token { return ok[wire.Token](f.refresh(t), 200) }

func (f *consentFlow) works(t wire.Token) bool {
	return f.introspect("gmail", f.application, t.AccessToken).Active
}

func (f *consentFlow) requireEnded(t wire.Token) {
	f.refresh(t).refusedOAuth(400, "invalid_grant")
	require.False(f.t, f.works(t))
}

func (f *consentFlow) delegation() string {
	list := ok[[]wire.Delegation](f.send("GET", "/api/v1/delegations?active=true", nil), 200)
	require.Len(f.t, list, 1)
	return list[0].ID
}

func TestConsentRequestIsCheckedBeforeAnyRedirect(t *testing.T) {
	f := newConsentFlow(t)
	ok[wire.Application](f.send("PATCH", "/api/v1/applications/gmail", `{"scope_descriptions":{"gmail.read":"Read your mail"}}`), 200)
	for _, scope := range []string{"", "offline_access", "gmail.read gmail.draft gmail.send openid"} {
		prompt := ok[wire.AuthorizationRequest](f.check("scope", scope, "resource", "https://GMAIL.example.com/"), 200).Prompt
		require.Equal(t, []wire.ConsentScope{{Name: "gmail.draft"}, {Name: "gmail.read", Description: "Read your mail"}}, prompt.Scopes)
		require.True(t, prompt.Loopback)
	}
	f.check("client_id", "other").refused(identity.CodeInvalid)
	f.check("redirect_uri", "https://example.com/callback").refused(identity.CodeInvalid)
	for _, c := range [][]string{
		{"response_type", "token", "unsupported_response_type"},
		{"code_challenge_method", "plain", "invalid_request"},
		{"code_challenge", "", "invalid_request"},
		{"scope", "gmail.send", "invalid_scope"},
		{"resource", "https://other.example.com", "invalid_target"},
		{"prompt", "none", "consent_required"},
	} {
		require.Equal(t, c[2], f.parameter(ok[wire.AuthorizationRequest](f.check(c[:2]...), 200).Redirect, "error"))
	}
	d, before := f.decision(), f.fsm.Applied()
	d.Duration = wire.DefaultMaxConsentSeconds + 1
	f.decide(d).refused(identity.CodeInvalid)
	d.Allow = false
	require.Equal(t, "access_denied", f.parameter(ok[wire.ConsentResult](f.decide(d), 200).Redirect, "error"))
	require.Equal(t, before, f.fsm.Applied())
	require.Contains(t, ok[wire.Metadata](f.send("GET", "/.well-known/openid-configuration", nil), 200).GrantTypesSupported, GrantCode)
}

func TestConsentCodeSurvivesRepeatsAndWrongProofs(t *testing.T) {
	f := newConsentFlow(t)
	d := f.decision()
	code, late := f.code(d), f.code(f.decision())
	require.Equal(t, code, f.code(d), "a double click")
	record := f.records(audit.Query{Delegation: f.delegation()})[0]
	require.Equal(t, []string{"decideConsent", "editor", "user@example.com", "gmail.draft gmail.read"}, []string{record.Action, record.Agent, record.Principal, record.Scope})

	f.redeem(code, "code_verifier", editorVerifier+"x").refusedOAuth(400, "invalid_grant")
	f.redeem(code, "redirect_uri", "http://localhost:4001/callback").refusedOAuth(400, "invalid_grant")
	f.refresh(wire.Token{RefreshToken: code}).refusedOAuth(400, "invalid_grant")
	first := ok[wire.Token](f.redeem(code), 200)
	f.group.advance(59 * time.Second)
	require.Equal(t, first.RefreshToken, ok[wire.Token](f.redeem(code), 200).RefreshToken)
	f.group.advance(2 * time.Second)
	f.redeem(code).refusedOAuth(400, "invalid_grant")
	f.redeem(late).refusedOAuth(400, "invalid_grant")
	f.decide(d).refused(identity.CodeConflict)

	second := f.next(first)
	f.redeem(code, "code_verifier", editorVerifier+"x").refusedOAuth(400, "invalid_grant")
	require.True(t, f.works(second))
	f.redeem(code).refusedOAuth(400, "invalid_grant")
	f.requireEnded(second)
}

func TestConsentChainEndsOnlyByAReplay(t *testing.T) {
	f := newConsentFlow(t)
	first, otherLaptop := f.connect(), f.connect()
	second := f.next(first)
	f.group.advance(10 * time.Minute)
	require.Equal(t, second.RefreshToken, f.next(first).RefreshToken, "a lost response before an outage")
	third := f.next(second)
	f.group.advance(29 * time.Second)
	require.Equal(t, second.RefreshToken, f.next(first).RefreshToken, "a slow terminal")
	f.group.advance(2 * time.Second)

	f.refresh(wire.Token{RefreshToken: first.RefreshToken[:90] + "AAAAAAAAAA"}).refusedOAuth(400, "invalid_grant")
	f.putClient("other", wire.OAuthClientRequest{RedirectURIs: []string{editorCallback}})
	f.refresh(first).refusedOAuth(400, "invalid_grant")
	require.True(t, f.works(third))

	f.clientID = "editor"
	f.requireEnded(first)
	f.requireEnded(third)
	require.Equal(t, "refreshTokenReplay", f.group.nodes[0].record(audit.Query{Kinds: []audit.Kind{audit.KindRevoke}}).Action)
	require.True(t, f.works(f.next(otherLaptop)))
}

func TestConsentTokensAreRefusedOnlyByTheLeader(t *testing.T) {
	f := newConsentFlow(t)
	follower := f.node
	f.group.holdBack(1)
	f.node = f.group.nodes[0]
	code := f.code(f.decision())
	f.node = f.group.newcomer(t)
	f.redeem(code).refusedOAuth(503, "temporarily_unavailable")
	f.node = follower
	f.redeem(code).refusedOAuth(503, "temporarily_unavailable")

	f.group.lead(1) // it believes that it leads, but can't commit
	f.group.onPropose = func(bool) error { return ErrNoLeader() }
	f.redeem(code).refusedOAuth(503, "temporarily_unavailable")
	f.group.onPropose = nil
	f.group.release(1)
	require.True(t, f.works(ok[wire.Token](f.redeem(code), 200)))

	f.revoked.Add(revocation.Entry{Handle: identity.Handle(f.delegation()), Expires: f.api.Now().Add(time.Hour)}) // not in the log
	f.redeem(code).refusedOAuth(503, "temporarily_unavailable")
}

func TestConsentRefusalsShareATick(t *testing.T) {
	var b barrier
	var waits []func() error
	ticks := 0
	commit := func() error { ticks++; return nil }
	for range 100 {
		waits = append(waits, b.join(commit))
	}
	for _, wait := range waits {
		require.NoError(t, wait())
	}
	require.NoError(t, b.join(commit)())
	require.Equal(t, 2, ticks, "only the late request needs another tick")
}

func TestConsentReplacesTheEarlierOne(t *testing.T) {
	f := newConsentFlow(t)
	narrow, wide := f.connect("scope", "gmail.read"), f.connect()
	first := f.delegation()
	require.True(t, f.works(narrow))
	require.Equal(t, "gmail.read", f.next(narrow).Scope, "a chain gains nothing")
	f.refresh(narrow, "scope", "gmail.draft").refusedOAuth(400, "invalid_scope")
	f.refresh(narrow, "resource", "https://other.example.com").refusedOAuth(400, "invalid_target")

	d := f.decision("scope", "gmail.draft")
	d.Duration = 600
	f.code(d)
	require.NotEqual(t, first, f.delegation())
	f.requireEnded(narrow)
	require.False(t, f.works(wide))
	wide = f.next(wide)
	require.Equal(t, "gmail.draft", wide.Scope)

	f.signInAs("renamed@example.com")
	f.connect()
	f.delegation()
	wide = f.next(wide)
	require.Equal(t, "renamed@example.com", f.introspect("gmail", f.application, wide.AccessToken).Subject)
	require.EqualValues(t, 600, wide.ExpiresIn)
}

func TestConsentDoesNotOutliveAStop(t *testing.T) {
	f := newConsentFlow(t)
	var ended []wire.Token
	for _, stop := range []func(wire.ConsentDecision){
		func(wire.ConsentDecision) { f.group.setUp(t, fsm.KillAgent{Name: "editor", KeepActive: true}) },
		func(wire.ConsentDecision) {
			f.group.setUp(t, fsm.KillPrincipal{ID: "USER@example.com", KeepActive: true, KeepConsent: true})
			f.signInAs("user@example.com")
		},
		func(d wire.ConsentDecision) {
			ok[wire.Kill](f.send("POST", "/api/v1/me/agents/editor/revoke", nil, f.browser), 200)
			f.decide(d).refused(identity.CodeConflict)
		},
		func(wire.ConsentDecision) {
			ok[wire.Deleted](f.send("DELETE", "/api/v1/clients/editor", nil), 200)
			f.putClient("editor", wire.OAuthClientRequest{RedirectURIs: []string{editorCallback}})
		},
	} {
		d := f.decision()
		code := f.code(d)
		ended = append(ended, f.connect())
		stop(d)
		f.redeem(code).refusedOAuth(400, "invalid_grant")
		f.connect("scope", "gmail.read") // it moves the live chains
		for _, token := range ended {
			f.requireEnded(token)
		}
	}
	token := f.connect()
	require.Equal(t, 200, f.send("POST", "/oauth2/revoke", f.values(nil, "token", token.AccessToken)).Status)
	require.False(t, f.works(token))
	token = f.next(token)
	require.Equal(t, 200, f.send("POST", "/oauth2/revoke", f.values(nil, "token", token.RefreshToken)).Status)
	f.requireEnded(token)

	ok[wire.Kill](f.send("POST", "/api/v1/agents/editor/revoke", `{"principal":"user@example.com"}`), 200)
	f.decide(f.decision()).refused(identity.CodeConsentWithdrawn)
}

func TestConsentAndEachMintFollowPolicies(t *testing.T) {
	f := newConsentFlow(t)
	token := f.connect()
	f.group.setUp(t, fsm.PutPolicy{Policy: identity.Policy{ID: "none", Mode: identity.PolicyEnforce, Text: "forbid (principal, action, resource);"}})
	f.decide(f.decision()).refused(identity.CodePolicyDenied)
	f.refresh(token).refusedOAuth(400, "access_denied")
	f.group.setUp(t, fsm.DeletePolicy{ID: "none"})

	f.group.production(t)
	const ask = `@approval("required") forbid (principal, action == Action::"CreateSession", resource) unless { context.approval };`
	f.group.setUp(t, fsm.PutPolicy{Policy: identity.Policy{ID: "ask", Mode: identity.PolicyEnforce, Text: ask}})
	for _, f.node = range f.group.nodes {
		refusal := ok[wire.OAuthError](f.refresh(token), 400)
		require.NotEmpty(t, refusal.ApprovalID, refusal.Description)
		f.approve(refusal.ApprovalID, "approve")
		token = f.next(token)
	}
	f.send("POST", ApprovalsPath, "{}", with("Authorization", schemeHolder+" "+token.RefreshToken)).refused(identity.CodeUnauthenticated)
}

func TestConsentBindsToTheClientsKeyOrCredential(t *testing.T) {
	f := newConsentFlow(t)
	key, other := newSigner(t, ""), newSigner(t, "")
	f.redeem(f.code(f.decision("dpop_jkt", key.thumbprint()))).refusedOAuth(400, "invalid_grant")
	form := f.values(nil, "grant_type", GrantCode, "code", f.code(f.decision()), "code_verifier", editorVerifier)
	nonce := key.nonce(f.node, form, anonymous)
	bound := ok[wire.Token](f.send("POST", TokenPath, form, proven(key.proof(f.group, nonce, nil))), 200)
	form = f.values(nil, "grant_type", GrantRefresh, "refresh_token", bound.RefreshToken)
	f.send("POST", TokenPath, form, with(headerProvenKey, key.thumbprint())).refusedOAuth(400, "invalid_grant")
	f.send("POST", TokenPath, form, proven(other.proof(f.group, nonce, nil))).refusedOAuth(400, "invalid_grant")
	require.Equal(t, "DPoP", ok[wire.Token](f.send("POST", TokenPath, form, proven(key.proof(f.group, nonce, nil))), 200).TokenType)

	f.putClient("portal", wire.OAuthClientRequest{RedirectURIs: []string{editorCallback}, Confidential: true})
	secret := ok[wire.NewCredential](f.send("POST", "/api/v1/agents/portal/credentials", nil), 201)
	code := f.code(f.decision())
	f.redeem(code).refusedOAuth(400, "invalid_client")
	token := ok[wire.Token](f.redeem(code, "client_secret", secret.Secret), 200)
	require.True(t, f.works(token))
	ok[wire.Deleted](f.send("DELETE", "/api/v1/agents/portal/credentials/"+secret.ID, nil), 200)
	require.False(t, f.works(token))
	signer := newSigner(t, "a")
	signer.register(f.node, "/api/v1/agents/portal")
	require.True(t, f.works(ok[wire.Token](f.refresh(token, formAssertionType, assertionType, formAssertion, signer.assertion(f.group, "portal", nil)), 200)))
	f.send("PUT", "/api/v1/clients/portal", wire.OAuthClientRequest{RedirectURIs: []string{editorCallback}}).refused(identity.CodeConflict)
}

// clientSite serves one document, or fails if it is empty.
type clientSite struct{ document string }

func (s *clientSite) GetJSON(context.Context, string) (*outbound.Response, error) {
	if s.document == "" {
		return nil, errors.New("the site is down")
	}
	return &outbound.Response{Body: []byte(s.document)}, nil
}

func TestConsentUsesTheLastGoodClientDocument(t *testing.T) {
	const id = "https://example.com/client.json"
	const document = `{"client_id":"` + id + `","client_name":"First","redirect_uris":["http://localhost/callback"]}`
	site := new(clientSite)
	f := newConsentFlow(t, func(o *Options) { o.ClientDocuments = site })
	request := wire.OAuthClientRequest{URL: id, Scopes: "gmail.read"}
	for _, site.document = range []string{"", "[]", strings.Replace(document, "client.json", "other.json", 1), `{"client_secret":"",` + document[1:]} {
		f.send("PUT", "/api/v1/clients/tool", request).refused(identity.CodeInvalid)
	}
	site.document = document
	f.putClient("tool", request)
	f.send("PUT", "/api/v1/clients/twin", request).refused(identity.CodeAlreadyExists)
	nameLater := func() string {
		f.group.advance(6 * time.Minute)
		prompt := ok[wire.AuthorizationRequest](f.check(), 200).Prompt
		require.Equal(t, "example.com", prompt.ClientHost)
		require.True(t, f.works(f.next(f.connect())))
		return prompt.ClientName
	}
	second := strings.Replace(document, "First", "Second", 1)
	for _, site.document = range []string{second, "", "{}", second} {
		require.Equal(t, "Second", nameLater())
	}
	require.Equal(t, "Second", ok[[]wire.OAuthClient](f.send("GET", "/api/v1/clients?after=editor", nil), 200)[0].DisplayName)
	request.Document = document
	f.putClient("tool", request)
	require.Equal(t, "First", nameLater(), "a pasted document is never fetched")
}

func TestConsentWaitsForTheUpgrade(t *testing.T) {
	f := &consentFlow{node: newUpgradedGroup(t, 1).nodes[0]}
	f.send("PUT", "/api/v1/clients/editor", "{}").refused(identity.CodeUpgradeUnderWay)
	f.check().refused(identity.CodeUpgradeUnderWay)
	require.NotContains(t, ok[wire.Metadata](f.send("GET", "/.well-known/openid-configuration", nil), 200).GrantTypesSupported, GrantCode)
}

func TestConsentLiftsOnlyTheUsersOwnWithdrawal(t *testing.T) {
	f := newConsentFlow(t)
	f.connect()
	ok[wire.Deleted](f.send("DELETE", myDelegationsPath+"/"+f.delegation(), nil, f.browser), 200)
	f.connect()

	ok[wire.Deleted](f.send("DELETE", "/api/v1/delegations/"+f.delegation(), nil), 200)
	f.decide(f.decision()).refused(identity.CodeConsentWithdrawn)
	f.signInAs("renamed@example.com")
	ok[wire.Kill](f.send("POST", "/api/v1/me/agents/editor/revoke", nil, f.browser), 200)
	f.decide(f.decision()).refused(identity.CodeConsentWithdrawn)
	f.send("POST", myDelegationsPath, wire.ConsentRequest{AgentID: "editor", Scopes: "gmail.read", Duration: 600}, f.browser).refused(identity.CodeConsentWithdrawn)
	require.True(t, ok[[]wire.MyAgent](f.send("GET", "/api/v1/me/agents", nil, f.browser), 200)[0].Blocked)

	ok[wire.Change](f.send("POST", "/api/v1/agents/editor/principals/renamed@example.com/activate", nil), 200)
	require.True(t, f.works(f.connect()))
}
