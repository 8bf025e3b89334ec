package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/receipt"
)

func (n *Node) newGatewayTracker() *receipt.Tracker {
	return receipt.New(receipt.Options{
		FSM: n.fsm, Restarted: n.cluster.HasState(), LastAsked: n.lastAsked, Now: cluster.BootTime, Clock: n.o.Clock,
		Ask: func(ctx context.Context, member string, q receipt.Query) (receipt.Report, error) {
			return n.rpc.gatewayReport.call(ctx, member, q)
		},
		Survey: func(ctx context.Context, instances []string) []*receipt.Presence {
			return gather(ctx, n, askWait, askWaitDead, func(ctx context.Context, member string) *receipt.Presence {
				presence, _ := n.rpc.gatewayPresence.ask(ctx, member, instances)
				return presence
			})
		},
	})
}

func (n *Node) serveGatewayReport(ctx context.Context, _ cluster.Member, q receipt.Query) (receipt.Report, error) {
	return n.gateways.Report(ctx, q)
}

func (n *Node) serveGatewayPresence(_ context.Context, _ cluster.Member, instances []string) (*receipt.Presence, error) {
	return n.gateways.Presence(instances), nil
}

func (n *Node) watchGatewaySettings(ctx context.Context) error {
	return n.watch(ctx, time.Minute, func(context.Context, *fsm.View) { n.gateways.Observe() })
}

// forgetAbandonedGateways retires silent processes while this node leads.
func (n *Node) forgetAbandonedGateways(ctx context.Context) error {
	return gatewaySweeper{n.id, n.cluster.IsLeader, n.gateways.Abandoned, n.proposer.commit, n.logger}.run(ctx)
}

type gatewaySweeper struct {
	node      string
	leads     func() bool
	abandoned func(context.Context) []string
	commit    func(ctx context.Context, by string, body fsm.Body) (fsm.Result, error)
	logger    *slog.Logger
}

func (s gatewaySweeper) run(ctx context.Context) error {
	return every(ctx, receipt.MaxSilence/12, func() error {
		if !s.leads() {
			return nil
		}
		for instances := range slices.Chunk(s.abandoned(ctx), fsm.MaxBatch) {
			var batch fsm.Batch
			for _, instance := range instances {
				batch.Bodies = append(batch.Bodies, fsm.ForgetGateway{Instance: instance})
			}
			if _, err := s.commit(ctx, s.node, batch); err != nil {
				s.logger.Warn("forgetting silent gateway processes", "error", err)
				break
			}
			s.logger.Info("forgot silent gateway processes", "count", len(instances))
		}
		return nil
	})
}
