package api

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func TestAgentsThatNeedOneTokenAreListedBeforeASigningAlgChanges(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	ok[wire.Application](n.send("POST", "/api/v1/applications", zendesk), 201)
	ok[wire.Application](n.send("POST", "/api/v1/applications", gmail), 201)
	ok[wire.Agent](n.send("POST", "/api/v1/agents", `{"profile":{"name":"both","agent_type":"autonomous"},"default_scopes":["gmail.read","zendesk.tickets.read"]}`), 201)

	const path = "/api/v1/applications/gmail"
	p := n.send("PATCH", path, `{"signing_alg":"ES256"}`, mergePatchBody).refused(identity.CodeConflict)
	require.Contains(t, p.Detail, "could no longer get it: both")
	require.Equal(t, identity.EdDSA, ok[wire.Application](n.send("GET", path, nil), 200).SigningAlg)
	require.Equal(t, identity.ES256, ok[wire.Application](n.send("PATCH", path+"?force=true", `{"signing_alg":"ES256"}`, mergePatchBody), 200).SigningAlg)

	var put wire.ApplicationRequest
	put.Name, put.Audience, put.Scopes = "gmail", "https://gmail.example.com", "gmail.read"
	require.Equal(t, identity.ES256, ok[wire.Application](n.send("PUT", path, put), 200).SigningAlg, "a program that does not know the field leaves it")
	require.Equal(t, identity.EdDSA, ok[wire.Application](n.send("PATCH", path, `{"signing_alg":"EdDSA"}`, mergePatchBody), 200).SigningAlg, "to have one again needs no force")
	n.send("PATCH", path, `{"signing_alg":"RS256"}`, mergePatchBody).refused(identity.CodeValidation)

	const mixed = `{"name":"wiki","audience":"https://wiki.example.com","scopes":["wiki.read"],"signing_alg":"ES256"}`
	ok[wire.Agent](n.send("POST", "/api/v1/agents", `{"profile":{"name":"reader","agent_type":"autonomous"},"default_scopes":["gmail.read","wiki.read"]}`), 201)
	require.Contains(t, n.send("POST", "/api/v1/applications", mixed).refused(identity.CodeConflict).Detail, "could no longer get it: reader")
	ok[wire.Application](n.send("POST", "/api/v1/applications?force=true", mixed), 201)

	settings := ok[wire.Settings](n.send("PATCH", "/api/v1/settings", `{"default_signing_alg":"ES256"}`, mergePatchBody), 200)
	require.Equal(t, identity.ES256, settings.DefaultSigningAlg)
	made := ok[wire.Application](n.send("POST", "/api/v1/applications", `{"name":"new","audience":"https://new.example.com"}`), 201)
	require.Equal(t, identity.ES256, made.SigningAlg)
}

func TestKeySetOfOneAlgorithm(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	require.NotEmpty(t, ok[wire.JWKS](n.send("GET", "/.well-known/jwks.json?alg=EdDSA", nil), 200).Keys)
	require.Empty(t, ok[wire.JWKS](n.send("GET", "/.well-known/jwks.json?alg=ES256", nil), 200).Keys)
	n.send("GET", "/.well-known/jwks.json?alg=RS256", nil).refused(identity.CodeInvalid)
}
