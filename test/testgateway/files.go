package testgateway

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/test/testcluster"
)

// Patience bounds each wait, and is long enough for an overloaded machine.
const Patience = 45 * time.Second

// Files is a cluster with the application files and its scopes files.read and files.write.
type Files struct {
	Cluster *testcluster.Cluster
	Admin   *client.Client
	agents  atomic.Int64
}

// NewFiles starts the cluster.
func NewFiles(t testing.TB) *Files {
	f := &Files{Cluster: testcluster.New(t, 1)}
	f.Admin = f.Cluster.Client()
	_, err := f.Admin.CreateApplication(t.Context(), wire.ApplicationRequest{Name: "files", Audience: "https://files.example.com", Scopes: "files.read files.write"}, false)
	require.NoError(t, err)
	return f
}

// Agent may use both scopes of Files.
type Agent struct {
	client.Credentials
	t     testing.TB
	admin *client.Client
}

// Agent creates a new agent.
func (f *Files) Agent(t testing.TB) *Agent {
	profile := wire.Profile{Name: fmt.Sprint("agent-", f.agents.Add(1)), AgentType: "autonomous"}
	created, err := f.Admin.CreateAgent(t.Context(), wire.AgentRequest{Profile: profile, DefaultScopes: "files.read files.write", Applications: []string{"files"}}, true)
	require.NoError(t, err)
	return &Agent{client.Credentials{ID: profile.Name, Secret: created.Credential.Secret}, t, f.Admin}
}

// Mint starts a session. Without seconds or scopes, it gets the agent's maximum.
func (a *Agent) Mint(ctx context.Context, seconds int64, scopes ...string) (string, error) {
	token, err := a.admin.MintToken(ctx, a.Credentials, client.TokenOptions{Scopes: scopes, MaxDurationSeconds: seconds})
	if err != nil {
		return "", err
	}
	return token.AccessToken, nil
}

// Token is like Mint, but fails the test.
func (a *Agent) Token(seconds int64, scopes ...string) string {
	token, err := a.Mint(a.t.Context(), seconds, scopes...)
	require.NoError(a.t, err)
	return token
}

// Stop ends the agent's sessions, and returns the counts of the receipt. The agent may start new sessions.
func (a *Agent) Stop() wire.CallCounts {
	ended, err := a.admin.EndSessionsOf(a.t.Context(), client.SessionFilter{Agent: a.ID}, "test", client.Fenced(Patience))
	require.NoError(a.t, err)
	if ended.Receipt == nil { // no gateway has registered
		return wire.CallCounts{}
	}
	require.True(a.t, ended.Receipt.Complete)
	return ended.Receipt.CallCounts
}

// RequireOutcomes waits for the outcome records of the agent's calls, and compares their reasons. "" is a success.
func (a *Agent) RequireOutcomes(want ...string) {
	a.t.Helper()
	var reasons []string
	require.Eventually(a.t, func() bool {
		page, err := a.admin.Audit(a.t.Context(), client.AuditFilter{Agent: a.ID, Kind: "tool"}, client.List{})
		if err != nil || len(page.Items) < len(want) {
			return false
		}
		for _, record := range page.Items {
			reasons = append(reasons, record.Reason)
		}
		return true
	}, Patience, 50*time.Millisecond)
	require.ElementsMatch(a.t, want, reasons)
}

// Receive returns the next value of a channel, or fails the test after Patience.
func Receive[T any](t testing.TB, values <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(Patience):
		t.Fatal("nothing has arrived")
	}
	return value
}
