package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/spool"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testcluster"
	"github.com/deputy-id/deputy/tokens"
)

func TestAuditSessionShowsMintCallsAndStopInOrder(t *testing.T) {
	alone(t)
	cluster := testcluster.New(t, 1)
	t.Setenv("DEPUTY_ADDR", cluster.URL(0))
	t.Setenv("DEPUTY_TOKEN", cluster.RootToken())
	admin, ctx := cluster.Client(), t.Context()
	_, err := admin.CreateApplication(ctx, wire.ApplicationRequest{Name: "files", Audience: "https://files.example.com", Scopes: "files.read"}, false)
	require.NoError(t, err)

	for noun, verb := range map[string]string{"agent": "kill", "principal": "kill", "delegation": "withdraw", "session": "end"} {
		t.Run(noun, func(t *testing.T) {
			user := noun + "@example.com"
			_, err := admin.CreateAgent(ctx, wire.AgentRequest{
				Profile:       wire.Profile{Name: noun, OwnerGroup: "it", AgentType: identity.AgentUserDelegated},
				DefaultScopes: "files.read", MaxSessionDuration: 600, Applications: []string{"files"},
			}, false)
			require.NoError(t, err)
			_, err = admin.CreatePrincipal(ctx, map[string]string{"id": user})
			require.NoError(t, err)
			session, err := admin.CreateSession(ctx, wire.SessionRequest{AgentID: noun, PrincipalUserID: &user}, nil)
			require.NoError(t, err)
			_, err = admin.KillAgent(ctx, noun, wire.KillRequest{}, true)
			require.NoError(t, err)

			first, repeated := openCall(t, admin, session), openCall(t, admin, session)
			id := map[string]string{"agent": noun, "principal": user, "delegation": session.DelegationID, "session": session.SessionID}[noun]
			o := deputy(t, "", noun, verb, id, "--reason", "a leak")
			require.Equal(t, exitDone, o.code, o.err)
			first()
			repeated()
			_, err = admin.DeleteAgent(ctx, noun, "a later stop")
			require.NoError(t, err)

			o = deputy(t, "", "audit", "session", session.SessionID)
			require.Regexp(t, `^TIME.*\n.* mint .*\n.* proxy .*read_file.*\n.* revoke .*tok_.*a leak.*\n.* tool .*stopped.*\n$`, o.out)
			require.Regexp(t, `stopped by \S+ \(tok_\w+\): a leak`, o.err)
		})
	}
}

// openCall records a call in a new spool. The returned function ends the call and uploads both records.
func openCall(t *testing.T, c *client.Client, session *wire.Session) func() {
	claims, err := tokens.Decode([]byte(session.AccessToken))
	require.NoError(t, err)
	s, err := spool.Open(spool.Options{Dir: t.TempDir(), Client: c, Gateway: "g1"})
	require.NoError(t, err)
	ticket, err := s.Start(&spool.Decision{ID: "call-1", Claims: claims, Application: "files", Tool: "read_file"})
	require.NoError(t, err)
	return func() {
		s.Finish(ticket, spool.Outcome{Reason: "stopped"})
		require.NoError(t, s.Close(t.Context()))
	}
}
