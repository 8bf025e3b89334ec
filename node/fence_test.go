package node

import (
	"context"
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
)

// member is a node's end of fences, with a log of its own that nobody writes to but the test.
func member() *Node {
	revoked := revocation.NewSet()
	n := &Node{revoked: revoked, journal: revocation.NewJournal(revoked)}
	n.fsm = fsm.New(fsm.Options{Revocations: revoked, Logger: slog.New(slog.DiscardHandler)})
	n.lease = cluster.NewLease(cluster.LeaseOptions{})
	return n
}

func (n *Node) applyTick(t *testing.T, index uint64) {
	t.Helper()
	tick, err := fsm.Encode(fsm.Command{Time: 1, By: "n1", Body: fsm.Tick{}})
	require.NoError(t, err)
	n.fsm.Apply(&raft.Log{Index: index, Type: raft.LogCommand, Data: tick})
}

func TestFenceIsFinalHereBeforeItIsAcknowledged(t *testing.T) {
	n := member()
	const handle = identity.Handle("agt_mailer#7")
	body := fence{Index: 9, Entries: []fenceEntry{{handle, 5000}}}
	// The log has not come here yet, and the deny that was said before has run out.
	over, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := n.serveFence(over, cluster.Member{}, body)
	require.ErrorIs(t, err, context.Canceled)
	n.revoked.PurgeProvisional(identity.Instant(1 << 46))
	require.True(t, n.revoked.Revoked(handle), "it is felt at once, and stays")
}

func TestFenceForAStateIsNotAcknowledgedBeforeThatStateIsServed(t *testing.T) {
	n := member()
	body := fence{Index: 9, Entries: []fenceEntry{{"agt_mailer#7", 5000}}}
	n.applyTick(t, 8)
	over, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := n.serveFence(over, cluster.Member{}, body)
	require.ErrorIs(t, err, context.Canceled)
	n.applyTick(t, 9)
	_, err = n.serveFence(t.Context(), cluster.Member{}, body)
	require.NoError(t, err)
}
