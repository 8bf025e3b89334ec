package api

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

func (s *signer) revocationToken(g *group, changes claimSet) string {
	now := g.time().Unix()
	return s.sign(claimSet{"typ": "global-token-revocation+jwt"}, claimSet{
		"iss": grantIssuer, "sub": "00idp", "aud": testIssuer + GlobalRevocationPath, "iat": now, "exp": now + 300, "jti": jti(),
	}.but(changes))
}

func byEmail(email string) wire.GlobalRevocation {
	return wire.GlobalRevocation{Subject: wire.SubjectID{Format: "email", Email: email}}
}

func TestIdentityProviderHasOneRateForAllUsers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, func(o *Options) { o.Limits = Limits{RequestsPerSecond: 1, Burst: 2} })
	n := g.nodes[0]
	s := newSigner(t, "idp")
	s.trustWithGrants(n)
	for i, status := range []int{404, 404, 429} { // nobody knows these users
		require.Equal(t, status, n.send("POST", GlobalRevocationPath, byEmail(fmt.Sprintf("ann%d@company.com", i)), bearer(s.revocationToken(g, nil))).Status)
	}
}

func TestIdentityProviderLogsAUserOut(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	s := newSigner(t, "idp")
	s.trustWithGrants(g.nodes[0])
	secret := g.nodes[0].applicationWithSecret(gmail)
	agent := basic("inbox-assistant", g.nodes[0].agentWithSecret(inboxAgent))
	const person = "ann@company.com"
	start := func() string {
		return ok[wire.Token](g.nodes[0].send("POST", TokenPath, redeems(s.grant(g, person, nil)), agent), 200).AccessToken
	}
	for _, n := range g.nodes {
		running := start()
		once := s.revocationToken(g, nil)
		answer := n.send("POST", GlobalRevocationPath, byEmail("Ann@company.com"), bearer(once))
		require.Equal(t, 204, answer.Status, string(answer.Body))
		require.Empty(t, answer.Body)
		require.False(t, g.nodes[0].introspect("gmail", secret, running).Active)
		require.True(t, g.nodes[0].introspect("gmail", secret, start()).Active, "the user and what they lend stay")
		require.Equal(t, 401, n.send("POST", GlobalRevocationPath, byEmail(person), bearer(once)).Status, "used once")
	}
	n := g.nodes[1]
	ended := n.records(audit.Query{Kinds: []audit.Kind{audit.KindRevoke}, Decision: audit.Allowed})
	require.Len(t, ended, 1)
	require.Contains(t, ended[0].Credential, identity.PrefixIssuer, "it was not the user who did it")
	require.Equal(t, 204, n.send("POST", GlobalRevocationPath, `{"sub_id":{"format":"opaque","id":"ann@company.com"}}`, token(n.root)).Status, "by an API token")

	for name, bad := range map[string]struct {
		token string
		body  any
	}{
		"of another domain":    {s.revocationToken(g, nil), byEmail("eve@elsewhere.com")},
		"for another server":   {s.revocationToken(g, claimSet{"aud": "https://other.example.com"}), byEmail(person)},
		"of a stranger":        {newSigner(t, "idp").revocationToken(g, nil), byEmail(person)},
		"an ID token":          {s.idToken(g, person, nil), byEmail(person)},
		"in an unknown format": {s.revocationToken(g, nil), `{"sub_id":{"format":"phone_number"}}`},
		"by sub":               {s.revocationToken(g, nil), `{"sub_id":{"format":"iss_sub","iss":"` + grantIssuer + `","sub":"00u1"}}`},
	} {
		require.Contains(t, []int{400, 401}, n.send("POST", GlobalRevocationPath, bad.body, bearer(bad.token)).Status, name)
	}
	require.Equal(t, 404, n.send("POST", GlobalRevocationPath, byEmail("nobody@company.com"), token(n.root)).Status)
	require.Equal(t, identity.StatusActive, ok[wire.Principal](n.send("GET", "/api/v1/principals/"+person, nil), 200).Status)
}
