package node

import (
	"context"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
)

func (n *Node) leaseOptions() cluster.LeaseOptions {
	return cluster.LeaseOptions{
		Changed:     n.fsm.Changed,
		Wall:        time.Now,
		Size:        func() int { return len(n.fsm.View().Members()) },
		Ask:         func(ctx context.Context) (uint64, error) { return n.rpc.tick.callLeader(ctx, nil) },
		WaitApplied: n.fsm.WaitApplied,
		Confirm:     n.cluster.ConfirmState,
		Member: func() bool {
			m, ok := n.fsm.View().Member(n.id)
			// Before the log has been replayed the table is empty; then the tick decides, which only members get.
			return len(n.fsm.View().Members()) == 0 || (ok && m.Removed.IsZero() && m.Barred.IsZero())
		},
		Applied: n.fsm.Applied,
		CheckClock: func(sinceAsked time.Duration) error {
			if err := n.proposer.clock.Agree(sinceAsked); err != nil {
				return clockError(err)
			}
			return nil
		},
		Duration: n.leaseDuration,
		Now:      cluster.BootTime,
		Glance:   cluster.NewGlance(),
		Renew:    n.o.LeaseRenewal,
	}
}

// leaseDuration is Δ as it is replicated.
func (n *Node) leaseDuration() time.Duration {
	if millis := n.fsm.View().Settings().LeaseMillis; millis > 0 {
		return time.Duration(millis) * time.Millisecond
	}
	return identity.DefaultLeaseMillis * time.Millisecond
}

// serveTick is the leader's side of a lease round. That the member has asked is noted before the tick is proposed:
// a fence that is raised in between must know of the lease that may come of it.
func (n *Node) serveTick(ctx context.Context, from cluster.Member, _ raw) (uint64, error) {
	term, leads := n.cluster.LeadsIn()
	if !leads || !n.proposer.IsLeader() {
		return 0, cluster.ErrNotLeader
	}
	if err := n.grants.Asked(term, from.ID); err != nil {
		return 0, err
	}
	return n.ticks.Commit(ctx)
}

// leaseBound is the longest lease that any member may hold.
func (n *Node) leaseBound() time.Duration { return n.fsm.View().LeaseBound() }

// LeaseState describes this node's lease for operators.
func (n *Node) LeaseState() cluster.LeaseState { return n.lease.State() }

// exposeLease registers the lease's metrics. Every series exists from the start.
func (n *Node) exposeLease() {
	factory := promauto.With(n.o.Registerer)
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "deputy_lease_remaining_seconds",
		Help: "How long this node may still answer without another lease round; 0: it answers not-fresh.",
	}, func() float64 { return n.lease.Remaining().Seconds() })
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "deputy_lease_age_seconds",
		Help: "Age of the state that this node's lease proves; 0 without a lease.",
	}, func() float64 { return n.lease.State().Age.Seconds() })
	for _, reason := range cluster.LeaseLosses() {
		factory.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "deputy_lease_missing",
			Help:        "1 while this node holds no lease, for the reason in the label.",
			ConstLabels: prometheus.Labels{"reason": reason},
		}, func() float64 {
			state := n.lease.State()
			if !state.Held && strings.HasPrefix(state.Reason, reason) {
				return 1
			}
			return 0
		})
	}
}
