package server_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/uplink"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testcluster"
)

func TestPolledFenceSurvivesAPartitionAndLeaderChanges(t *testing.T) {
	t.Parallel()
	c := testcluster.NewBehindLinks(t, 3)
	c.AwaitVoters(3)
	seed(t, c)
	first := c.Leader()
	second, cut := (first+1)%3, (first+2)%3
	ctx, admin := t.Context(), c.Client(first)
	_, err := admin.CreateAgent(ctx, wire.AgentRequest{
		Profile: wire.Profile{Name: "assistant", AgentType: identity.AgentUserDelegated}, DefaultScopes: "zendesk.tickets.read", MaxSessionDuration: 3600,
	}, false)
	require.NoError(t, err)
	link, err := uplink.New(uplink.Options{
		Client: admin, Name: "g1", Instance: "0123456789abcdef", Applications: []string{"zendesk"}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = link.Run(ctx) })
	var otherCall context.Context
	for _, user := range []string{"user@example.com", "user@example.com", "other@example.com"} {
		s, err := admin.CreateSession(ctx, wire.SessionRequest{AgentID: "assistant", PrincipalUserID: &user}, nil)
		require.NoError(t, err)
		var claims *client.Claims
		eventually(t, "the gateway accepts the token", func() bool {
			claims, err = link.Validate(ctx, "https://zendesk.example.com", client.Shown{Scheme: "Bearer", Token: s.AccessToken})
			return err == nil
		})
		call := link.Open(ctx, claims)
		otherCall = call.Context()
		context.AfterFunc(call.Context(), func() { call.Close(uplink.Ending{Interrupted: true}) })
	}
	require.NoError(t, admin.RegisterGateway(ctx, wire.GatewayRegistration{Name: "silent", Instance: "fedcba9876543210", Applications: []string{"zendesk"}}))

	c.Node(cut).Link.Cut()
	kill, err := admin.KillPair(ctx, "assistant", wire.KillRequest{Principal: "User@example.com", Reason: "INC-42"}, false)
	require.NoError(t, err)
	poll := func(node int, index uint64, until func(*wire.Fence) bool) (f *wire.Fence) {
		t.Helper()
		cl := c.Client(node)
		eventually(t, "the fence advances", func() bool {
			f, err = cl.Fence(ctx, index)
			return err == nil && until(f)
		})
		f.Now = 0
		return f
	}
	fenced := func(f *wire.Fence) bool { return f.Fenced }
	interim := poll(second, kill.Index, func(f *wire.Fence) bool { return f.Nodes != nil && f.Receipt != nil })
	if line := interim.Nodes[cut]; line.State != wire.NodeLeaseExpired { // an overloaded machine may miss the countdown
		require.False(t, interim.Fenced)
		require.Equal(t, wire.NodeWaiting, line.State)
		require.Greater(t, line.Latest, interim.StartedAt)
	}
	for _, g := range interim.Receipt.Gateways {
		require.Equal(t, g.State == wire.NodeWaiting, !g.Latest.IsZero(), g.Name)
	}

	handOver(t, c, c.Node(second).ID)
	final := poll(first, kill.Index, fenced)
	require.Equal(t, wire.NodeLeaseExpired, final.Nodes[cut].State)
	require.EqualValues(t, 2, final.Receipt.Ended, final.Receipt.Summary)
	require.Equal(t, 1, final.Receipt.Expired)
	require.Equal(t, "INC-42", final.Stops[0].Reason)
	require.NoError(t, otherCall.Err())

	c.Node(cut).Link.Mend()
	handOver(t, c, c.Node(first).ID)
	for node := range 3 {
		require.Equal(t, final, poll(node, kill.Index, fenced))
	}
	require.True(t, poll(second, kill.Index-1, fenced).Receipt.Partial, "an index without a record has no counts")

	c.Stop(second)
	c.Stop(cut)
	unknown := poll(first, kill.Index-2, func(f *wire.Fence) bool {
		return slices.ContainsFunc(f.Unknown, func(g wire.FenceGap) bool { return g.Code == wire.GapNoLeader })
	})
	require.True(t, unknown.Committed && !unknown.Fenced)
	require.Equal(t, final, poll(first, kill.Index, fenced), "a saved result needs no leader")
}
