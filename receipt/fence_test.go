package receipt

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func TestAcknowledgementsAtAnyNodeEndTheFenceAndCountOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("g1", "n2")
		c.join("g2", "n3")
		c.set("n3", nil)
		took := c.stop(time.Minute)
		requested, _ := c.node("n2").Requested()
		require.Equal(t, c.fsm.Applied(), requested)
		for _, node := range []string{"n1", "n2", "n2"} {
			c.acknowledge("g1", node, wire.CallCounts{Ended: 4, AskedToCancel: 1})
		}
		c.pass(1500 * time.Microsecond)
		c.acknowledge("g2", "n2", wire.CallCounts{Ended: 3, Unknown: 4})
		r := took(1500 * time.Microsecond)
		require.True(t, r.Complete)
		require.Equal(t, "No gateway accepts a new call after 2000-01-01T00:00:00.002Z. 7 calls ended at 2 gateways. "+
			"Tools were asked to cancel 1 call. g2 could not determine whether 4 calls had already finished. Tools may finish what they started.", r.Summary)
	})
}

func TestTheFenceOutlastsEveryEarlierLease(t *testing.T) {
	for name, test := range map[string]struct {
		fault func(*testCluster) // five seconds after g1 took its lease from n3
		wait  time.Duration
	}{
		"paused gateway":    {func(*testCluster) {}, 7 * time.Second},
		"long-dead gateway": {func(c *testCluster) { c.pass(time.Minute) }, 0},
		"second lease":      {func(c *testCluster) { c.checkIn("g1", "n2", wire.GatewayCheckIn{}) }, longest},
		"forgotten gateway": {func(c *testCluster) { c.commit(fsm.ForgetGateway{Instance: "g1"}) }, 7 * time.Second},
		"copied spool": {func(c *testCluster) {
			c.commit(fsm.RegisterGateway{Instance: "g2", Name: "g2", Replaces: []string{"g1"}})
		}, 7 * time.Second},
		"restarted node":   {func(c *testCluster) { c.start("n3", true) }, longest},
		"removed node":     {func(c *testCluster) { c.commit(fsm.RemoveMember{ID: "n3"}) }, longest},
		"unreachable node": {func(c *testCluster) { c.set("n3", nil) }, longest},
		"unreachable node, seen by the leader": {func(c *testCluster) {
			c.set("n3", nil)
			c.asked["n3"] = c.now() - 3*time.Second
		}, 9 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *testCluster) {
				c.join("g1", "n3")
				c.pass(5 * time.Second)
				test.fault(c)
				r := c.stop(time.Minute)(test.wait)
				require.True(t, r.Complete)
				require.Equal(t, wire.FencedGateway{Name: "g1", Instance: "g1", State: wire.NodeLeaseExpired, After: wire.Milliseconds(test.wait)}, r.Gateways[0])
				require.Contains(t, r.Summary, "A paused machine may still send")
			})
		})
	}
}

func TestRenewalsWithoutAcknowledgementDoNotExtendTheFence(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("g1", "n2")
		took := c.stop(time.Minute)
		for range 200 {
			c.pass(100 * time.Millisecond)
			c.commit(fsm.Tick{})
			c.checkIn("g1", "n2", wire.GatewayCheckIn{})
		}
		require.Equal(t, 1, took(longest).Expired)
		require.LessOrEqual(t, len(c.node("n2").processes["g1"].leases), maxLeases)
		c.stop(time.Minute)(longest)
	})
}

func TestInvalidAcknowledgementsLeaveTheReceiptIncomplete(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("g1", "n2")
		took, index := c.stop(time.Second), c.fsm.Applied()
		c.checkIn("g1", "n2", wire.GatewayCheckIn{Acknowledged: index - 1})
		c.checkIn("g1", "n2", wire.GatewayCheckIn{Acknowledged: index, Log: "another log"})
		require.Zero(t, c.checkIn("g1", "n2", wire.GatewayCheckIn{Acknowledged: index, After: 3, Sequence: 4}))
		r := took(time.Second)
		require.False(t, r.Complete)
		require.Zero(t, r.NoCallsAfter)
		require.Equal(t, "g1 may still accept calls. Tools may finish what they started.", r.Summary)

		c.acknowledge("g1", "n2", wire.CallCounts{Ended: 2})
		require.EqualValues(t, 2, c.node("n3").Collect(t.Context(), index, []identity.Handle{stopped}, nil).Ended, "any node can collect later")
	})
}

func TestALaterProcessOnlyAddsItsPredecessorsCalls(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("old", "n2")
		took := c.stop(time.Minute)
		c.pass(5 * time.Second)
		c.join("unrelated", "n1")
		c.join("new", "n3", "old")
		c.acknowledge("new", "n3", wire.CallCounts{Unknown: 4})
		r := took(longest)
		require.Len(t, r.Gateways, 2)
		require.Equal(t, wire.CallCounts{Unknown: 4}, r.CallCounts)
	})
}

func TestRetiredProcessesDoNotDelayStops(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("forgotten", "n2")
		c.commit(fsm.ForgetGateway{Instance: "forgotten"})
		c.pass(longest)
		c.join("idle", "n2")
		took := c.stop(time.Minute)
		c.commit(fsm.DeregisterGateway{Instance: "idle"})
		require.Nil(t, took(retryEvery+departureWait))

		c.join("busy", "n2")
		c.acknowledge("busy", "n2", wire.CallCounts{Ended: 1})
		c.commit(fsm.DeregisterGateway{Instance: "busy"})
		require.Equal(t, []wire.FencedGateway{{Name: "busy", Instance: "busy", State: wire.NodeFenced, CallCounts: wire.CallCounts{Ended: 1}}},
			c.stop(time.Minute)(0).Gateways)
	})
}

func TestAnUnreachableNodeRevivesNoReplacedProcess(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("g1", "n3")
		c.commit(fsm.RegisterGateway{Instance: "second", Name: "g1", Replaces: []string{"g1"}})
		c.set("n3", nil)
		r := c.stop(time.Minute)(longest)
		require.Equal(t, 2, r.Expired, "the first process may still hold a lease")
		require.Contains(t, r.Summary, ". g1 did not acknowledge")

		c.pass(2 * clockSkew)
		took := c.stop(time.Minute)
		c.acknowledge("second", "n2", wire.CallCounts{})
		require.Len(t, took(0).Gateways, 1)
	})
}

func TestARestartBetweenTheCommitAndTheFenceHidesNoGateway(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("old", "n2")
		c.pass(time.Minute)
		index := c.commit(fsm.Tick{}).Index
		c.join("new", "n2", "old")
		r := c.node("n1").Collect(t.Context(), index, []identity.Handle{stopped}, nil)
		require.NotNil(t, r)
		require.Contains(t, r.Summary, "old did not acknowledge")
	})
}

func TestALargeFleetGetsAShortReceipt(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		for i := range 150 {
			c.join(fmt.Sprintf("g%03d", i), "n2")
		}
		c.pass(time.Minute)
		c.join("paused", "n2")
		c.join("working", "n3")
		took := c.stop(time.Minute)
		c.acknowledge("working", "n3", wire.CallCounts{Ended: 1})
		r := took(longest)
		require.Len(t, r.Gateways, wire.MaxReceiptGateways)
		require.Equal(t, 151, r.Expired)
		require.Equal(t, "working", r.Gateways[0].Name)
		require.Contains(t, r.Summary, "paused, g000, g001 and 148 more did not acknowledge")
	})
}

func TestTotalsAreBoundedAndFreed(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("g1", "n1")
		n := c.node("n1")
		var in wire.GatewayCheckIn
		for i := range wire.MaxEndedCalls {
			in.Ended = append(in.Ended, wire.EndedCalls{Handle: identity.Handle(fmt.Sprint("ses_", i))})
		}
		c.checkIn("g1", "n1", in)
		c.pass(time.Second)
		c.acknowledge("g1", "n1", wire.CallCounts{Ended: 1})
		require.Equal(t, wire.MaxEndedCalls, n.totals)
		require.Contains(t, n.processes["g1"].ended, stopped)

		n.totals = maxTotals
		c.join("g2", "n1")
		c.checkIn("g2", "n1", in)
		require.Len(t, n.processes["g2"].ended, minTotals)

		c.commit(fsm.DeregisterGateway{Instance: "g2"})
		c.pass(keepTotals + time.Second)
		c.commit(fsm.Purge{})
		n.Observe()
		require.Zero(t, n.totals)
		require.Len(t, n.processes, 1)
	})
}

func TestOnlyProcessesThatAreSilentEverywhereAreAbandoned(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		n := c.node("n1")
		states := func() (states []string) {
			for _, g := range n.List(t.Context(), c.fsm.View(), "", 10) {
				states = append(states, fmt.Sprint(g.Name, " ", g.State, " ", g.OpenCalls))
			}
			return states
		}
		c.join("dead", "n1")
		c.join("moved", "n1")
		c.pass(MaxSilence)
		require.Empty(t, n.Abandoned(t.Context()))
		c.pass(time.Second)
		c.checkIn("moved", "n2", wire.GatewayCheckIn{Open: 3})
		require.Equal(t, []string{"dead silent 0", "moved active 3"}, states())
		c.set("n3", nil)
		require.Equal(t, []string{"dead unknown 0", "moved active 3"}, states())
		require.Equal(t, []string{"dead"}, n.Abandoned(t.Context()))
		c.start("n2", true)
		require.Empty(t, n.Abandoned(t.Context()), "n2 has lost its check-ins")
	})
}

func TestChangedSettingsRequestACheckIn(t *testing.T) {
	inCluster(t, func(t *testing.T, c *testCluster) {
		c.join("g1", "n1")
		var want uint64
		for _, body := range []fsm.Body{
			fsm.Tick{},
			fsm.CreateApplication{Application: identity.Application{Name: "files", Audience: "https://files.example.com"}},
			fsm.Tick{},
			fsm.DeleteApplication{Name: "files"},
		} {
			if index := c.commit(body).Index; body.Type() != fsm.TypeTick {
				want = index
			}
			c.node("n1").Observe()
			requested, _ := c.node("n1").Requested()
			require.Equal(t, want, requested)
		}
	})
}
