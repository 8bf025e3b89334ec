package api

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

const checkPath = "/oauth2/check"

// guarded is a proxy in front of gmail, and a token that it lets through.
type guarded struct {
	*lent
	token wire.Token
}

func newGuarded(t *testing.T) *guarded {
	t.Helper()
	l := newLent(t)
	return &guarded{lent: l, token: l.exchange(l.inbox, l.delegation.ID, typeDelegation, nil)}
}

// ask sends what the proxy sends for an agent's request.
func (p *guarded) ask(query string, options ...option) answer {
	p.n.t.Helper()
	options = append([]option{with(wire.HeaderCredential, "gmail:"+p.application)}, options...)
	return p.n.send("GET", checkPath+query, nil, options...)
}

func bearing(token string) option { return with("Authorization", "Bearer "+token) }

func TestProxyHearsWhoseRequestItIs(t *testing.T) {
	p := newGuarded(t)
	a := p.ask("?scope=gmail.read+gmail.draft", bearing(p.token.AccessToken))
	require.Equal(t, 200, a.Status, "%s", a.Body)
	require.Empty(t, a.Body)
	for name, want := range map[string]string{
		wire.HeaderApplication: "gmail", wire.HeaderAgent: "inbox-assistant", wire.HeaderUser: "user@company.com",
		wire.HeaderSession: p.token.SessionID, wire.HeaderScope: "gmail.draft gmail.read", "Cache-Control": "no-store",
	} {
		require.Equal(t, []string{want}, a.Header.Values(name), name)
	}
}

// A proxy that copies the headers has to replace whatever the agent has sent, also where nobody is behind it.
func TestAutonomousRequestHasAnEmptyUser(t *testing.T) {
	g, secret, session := newDocuments(t)
	a := g.nodes[0].send("GET", checkPath, nil, with(wire.HeaderCredential, "records:"+secret), bearing(session))
	require.Equal(t, 200, a.Status)
	require.Equal(t, []string{""}, a.Header.Values(wire.HeaderUser))
	require.Equal(t, []string{"alice"}, a.Header.Values(wire.HeaderAgent))
}

func TestProxyHandsRefusalsToTheAgent(t *testing.T) {
	p := newGuarded(t)
	zendeskSecret := p.n.applicationWithSecret(zendesk)
	metadata := "&resource_metadata=https://gmail.example.com/.well-known/oauth-protected-resource"
	const end = `scope="gmail.read gmail.send", resource_metadata="https://gmail.example.com/.well-known/oauth-protected-resource"`
	for name, tc := range map[string]struct {
		options          []option
		status           int
		challenge, error string
	}{
		"no token":          {nil, 401, `Bearer ` + end, "invalid_token"},
		"another scheme":    {[]option{basic("inbox-assistant", "x")}, 401, `Bearer ` + end, "invalid_token"},
		"two tokens":        {[]option{bearing(p.token.AccessToken), also("Authorization", "Bearer x")}, 401, `Bearer ` + end, "invalid_token"},
		"no such token":     {[]option{bearing(corrupt(p.token.AccessToken))}, 401, `Bearer error="invalid_token", error_description="the access token has ended, was revoked, or is none of this server", ` + end, "invalid_token"},
		"a scope is absent": {[]option{bearing(p.token.AccessToken)}, 403, `Bearer error="insufficient_scope", error_description="the access token lacks the scope gmail.send", ` + end, "insufficient_scope"},
		"another audience": {
			[]option{bearing(p.token.AccessToken), with(wire.HeaderCredential, "zendesk:"+zendeskSecret)},
			401, `Bearer error="invalid_token", error_description="the access token is meant for another application", ` + end, "invalid_token",
		},
	} {
		a := p.ask("?scope=gmail.read+gmail.send"+metadata, tc.options...)
		a.refusedOAuth(tc.status, tc.error)
		require.Equal(t, []string{tc.challenge}, a.Header.Values("WWW-Authenticate"), name)
		require.Empty(t, a.Header.Values(wire.HeaderAgent), name)
	}
	ok[wire.Kill](p.n.send("POST", "/api/v1/agents/inbox-assistant/revoke", nil), 200)
	p.ask("", bearing(p.token.AccessToken)).refusedOAuth(401, "invalid_token")
}

// What the proxy's configuration has wrong is neither 401 nor 403, and lets nothing through.
func TestWrongConfigurationOfAProxyIsNoDecision(t *testing.T) {
	p := newGuarded(t)
	good := bearing(p.token.AccessToken)
	for _, credential := range []string{"", "gmail", "gmail:", ":" + p.application, "gmail:dps_guess", "inbox-assistant:" + p.application, "zendesk:" + p.application} {
		require.Contains(t, p.ask("", good, with(wire.HeaderCredential, credential)).refusedOAuth(400, "invalid_client"), wire.HeaderCredential)
	}
	p.ask("", good, also(wire.HeaderCredential, "gmail:"+p.application)).refusedOAuth(400, "invalid_client")
	for query, about := range map[string]string{
		"?scopes=gmail.read":                  "scopes",
		"?scope=":                             "scope",
		"?scope=+":                            "scope",
		"?scope=gmail.read++gmail.draft":      "scope",
		"?scope=gmail.read&scope=gmail.draft": "scope",
		"?scope=%22":                          "scope",
		"?resource_metadata":                  "resource_metadata",
		"?tool=" + strings.Repeat("x", 300):   "tool",
	} {
		require.Contains(t, p.ask(query, good).refusedOAuth(400, "invalid_request"), about, query)
	}
	require.Equal(t, 404, p.ask("/inbox", good).Status, "a path that is appended in the wrong place lets nothing through")
}

// Envoy appends the agent's path and query to what is configured, and keeps the method.
func TestNothingInTheAgentsURLCounts(t *testing.T) {
	p := newGuarded(t)
	for _, uri := range []string{"", "/inbox", "/inbox?scope=gmail.read", "/inbox?a=1&scopes=x&tool=&uri=/x&uri=", "/%zz"} {
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND"} {
			for scope, status := range map[string]int{"gmail.read": 200, "gmail.send": 403} {
				request, err := http.NewRequest(method, "http://deputy.test", nil)
				require.NoError(t, err)
				request.URL.Opaque = checkPath + "?scope=" + scope + "&uri=" + uri
				request.Header.Set(wire.HeaderCredential, "gmail:"+p.application)
				bearing(p.token.AccessToken)(request)
				response, err := p.n.client.Do(request)
				require.NoError(t, err)
				require.NoError(t, response.Body.Close())
				require.Equal(t, status, response.StatusCode, "%s %s", method, uri)
			}
		}
	}
}

func TestNodeThatCannotVouchChecksNoRequest(t *testing.T) {
	p := newGuarded(t)
	p.n.stale = true
	for name, options := range map[string][]option{
		"good token":         {bearing(p.token.AccessToken)},
		"bad token":          {bearing(corrupt(p.token.AccessToken))},
		"no token":           {},
		"unknown credential": {with(wire.HeaderCredential, "new:dps_new")},
	} {
		a := p.ask("", options...)
		a.refusedOAuth(503, "temporarily_unavailable")
		require.Equal(t, "1", a.Header.Get("Retry-After"), name)
		require.Empty(t, a.Header.Get("WWW-Authenticate"), name)
	}
}

func TestChecksOfToolCallsAreRecordedLikeIntrospections(t *testing.T) {
	p := newGuarded(t)
	p.ask("", bearing(p.token.AccessToken))
	require.Empty(t, p.n.records(audit.Query{Kinds: []audit.Kind{audit.KindIntrospect}}))
	p.ask("?tool=drafts", bearing(p.token.AccessToken))
	p.ask("?tool=send&scope=gmail.send", bearing(p.token.AccessToken))
	records := p.n.records(audit.Query{Kinds: []audit.Kind{audit.KindIntrospect}})
	require.Len(t, records, 2)
	for _, r := range records {
		require.Equal(t, []string{"gmail", "inbox-assistant", "user@company.com", p.token.SessionID}, []string{r.Application, r.Agent, r.Principal, r.Session})
		want := []string{"drafts", string(audit.Allowed), ""}
		if r.Tool == "send" {
			want = []string{"send", string(audit.Denied), string(identity.CodeScopeNotAllowed)}
		}
		require.Equal(t, want, []string{r.Tool, string(r.Decision), r.Reason})
	}
}

// bound is a token that only the holder of a key may use.
func (p *guarded) bound(key *signer) string {
	p.n.t.Helper()
	form := exchangeForm(p.delegation.ID, typeDelegation, nil)
	return ok[wire.Token](p.n.send("POST", TokenPath, form, p.inbox, proven(key.proof(p.g, key.nonce(p.n, form, p.inbox), nil))), 200).AccessToken
}

// comeFrom has the connections of the node's client come from an address.
func (n *node) comeFrom(address string) {
	transport := n.client.Transport.(*http.Transport)
	transport.CloseIdleConnections()
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		return n.listener.DialWithLocalAddr(&net.TCPAddr{IP: net.ParseIP(address)})
	}
}

func TestBoundTokenNeedsAProofForTheAgentsRequest(t *testing.T) {
	l := newLent(t)
	p := &guarded{lent: l}
	key := newSigner(t, "")
	token := p.bound(key)
	l.n.comeFrom("192.0.2.1")
	l.n.api.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	forwarded := []option{
		with("X-Forwarded-Method", "POST"), with("X-Forwarded-Proto", "https"), with("X-Forwarded-Host", "gmail.example.com"), with("X-Forwarded-Uri", "/drafts?x=1"),
	}
	proof := func(changes claimSet) option {
		return proven(key.proof(l.g, "", claimSet{"htu": "https://gmail.example.com/drafts", "ath": proofs.HashToken([]byte(token))}.but(changes)))
	}
	ask := func(options ...option) answer { return p.ask("?scope=gmail.read", append(forwarded, options...)...) }
	dpop := with("Authorization", "DPoP "+token)

	good := proof(nil)
	first := ask(dpop, good)
	require.Equal(t, 200, first.Status, "%s", first.Body)
	for name, tc := range map[string]struct {
		options []option
		error   string
	}{
		"a proof that was used":      {[]option{dpop, good}, "invalid_dpop_proof"},
		"no proof":                   {[]option{dpop}, "invalid_dpop_proof"},
		"another method":             {[]option{dpop, proof(claimSet{"htm": "GET"})}, "invalid_dpop_proof"},
		"another path":               {[]option{dpop, proof(claimSet{"htu": "https://gmail.example.com/sent"})}, "invalid_dpop_proof"},
		"another server":             {[]option{dpop, proof(claimSet{"htu": "https://other.example.com/drafts"})}, "invalid_dpop_proof"},
		"another token":              {[]option{dpop, proof(claimSet{"ath": proofs.HashToken([]byte("other"))})}, "invalid_dpop_proof"},
		"another key":                {[]option{dpop, proven(newSigner(t, "").proof(l.g, "", claimSet{"htu": "https://gmail.example.com/drafts", "ath": proofs.HashToken([]byte(token))}))}, "invalid_dpop_proof"},
		"as a bearer token":          {[]option{bearing(token), proof(nil)}, "invalid_token"},
		"a token that is not bound":  {[]option{with("Authorization", "DPoP "+l.exchange(l.inbox, l.delegation.ID, typeDelegation, nil).AccessToken), proof(nil)}, "invalid_token"},
		"two hosts, one the agent's": {[]option{dpop, proof(nil), also("X-Forwarded-Host", "gmail.example.com")}, "invalid_dpop_proof"},
	} {
		a := ask(tc.options...)
		a.refusedOAuth(401, tc.error)
		scheme, _, _ := strings.Cut(a.Header.Get("WWW-Authenticate"), " ")
		require.Equal(t, map[bool]string{true: "Bearer", false: "DPoP"}[name == "as a bearer token"], scheme, name)
		require.Contains(t, a.Header.Get("WWW-Authenticate"), `error="`+tc.error+`"`, name)
	}
	l.n.comeFrom("198.51.100.1")
	unbelieved := ask(dpop, proof(claimSet{"htm": "GET"})).refusedOAuth(401, "invalid_dpop_proof")
	require.Contains(t, unbelieved, "http://deputy.test")
	require.Contains(t, unbelieved, "trusted_proxies")
}
