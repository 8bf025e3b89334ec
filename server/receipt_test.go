package server_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/uplink"
	"github.com/deputy-id/deputy/test/testcluster"
)

func TestStopsReturnTheGatewaysReceipt(t *testing.T) {
	t.Parallel()
	c := testcluster.New(t, 3)
	f, ctx, fenced := seed(t, c), t.Context(), client.Fenced(time.Minute)
	follower := (c.Leader() + 1) % 3
	admin := c.Client(follower)
	ended, err := admin.EndSession(ctx, start(t, c, 0, f).SessionID, "", fenced)
	require.NoError(t, err)
	require.Nil(t, ended.Receipt, "there is no gateway")

	link, err := uplink.New(uplink.Options{
		Client: c.Client((follower + 1) % 3), Name: "g1", Instance: "0123456789abcdef", Applications: []string{"zendesk"}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = link.Run(ctx) })
	open := func(calls int) (session string) {
		s := start(t, c, 0, f)
		var claims *client.Claims
		eventually(t, "the gateway accepts the token", func() bool {
			claims, err = link.Validate(ctx, "https://zendesk.example.com", client.Shown{Scheme: "Bearer", Token: s.AccessToken})
			return err == nil
		})
		for range calls {
			call := link.Open(ctx, claims)
			context.AfterFunc(call.Context(), func() { call.Close(uplink.Ending{Interrupted: true}) })
		}
		return s.SessionID
	}
	kill := func(calls int) *wire.Receipt {
		t.Helper()
		killed, err := admin.KillAgent(ctx, f.agent.ID, wire.KillRequest{Reason: "INC-42"}, false, fenced)
		require.NoError(t, err)
		require.True(t, killed.Fenced && killed.Receipt.Complete)
		require.EqualValues(t, calls, killed.Receipt.Ended, killed.Receipt.Summary)
		t.Logf("acknowledged %v ms after the commit", killed.Receipt.Gateways[0].After)
		return killed.Receipt
	}

	open(3)
	ended, err = admin.EndSession(ctx, open(2), "", fenced)
	require.NoError(t, err)
	require.EqualValues(t, 2, ended.Receipt.Ended, "%+v %+v", ended.Receipt, link.State())

	first := kill(3)
	records, err := admin.Audit(ctx, client.AuditFilter{Kind: "revoke", Target: "agents/" + f.agent.ID}, client.List{})
	require.NoError(t, err)
	require.Equal(t, "INC-42; receipt: "+first.Summary, records.Items[0].Detail)

	// Repeated kills report the same calls, also at the next leader. A kill after a reactivation reports only its own.
	c.AwaitVoters(3)
	handOver(t, c, c.Node(follower).ID)
	kill(3)
	kill(3)
	_, err = admin.AgentLifecycle(ctx, f.agent.ID, "activate", "")
	require.NoError(t, err)
	open(1)
	kill(1)

	_, err = admin.PatchApplication(ctx, "zendesk", map[string]any{"addresses": []string{"https://gateway.example.com/zendesk"}})
	require.NoError(t, err)
	eventually(t, "the gateway has the new address", func() bool {
		app, ok := link.Application("zendesk")
		return ok && slices.Contains(app.Addresses, "https://gateway.example.com/zendesk")
	})
	listed, err := admin.Gateways(ctx, client.List{})
	require.NoError(t, err)
	require.Equal(t, wire.GatewayActive, listed.Items[0].State)
}
