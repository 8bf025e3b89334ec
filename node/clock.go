package node

import (
	"context"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
)

// newClockGuard holds this node's clock against FSM time, and before its first stamp against the other voters'.
func (n *Node) newClockGuard() *cluster.ClockGuard {
	return cluster.NewClockGuard(cluster.ClockOptions{
		Agreed: func() time.Time { return n.fsm.View().Time().Time() },
		Wall:   n.o.Clock,
		Boot:   cluster.BootTime,
		Voters: n.otherVoters,
		Ask: func(ctx context.Context, id string) (time.Time, error) {
			theirs, err := n.rpc.clock.call(ctx, id, nil)
			return theirs.Time(), err
		},
	})
}

func (n *Node) serveClock(context.Context, cluster.Member, raw) (identity.Instant, error) {
	return n.now(), nil
}

// clockError is a ClockGuard's error in the one vocabulary.
func clockError(err error) error {
	return identity.Errorf(identity.CodeNotFresh, "%w", err).WithHint("set this machine's clock by NTP; until then ask another node")
}
