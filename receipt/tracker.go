// Package receipt proves that a stop has reached the gateways, and counts the calls that it ended.
//
// Each node records the check-ins that it serves in memory. For a fence, one node merges the reports of all members.
// The package has no transport or clock of its own. node/DESIGN.md contains the proof.
package receipt

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// Options connect a Tracker to its node.
type Options struct {
	FSM *fsm.FSM
	// Restarted is true if an earlier process of this node may have granted leases.
	Restarted bool
	// Ask calls Report at a member, which may be this node. It returns soon after ctx ends.
	Ask func(ctx context.Context, member string, q Query) (Report, error)
	// Survey calls Presence at all members. It returns nil for a member that does not answer.
	Survey func(ctx context.Context, instances []string) []*Presence
	// LastAsked returns the boot time of a member's latest lease request. Only the leader knows it.
	LastAsked func(member string) (time.Duration, bool)

	Now   func() time.Duration // since boot
	Clock func() time.Time
}

// Tracker is one node's knowledge of the gateways. It is safe for concurrent use.
type Tracker struct {
	o       Options
	started time.Duration
	polls   chan struct{} // one element for each waiting Report
	request atomic.Pointer[checkInRequest]
	repeats repeats

	mu        sync.Mutex
	processes map[string]*process // by instance
	totals    int                 // entries in all processes' ended
	version   uint64              // increases with each new acknowledgement
	changed   chan struct{}       // closed when version increases
	settings  [3]uint64
	swept     time.Duration
}

// New returns a Tracker without any check-ins.
func New(o Options) *Tracker {
	t := &Tracker{
		o: o, started: o.Now(), polls: make(chan struct{}, maxPolls), processes: map[string]*process{}, version: 1, changed: make(chan struct{}),
		repeats: repeats{first: map[identity.Handle]identity.Handle{}},
	}
	t.request.Store(&checkInRequest{superseded: make(chan struct{})})
	return t
}

type checkInRequest struct {
	index      uint64
	superseded chan struct{}
}

// Requested returns the latest index that gateways should acknowledge at once, and a channel that closes when it increases.
func (t *Tracker) Requested() (uint64, <-chan struct{}) {
	r := t.request.Load()
	return r.index, r.superseded
}

// requestCheckIns wakes the gateways' streams. The caller holds mu.
func (t *Tracker) requestCheckIns(index uint64) {
	if index > t.request.Load().index {
		close(t.request.Swap(&checkInRequest{index, make(chan struct{})}).superseded)
	}
}

// sweepEvery limits how often Observe visits all processes.
const sweepEvery = 30 * time.Second

// Observe requests check-ins if the gateways' settings have changed, and frees memory. Call it after the state changes.
func (t *Tracker) Observe() {
	t.mu.Lock()
	defer t.mu.Unlock()
	view, now := t.o.FSM.View(), t.o.Now()
	settings := view.GatewaySettingsVersion()
	if settings != t.settings && view.HasGateways() {
		t.requestCheckIns(view.Index())
	}
	t.settings = settings
	if now-t.swept < sweepEvery {
		return
	}
	t.swept, t.totals = now, 0
	for instance, p := range t.processes {
		if _, ok := view.Gateway(instance); !ok {
			delete(t.processes, instance)
			continue
		}
		p.expireTotals(now)
		t.totals += len(p.ended)
	}
}

// forgottenFor returns how long leases from this node's previous process may still run.
func (t *Tracker) forgottenFor(view *fsm.View, now time.Duration) time.Duration {
	if !t.o.Restarted {
		return 0
	}
	return max(0, t.started+withDrift(view.LeaseBound())-now)
}

// withDrift returns how long a lease may last on another machine's clock.
func withDrift(lease time.Duration) time.Duration { return lease + cluster.LeaseDrift(lease) }
