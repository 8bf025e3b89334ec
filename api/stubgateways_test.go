package api

import (
	"context"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/receipt"
)

// newGatewayTracker returns a real tracker that takes its node for the whole cluster.
func newGatewayTracker(n *node, clock func() time.Time) (tracker *receipt.Tracker) {
	return receipt.New(receipt.Options{
		FSM: n.fsm, Now: cluster.BootTime, Clock: clock,
		LastAsked: func(string) (time.Duration, bool) { return 0, false },
		Ask: func(ctx context.Context, _ string, q receipt.Query) (receipt.Report, error) {
			return tracker.Report(ctx, q)
		},
		Survey: func(_ context.Context, instances []string) []*receipt.Presence {
			return []*receipt.Presence{tracker.Presence(instances)}
		},
	})
}
