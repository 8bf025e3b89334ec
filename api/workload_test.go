package api

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	kubernetes     = "https://kubernetes.example.com"
	serviceAccount = "system:serviceaccount:prod:triage"
)

// serviceToken is what Kubernetes writes into a projected volume: aud is a list, and there is no jti to be used once.
func (s *signer) serviceToken(g *group, changes claimSet) string {
	now := g.time().Unix()
	return s.sign(nil, claimSet{
		"iss": kubernetes, "sub": serviceAccount, "aud": []string{testIssuer}, "iat": now, "nbf": now, "exp": now + 3607,
		"kubernetes.io": map[string]any{"namespace": "prod", "serviceaccount": map[string]string{"name": "triage"}},
	}.but(changes))
}

func TestServiceAccountProvesAnAgentWithoutASecret(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	n := g.nodes[0]
	s := newSigner(t, "platform")
	ok[wire.Agent](n.send("POST", "/api/v1/agents", `{"profile":{"name":"triage","agent_type":"autonomous"},"default_scopes":["x.read"]}`), 201)
	const path = "/api/v1/agents/triage/credentials"
	made := ok[wire.NewCredential](n.send("POST", path, wire.CredentialRequest{JWKS: s.jwks(), Issuer: kubernetes, Subject: serviceAccount}), 201)
	require.Equal(t, identity.CredentialWorkload, made.Kind)
	require.Empty(t, made.Secret+made.Hint)

	form := func(token string) url.Values {
		return asserted(url.Values{"grant_type": {"client_credentials"}, "client_id": {"triage"}}, token)
	}
	token := s.serviceToken(g, nil)
	for _, node := range g.nodes {
		ok[wire.Token](node.send("POST", TokenPath, form(token)), 200)
		ok[wire.Token](node.send("POST", TokenPath, form(token)), 200) // it is sent as often as it is needed
	}
	for name, bad := range map[string]string{
		"another account":      s.serviceToken(g, claimSet{"sub": "system:serviceaccount:prod:other"}),
		"another issuer":       s.serviceToken(g, claimSet{"iss": "https://elsewhere.example.com"}),
		"for somebody else":    s.serviceToken(g, claimSet{"aud": "https://vault.example.com"}),
		"for others as well":   s.serviceToken(g, claimSet{"aud": []string{testIssuer, "https://vault.example.com"}}),
		"ended":                s.serviceToken(g, claimSet{"exp": g.time().Unix() - 60}),
		"for a year":           s.serviceToken(g, claimSet{"exp": g.time().Unix() + 365*86400}),
		"signed by a stranger": newSigner(t, "platform").serviceToken(g, nil),
	} {
		require.Contains(t, []int{400, 401}, n.send("POST", TokenPath, form(bad)).Status, name)
	}
	without := asserted(url.Values{"grant_type": {"client_credentials"}}, token)
	require.GreaterOrEqual(t, n.send("POST", TokenPath, without).Status, 400, "the token does not say which agent it is for")

	ok[wire.Deleted](n.send("DELETE", path+"/"+made.ID, nil), 200)
	require.GreaterOrEqual(t, n.send("POST", TokenPath, form(token)).Status, 400)
}

// The keys that can't be had may be those that the token was signed with.
func TestWorkloadIsNotRefusedWhileKeysAreMissing(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	n := g.nodes[0]
	n.agentWithSecret(articleAgent)
	published, _ := keyServer(t, func() []byte { return nil })
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {"support-triage-agent"}}
	for _, keys := range []wire.CredentialRequest{{JWKSURI: published}, {JWKS: newSigner(t, "retired").jwks()}} {
		keys.Issuer, keys.Subject = kubernetes, serviceAccount
		ok[wire.NewCredential](n.send("POST", "/api/v1/agents/support-triage-agent/credentials", keys), 201)
	}
	n.send("POST", TokenPath, asserted(form, newSigner(t, "platform").serviceToken(g, nil))).refusedOAuth(503, "temporarily_unavailable")
}

func TestSPIFFEIdentityProvesAnApplication(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	n := g.nodes[0]
	s := newSigner(t, "platform")
	const id = "spiffe://example.org/zendesk"
	ok[wire.Application](n.send("POST", "/api/v1/applications", zendesk), 201)
	ok[wire.NewCredential](n.send("POST", "/api/v1/applications/zendesk/credentials", wire.CredentialRequest{JWKS: s.jwks(), Subject: id}), 201)
	svid := s.sign(claimSet{"typ": "JOSE"}, claimSet{"sub": id, "aud": []string{testIssuer}, "exp": g.time().Unix() + 300})
	for _, kind := range []string{assertionTypeSPIFFE, assertionType} {
		answer := n.send("POST", "/oauth2/introspect", url.Values{
			"client_id": {"zendesk"}, "client_assertion_type": {kind}, "client_assertion": {svid}, "token": {"x"},
		})
		require.Equal(t, 200, answer.Status, string(answer.Body))
		require.JSONEq(t, `{"active":false}`, string(answer.Body))
	}
}

func TestWorkloadCredentialSaysWhatItLacks(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	ok[wire.Application](n.send("POST", "/api/v1/applications", zendesk), 201)
	for body, pointer := range map[string]string{
		`{"issuer":"https://kubernetes.example.com"}`:                      "/subject",
		`{"subject":"system:serviceaccount:prod:triage"}`:                  "/issuer",
		`{"subject":"spiffe://example.org/zendesk"}`:                       "/jwks",
		`{"issuer":"kubernetes","subject":"system:serviceaccount:prod:x"}`: "/issuer",
	} {
		p := n.send("POST", "/api/v1/applications/zendesk/credentials", body).refused(identity.CodeValidation)
		require.Equal(t, pointer, p.Errors[0].Pointer, body)
	}
}
