package main

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// Two credentials of one kind must be told apart before one of them is revoked.
func TestCredentialsSayWhichWorkloadTheyAreOf(t *testing.T) {
	const list = `[{"id":"crd_1","kind":"workload_token","issuer":"https://k8s.example.com","subject":"system:serviceaccount:prod:a"},{"id":"crd_2","kind":"client_secret"}]`
	newFakeNode(t, map[string]http.HandlerFunc{
		"GET /api/v1/agents/a/credentials": answer(list),
		"GET /api/v1/agents/a":             answer(`{"id":"a","credentials":` + list + `}`),
	})
	require.Regexp(t, `crd_1 .* system:serviceaccount:prod:a\n`, deputy(t, "", "agent", "credential", "list", "a").out)
	require.Contains(t, deputy(t, "", "agent", "get", "a").out, "crd_1 workload_token of system:serviceaccount:prod:a")
}

func TestIssuerThatMayLendForItsUsersSaysSo(t *testing.T) {
	newFakeNode(t, map[string]http.HandlerFunc{
		"GET /api/v1/trusted-issuers/iss_1": answer(`{"id":"iss_1","identity_grants":true}`),
		"GET /api/v1/trusted-issuers/iss_2": answer(`{"id":"iss_2"}`),
	})
	require.Contains(t, deputy(t, "", "trusted-issuer", "get", "iss_1").out, "without a delegation from the user")
	require.NotContains(t, deputy(t, "", "trusted-issuer", "get", "iss_2").out, "Grants")
}
