package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
)

func TestTokenIsBoundToTheKeyOfItsProof(t *testing.T) {
	g := newGroup(t, 2)
	n := g.nodes[0]
	application := n.applicationWithSecret(zendesk)
	who := basic("support-triage-agent", n.agentWithSecret(zendeskAgent))
	key := newSigner(t, "")
	nonce := key.nonce(n, credentialsGrant, who)

	a := n.send("POST", TokenPath, credentialsGrant, who, proven(key.proof(g, nonce, nil)))
	minted := ok[wire.Token](a, 200)
	require.Equal(t, "DPoP", minted.TokenType)
	require.NotEmpty(t, a.Header.Get(wire.HeaderDPoPNonce), "a nonce for the next proof")
	for _, node := range g.nodes {
		seen := node.introspect("zendesk", application, minted.AccessToken)
		require.True(t, seen.Active)
		require.Equal(t, "DPoP", seen.TokenType)
		require.Equal(t, key.thumbprint(), seen.Confirmation.Thumbprint)
	}
	require.Equal(t, "Bearer", n.mint("support-triage-agent", n.secondSecret(), nil).TokenType)
}

func (n *node) secondSecret() string {
	n.t.Helper()
	return ok[wire.NewCredential](n.send("POST", "/api/v1/agents/support-triage-agent/credentials", nil), 201).Secret
}

func TestProofIsGoodOnceAtWhicheverNode(t *testing.T) {
	g := newGroup(t, 2)
	n, other := g.nodes[0], g.nodes[1]
	who := basic("support-triage-agent", n.agentWithSecret(articleAgent))
	key := newSigner(t, "")
	nonce := key.nonce(n, credentialsGrant, who)
	proof := key.proof(g, nonce, nil)
	ok[wire.Token](other.send("POST", TokenPath, credentialsGrant, who, proven(proof)), 200)
	for _, node := range g.nodes {
		node.send("POST", TokenPath, credentialsGrant, who, proven(proof)).refusedOAuth(400, "invalid_dpop_proof")
	}
	g.advance(10 * time.Minute)
	n.send("POST", TokenPath, credentialsGrant, who, proven(key.proof(g, nonce, nil))).refusedOAuth(400, "use_dpop_nonce")
}

// A load balancer or a list of addresses has clients ask for any URL that leads to the cluster.
func TestProofsAndAssertionsMayNameEachWayIn(t *testing.T) {
	g := newGroup(t, 2)
	n := g.nodes[0]
	member, _ := n.fsm.View().Member("n1")
	moved := *member
	moved.PublicURL = "http://127.0.0.2:8401/"
	who := basic("support-triage-agent", n.agentWithSecret(articleAgent))
	key := newSigner(t, "a")
	key.register(n, "/api/v1/agents/support-triage-agent")
	nonce := key.nonce(n, credentialsGrant, who)
	try := func(url string) (proof, assertion answer) {
		return n.send("POST", TokenPath, credentialsGrant, who, proven(key.proof(g, nonce, claimSet{"htu": url + TokenPath}))),
			n.send("POST", TokenPath, asserted(credentialsGrant, key.assertion(g, "support-triage-agent", claimSet{"aud": url})))
	}
	proof, assertion := try("http://127.0.0.2:8401")
	proof.refusedOAuth(400, "invalid_dpop_proof")
	assertion.refusedOAuth(400, "invalid_client")

	g.setUp(t, fsm.UpdateMember{Member: moved})
	settings := *n.fsm.View().Settings()
	settings.ExternalURLs = []string{"https://agents.example.com"}
	g.setUp(t, fsm.PutSettings{Settings: settings})
	for _, url := range []string{testIssuer, "https://agents.example.com", "http://127.0.0.2:8401"} {
		proof, assertion := try(url)
		ok[wire.Token](proof, 200)
		ok[wire.Token](assertion, 200)
	}
}

func TestBadProofsAreRefused(t *testing.T) {
	g := newGroup(t, 1)
	n := g.nodes[0]
	who := basic("support-triage-agent", n.agentWithSecret(articleAgent))
	key, other := newSigner(t, ""), newSigner(t, "")
	nonce := key.nonce(n, credentialsGrant, who)
	now := g.time().Unix()
	for name, proof := range map[string]string{
		"not a token":      "x",
		"signature":        corrupt(key.proof(g, nonce, nil)),
		"another's key":    other.sign(claimSet{"kid": nil, "typ": "dpop+jwt", "jwk": key.jwk()}, claimSet{"htm": "POST", "htu": testIssuer + TokenPath, "iat": now, "jti": jti(), "nonce": nonce}),
		"private key":      key.sign(claimSet{"kid": nil, "typ": "dpop+jwt", "jwk": claimSet(key.jwk()).but(claimSet{"d": b64(key.private.Seed())})}, claimSet{"htm": "POST", "htu": testIssuer + TokenPath, "iat": now, "jti": jti(), "nonce": nonce}),
		"no typ":           key.sign(claimSet{"kid": nil, "jwk": key.jwk()}, claimSet{"htm": "POST", "htu": testIssuer + TokenPath, "iat": now, "jti": jti(), "nonce": nonce}),
		"method":           key.proof(g, nonce, claimSet{"htm": "GET"}),
		"target":           key.proof(g, nonce, claimSet{"htu": testIssuer + "/oauth2/introspect"}),
		"another server":   key.proof(g, nonce, claimSet{"htu": "https://elsewhere.example" + TokenPath}),
		"old":              key.proof(g, nonce, claimSet{"iat": now - 600}),
		"of the future":    key.proof(g, nonce, claimSet{"iat": now + 600}),
		"no jti":           key.proof(g, nonce, claimSet{"jti": nil}),
		"no time":          key.proof(g, nonce, claimSet{"iat": nil}),
		"client assertion": key.assertion(g, "support-triage-agent", nil),
	} {
		t.Run(name, func(t *testing.T) {
			n.send("POST", TokenPath, credentialsGrant, who, proven(proof)).refusedOAuth(400, "invalid_dpop_proof")
		})
	}
	twice := func() option { return proven(key.proof(g, nonce, nil)) }
	n.send("POST", TokenPath, credentialsGrant, who, twice(), twice()).refusedOAuth(400, "invalid_dpop_proof")
}

func TestSessionsAreBoundToo(t *testing.T) {
	g := newGroup(t, 1)
	n := g.nodes[0]
	n.agentWithSecret(articleAgent)
	key := newSigner(t, "")
	body := wire.SessionRequest{AgentID: "support-triage-agent"}
	at := claimSet{"htu": testIssuer + "/api/v1/sessions"}
	a := n.send("POST", "/api/v1/sessions", body, proven(key.proof(g, "", at)))
	a.refused("use-dpop-nonce")
	made := ok[wire.Session](n.send("POST", "/api/v1/sessions", body, proven(key.proof(g, a.Header.Get(wire.HeaderDPoPNonce), at))), 201)
	require.Equal(t, "DPoP", made.TokenType)
}

// A token that is bound to a key is worth nothing without that key, at the exchange either.
func TestStolenBoundTokenIsNotExchanged(t *testing.T) {
	g := newGroup(t, 1)
	n := g.nodes[0]
	who := basic("support-triage-agent", n.agentWithSecret(articleAgent))
	sub := basic("summary-agent", n.agentWithSecret(summaryAgent))
	key, thief := newSigner(t, ""), newSigner(t, "")
	nonce := key.nonce(n, credentialsGrant, who)
	parent := ok[wire.Token](n.send("POST", TokenPath, credentialsGrant, who, proven(key.proof(g, nonce, nil))), 200).AccessToken
	form := exchangeForm(parent, typeAccessToken, nil)
	n.send("POST", TokenPath, form, sub).refusedOAuth(400, "invalid_dpop_proof")
	n.send("POST", TokenPath, form, sub, proven(thief.proof(g, nonce, nil))).refusedOAuth(400, "invalid_dpop_proof")
	hop := ok[wire.Token](n.send("POST", TokenPath, form, sub, proven(key.proof(g, nonce, nil))), 200)
	require.Equal(t, "DPoP", hop.TokenType)
}
