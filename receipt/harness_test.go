package receipt

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
	"github.com/deputy-id/deputy/test/virtualtime"
)

const (
	testLease = 10 * time.Second
	longest   = 12 * time.Second // with drift
	owner     = "tok_gateway"
	stopped   = identity.Handle("ses_stopped")
)

// testCluster is three trackers on one state machine, in virtual time. n1 collects.
type testCluster struct {
	t     *testing.T
	fsm   *fsm.FSM
	began time.Time
	asked map[string]time.Duration // what a leader would know

	mu    sync.Mutex
	nodes map[string]*Tracker // nil: unreachable
}

func inCluster(t *testing.T, test func(*testing.T, *testCluster)) {
	virtualtime.Test(t, func(t *testing.T) {
		c := &testCluster{
			t: t, fsm: fsm.New(fsm.Options{Revocations: revocation.NewSet()}), began: time.Now().Add(-time.Hour),
			asked: map[string]time.Duration{}, nodes: map[string]*Tracker{},
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			admit := fsm.AdmitMember{Member: identity.Member{ID: id, Key: []byte(id), ClusterAddr: id + ":1"}}
			if id != "n1" {
				admit.JoinTokenHash = []byte(id)
				c.commit(fsm.CreateJoinToken{JoinToken: identity.JoinToken{ID: id, Hash: []byte(id), Expires: identity.InstantOf(time.Now().Add(time.Hour))}})
			}
			c.commit(admit)
			c.start(id, false)
		}
		test(t, c)
	})
}

func (c *testCluster) now() time.Duration { return time.Since(c.began) }

func (c *testCluster) pass(d time.Duration) { wait(c.t.Context(), d) }

func (c *testCluster) start(id string, restarted bool) {
	c.set(id, New(Options{
		FSM: c.fsm, Restarted: restarted, Now: c.now, Clock: time.Now,
		LastAsked: func(member string) (time.Duration, bool) { return c.asked[member], c.asked[member] > 0 },
		Ask: func(ctx context.Context, member string, q Query) (Report, error) {
			if n := c.node(member); n != nil {
				return n.Report(ctx, q)
			}
			return Report{}, errors.New("unreachable")
		},
		Survey: func(_ context.Context, instances []string) []*Presence {
			all := make([]*Presence, 3)
			for i, member := range []string{"n1", "n2", "n3"} {
				if n := c.node(member); n != nil {
					all[i] = n.Presence(instances)
				}
			}
			return all
		},
	}))
}

func (c *testCluster) set(id string, n *Tracker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[id] = n
}

func (c *testCluster) node(id string) *Tracker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[id]
}

func (c *testCluster) commit(body fsm.Body) fsm.Result {
	c.t.Helper()
	entry, err := fsm.Encode(fsm.Command{Time: identity.InstantOf(time.Now()), By: owner, Body: body})
	require.NoError(c.t, err)
	result := c.fsm.Apply(&raft.Log{Index: c.fsm.Applied() + 1, Data: entry}).(fsm.Result)
	require.Nil(c.t, result.Err)
	return result
}

// join registers a gateway, which takes a lease from a node.
func (c *testCluster) join(name, node string, replaces ...string) {
	c.commit(fsm.RegisterGateway{Instance: name, Name: name, Replaces: replaces})
	c.checkIn(name, node, wire.GatewayCheckIn{})
}

func (c *testCluster) checkIn(name, node string, in wire.GatewayCheckIn) uint64 {
	c.t.Helper()
	sequence, err := c.node(node).CheckIn(name, owner, &in, testLease)
	require.NoError(c.t, err)
	return sequence
}

func (c *testCluster) acknowledge(name, node string, counts wire.CallCounts) {
	c.checkIn(name, node, wire.GatewayCheckIn{Acknowledged: c.fsm.Applied(), Sequence: 1, Ended: []wire.EndedCalls{
		{Handle: stopped, CallCounts: counts}, {Handle: "ses_other", CallCounts: wire.CallCounts{Ended: 1000}},
	}})
}

// stop starts a fence. The returned function checks how long the fence took, and returns its receipt.
func (c *testCluster) stop(timeout time.Duration) func(want time.Duration) *wire.Receipt {
	index, began, done := c.commit(fsm.Tick{}).Index, c.now(), make(chan time.Duration, 1)
	var receipt *wire.Receipt
	go func() {
		ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
		defer cancel()
		receipt = c.node("n1").Collect(ctx, index, []identity.Handle{stopped, stopped}, nil)
		done <- c.now() - began
	}()
	virtualtime.Wait()
	return func(want time.Duration) *wire.Receipt {
		c.t.Helper()
		require.Equal(c.t, want, <-done)
		return receipt
	}
}
