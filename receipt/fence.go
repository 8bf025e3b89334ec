package receipt

import (
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	// departureWait is how long a fence waits for the last counts of a process that has deregistered.
	departureWait = 100 * time.Millisecond
	// clockSkew is the largest difference between the clocks of two leaders.
	clockSkew = 4 * time.Second
)

// fence is the progress of one index at the gateways. Times are on this node's boot clock.
type fence struct {
	index    uint64
	began    time.Duration
	gateways map[string]*gateway
	waiting  []*gateway
	// successors holds the registration times of later processes. The fence does not wait for their counts, so it must name
	// the processes that they replaced at those times.
	successors map[identity.Instant]bool

	// Until these times, any gateway may hold a lease from before the index.
	unreported map[string]time.Duration // by member without a report
	forgotten  time.Duration            // from restarted members

	partial   bool
	startedAt time.Time // began on the wall clock; zero if the receipt needs no countdowns
}

type gateway struct {
	*fsm.Gateway
	state    string
	settled  time.Duration
	counts   wire.CallCounts
	until    time.Duration // the end of its last reported lease from before the index
	departed time.Duration // when the wait for a deregistered process ends; zero for others
}

func (t *Tracker) newFence(view *fsm.View, index uint64) *fence {
	now, longest := t.o.Now(), withDrift(view.LeaseBound())
	f := &fence{index: index, began: now, gateways: map[string]*gateway{}, unreported: map[string]time.Duration{}}
	for _, m := range view.AllMembers() {
		if !m.Removed.IsZero() {
			// A member gives its own lease up when it is removed, but the leases of its gateways continue.
			if left := longest + clockSkew - view.Time().Sub(m.Removed); left > 0 {
				f.unreported[m.ID] = now + min(left, longest)
			}
		} else if asked, ok := t.o.LastAsked(m.ID); ok {
			f.unreported[m.ID] = asked + longest
		} else {
			f.unreported[m.ID] = now + longest
		}
	}
	f.successors = map[identity.Instant]bool{}
	for _, row := range view.Gateways("", fsm.MaxGateways) {
		// Only a node's lease from before the retirement can cover a retired process, even at an unreachable member.
		if !row.Retired.IsZero() && view.Time().Sub(row.Retired) > longest+clockSkew {
			continue
		}
		if row.Index < index { // only a node that has applied the index knows a later process
			g := &gateway{Gateway: row, state: wire.NodeWaiting}
			f.gateways[row.Instance], f.waiting = g, append(f.waiting, g)
		} else {
			f.successors[row.Registered] = true
		}
	}
	return f
}

func (f *fence) merge(r memberReport, view *fsm.View, now time.Duration) {
	for instance, counts := range r.Acknowledged {
		g := f.gateways[instance]
		if g == nil { // a later process matters if it reports the calls of its predecessor
			row, ok := view.Gateway(instance)
			if !ok || !hasCalls(counts) {
				continue
			}
			g = &gateway{Gateway: row}
			f.gateways[instance] = g
		}
		if g.counts = larger(g.counts, counts); g.state != wire.NodeFenced {
			g.state, g.settled = wire.NodeFenced, now
		}
	}
	limit, first := f.unreported[r.member]
	if !first || !r.full {
		return
	}
	delete(f.unreported, r.member)
	if r.Forgotten > 0 {
		f.forgotten = max(f.forgotten, min(limit, now+r.Forgotten))
	}
	for instance, left := range r.Leases {
		if g := f.gateways[instance]; g != nil {
			g.until = max(g.until, min(limit, now+left))
		}
	}
}

func (f *fence) noteDepartures(view *fsm.View, now time.Duration) {
	for _, g := range f.waiting {
		if row, ok := view.Gateway(g.Instance); ok && row.Left && g.departed == 0 {
			g.Gateway, g.departed = row, now+departureWait
		}
	}
}

// settle ends the wait for gateways that have acknowledged, have left, or can hold no lease from before the index.
func (f *fence) settle(now time.Duration) {
	unknownUntil := f.unknownUntil()
	f.waiting = slices.DeleteFunc(f.waiting, func(g *gateway) bool {
		if g.state == wire.NodeWaiting && (now >= max(g.until, unknownUntil) || g.departed > 0 && now >= g.departed) {
			g.state, g.settled = wire.NodeLeaseExpired, now
		}
		return g.state != wire.NodeWaiting
	})
}

// unknownUntil returns the end of all leases that no report lists.
func (f *fence) unknownUntil() time.Duration {
	until := f.forgotten
	for _, limit := range f.unreported {
		until = max(until, limit)
	}
	return until
}

// reported lists the gateways of the receipt. It omits retired ones that could accept no call when the fence began,
// unless they were replaced after the stop.
func (f *fence) reported() (list []*gateway) {
	unknownUntil := f.unknownUntil()
	for _, g := range f.gateways {
		if g.Retired.IsZero() || hasCalls(g.counts) || !g.Left && (f.successors[g.Retired] || max(g.until, unknownUntil) > f.began) {
			list = append(list, g)
		}
	}
	return list
}
