package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
)

// checkSignInSettings runs against the node of the calling test.
func checkSignInSettings(t *testing.T) {
	t.Helper()
	const issuer = "https://login.example.com"
	require.Equal(t, exitUsage, deputy(t, "", "trusted-issuer", "add", issuer, "--client-id", "web", "--group-role", "it=admin").code)
	added := into[wire.TrustedIssuer](t, "", "trusted-issuer", "add", issuer, "--sign-in-client-id", "deputy", "--group-role", "cn=it,o=x=approver,application:crm")
	require.False(t, added.HasClientSecret)
	require.Equal(t, exitUsage, deputy(t, "\n", "trusted-issuer", "update", added.ID, "--sign-in-secret-file", "-").code)
	shown := deputy(t, "hunter2\n", "trusted-issuer", "update", added.ID, "--sign-in-secret-file", "-").out
	for _, want := range []string{"deputy (with a secret)", "cn=it,o=x: approver (applications: crm)", wire.SignInCallbackPath} {
		require.Contains(t, shown, want)
	}
	require.NotContains(t, shown, "hunter2")
	require.Equal(t, exitDone, deputy(t, "", "trusted-issuer", "remove", added.ID).code)
}
