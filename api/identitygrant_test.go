package api

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const grantIssuer = "https://login.company.com"

// grant is a good ID-JAG for a person and the inbox assistant, but for changes.
func (s *signer) grant(g *group, email string, changes claimSet) string {
	now := g.time().Unix()
	return s.sign(claimSet{"typ": "oauth-id-jag+jwt"}, claimSet{
		"iss": grantIssuer, "sub": "00u1", "aud": testIssuer, "client_id": "inbox-assistant", "email": email, "scope": "gmail.read",
		"resource": "https://gmail.example.com", "iat": now, "exp": now + 300, "jti": jti(),
	}.but(changes))
}

func (s *signer) trustWithGrants(n *node) {
	n.t.Helper()
	ok[wire.TrustedIssuer](n.send("POST", issuersPath, wire.TrustedIssuerRequest{
		Issuer: grantIssuer, ClientIDs: []string{"web"}, EmailDomains: []string{"company.com"}, JWKS: s.jwks(), IdentityGrants: true,
	}), 201)
}

func redeems(assertion string) url.Values {
	return url.Values{"grant_type": {grantJWTBearer}, "assertion": {assertion}}
}

func TestIdentityProviderLetsAnAgentActForAUser(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	s := newSigner(t, "idp")
	s.trustWithGrants(g.nodes[0])
	secret := g.nodes[0].applicationWithSecret(gmail)
	agent := basic("inbox-assistant", g.nodes[0].agentWithSecret(inboxAgent))
	const person = "ann@company.com"
	for i, n := range g.nodes { // the leader, and two that have to ask it
		minted := ok[wire.Token](n.send("POST", TokenPath, redeems(s.grant(g, person, nil)), agent), 200)
		require.Equal(t, "gmail.read", string(minted.Scope))
		seen := n.introspect("gmail", secret, minted.AccessToken)
		require.True(t, seen.Active)
		require.Equal(t, person, seen.Subject)
		lent := ok[[]wire.Delegation](n.send("GET", "/api/v1/delegations?principal="+person, nil), 200)
		require.Len(t, lent, 1, "node %d: the person sees one delegation, with no more than was granted", i)
		require.EqualValues(t, "gmail.read", lent[0].Scopes)
		require.Contains(t, lent[0].Origin, identity.PrefixIssuer, "it was not the person who lent")
	}
	n := g.nodes[1]

	t.Run("once", func(t *testing.T) {
		used := s.grant(g, "bob@company.com", nil)
		ok[wire.Token](n.send("POST", TokenPath, redeems(used), agent), 200)
		n.send("POST", TokenPath, redeems(used), agent).refusedOAuth(400, "invalid_grant")
	})
	t.Run("refused", func(t *testing.T) {
		now := g.time().Unix()
		for name, changes := range map[string]claimSet{
			"for another server":    {"aud": "https://other.example.com"},
			"for two servers":       {"aud": []string{testIssuer, "https://other.example.com"}},
			"to another client":     {"client_id": "support-triage-agent"},
			"of another domain":     {"email": "eve@elsewhere.com"},
			"address not verified":  {"email_verified": false},
			"for an unknown system": {"resource": "https://unknown.example.com"},
			"narrowed unreadably":   {"authorization_details": []string{}},
			"ended":                 {"exp": now - 60},
			"for a day":             {"exp": now + 86400},
			"of a stranger":         {"iss": "https://elsewhere.com"},
		} {
			a := n.send("POST", TokenPath, redeems(s.grant(g, person, changes)), agent)
			require.Equal(t, 400, a.Status, "%s: %s", name, a.Body)
		}
		n.send("POST", TokenPath, redeems(s.idToken(g, person, nil)), agent).refusedOAuth(400, "invalid_grant")
		wider := redeems(s.grant(g, person, nil))
		wider.Set("scope", "gmail.draft")
		n.send("POST", TokenPath, wider, agent).refusedOAuth(400, "invalid_scope")
		require.GreaterOrEqual(t, n.send("POST", TokenPath, redeems(s.grant(g, person, nil))).Status, 400, "the client has to prove itself")
	})
	t.Run("for each session anew", func(t *testing.T) {
		lent := ok[[]wire.Delegation](n.send("GET", "/api/v1/delegations?principal="+person, nil), 200)
		n.send("POST", TokenPath, exchangeForm(lent[0].ID, typeDelegation, nil), agent).refusedOAuth(400, "invalid_request")
		body := `{"agent_id":"inbox-assistant","principal_user_id":"` + person + `"}`
		n.send("POST", "/api/v1/sessions", body, agent).refused(identity.CodeDelegationMissing)
	})
	t.Run("consent that was withdrawn stays so", func(t *testing.T) {
		lent := ok[[]wire.Delegation](n.send("GET", "/api/v1/delegations?principal="+person, nil), 200)
		ok[wire.Deleted](n.send("DELETE", "/api/v1/delegations/"+lent[0].ID, nil), 200)
		n.send("POST", TokenPath, redeems(s.grant(g, person, nil)), agent).refusedOAuth(400, "invalid_grant")
	})
}

// A delegation has no audience: what the grant leaves out must not be in it, or the agent could take it from there.
func TestGrantForOneApplicationGivesNothingAtAnother(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	n := g.nodes[0]
	s := newSigner(t, "idp")
	s.trustWithGrants(n)
	for _, application := range []string{gmail, `{"name":"bank","audience":"https://bank.example.com","scopes":["bank.pay"]}`} {
		ok[wire.Application](n.send("POST", "/api/v1/applications", application), 201)
	}
	agent := basic("inbox-assistant", n.agentWithSecret(
		`{"profile":{"name":"inbox-assistant","agent_type":"user-delegated"},"default_scopes":["bank.pay","gmail.read","notes.read"]}`))
	for person, scope := range map[string]any{"ann@company.com": nil, "bob@company.com": "bank.pay gmail.read notes.read"} {
		wider := redeems(s.grant(g, person, claimSet{"scope": scope}))
		wider.Set("scope", "bank.pay")
		n.send("POST", TokenPath, wider, agent).refusedOAuth(400, "invalid_scope")
		minted := ok[wire.Token](n.send("POST", TokenPath, redeems(s.grant(g, person, claimSet{"scope": scope})), agent), 200)
		require.EqualValues(t, "gmail.read notes.read", minted.Scope)
		lent := ok[[]wire.Delegation](n.send("GET", "/api/v1/delegations?principal="+person, nil), 200)
		require.Len(t, lent, 1)
		require.EqualValues(t, "gmail.read notes.read", lent[0].Scopes)
	}
}

// Only a node that has checked and used up a grant may pass it on: by itself it is no credential.
func TestIdentityGrantIsNoCredentialOfAUser(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	n := g.nodes[0]
	s := newSigner(t, "idp")
	s.trustWithGrants(n)
	n.agentWithSecret(inboxAgent)
	body := wire.ConsentRequest{AgentID: "inbox-assistant", Scopes: "gmail.read", Duration: 600}
	n.send("POST", myDelegationsPath, body, bearer(s.grant(g, "ann@company.com", nil))).refused(identity.CodeUnauthenticated)
}
