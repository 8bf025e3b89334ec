package receipt

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	// maxLeases bounds the running leases of one process. It gains about one with each renewal of the node's own lease.
	maxLeases = 64
	// maxTotals bounds the totals of ended calls at one node to about 20 MB. Beyond it, each process still keeps minTotals,
	// so that a busy gateway cannot erase the counts of the others.
	maxTotals = 100_000
	minTotals = 8
	// keepTotals is how long a repeated stop can report the same calls.
	keepTotals = 15 * time.Minute
)

// process is what this node remembers of one gateway process. Times are on the boot clock.
type process struct {
	leases       []lease
	checkedIn    time.Duration
	open         int64
	acknowledged uint64
	version      uint64 // of the Tracker, when acknowledged or ended last changed
	sequence     uint64
	ended        map[identity.Handle]total
}

// lease lets a gateway act on the state at index applied, or a later one.
type lease struct {
	applied uint64
	until   time.Duration
}

type total struct {
	wire.CallCounts
	received time.Duration
}

// CheckIn records a check-in and a lease of at most validFor. It returns the sequence number of the ended calls that this
// node has. The caller must read the lease's state after CheckIn returns.
func (t *Tracker) CheckIn(instance, token string, in *wire.GatewayCheckIn, validFor time.Duration) (uint64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// The view is read under the lock. A report for an index thus contains this lease, or this lease contains the index.
	view, now := t.o.FSM.View(), t.o.Now()
	g, ok := view.Gateway(instance)
	if !ok || !g.Retired.IsZero() {
		return 0, identity.Errorf(identity.CodeNotFound, "gateway process %.64q is not registered", instance).WithHint("register it: POST /api/v1/gateways")
	}
	if err := g.CheckOwner(token); err != nil {
		return 0, err
	}
	p := t.processes[g.Instance]
	if p == nil {
		p = new(process)
		t.processes[g.Instance] = p
	}
	p.checkedIn, p.open = now, in.Open
	if validFor > 0 {
		p.grant(lease{view.Index(), now + withDrift(validFor)}, now)
	}
	if in.After > p.sequence {
		return p.sequence, nil // an acknowledgement without all ended calls would give a wrong count
	}
	others := t.totals - len(p.ended)
	p.addTotals(in.Ended, now, max(minTotals, min(wire.MaxEndedCalls, maxTotals-others)))
	t.totals, p.sequence = others+len(p.ended), max(p.sequence, in.Sequence)
	if in.Log == view.Log() && (in.Acknowledged > p.acknowledged || len(in.Ended) > 0) {
		t.version++
		p.acknowledged, p.version = max(p.acknowledged, in.Acknowledged), t.version
		close(t.changed)
		t.changed = make(chan struct{})
	}
	return p.sequence, nil
}

// grant keeps leases ascending by index and by end. If the list is full, the last lease is extended, which errs towards waiting.
func (p *process) grant(l lease, now time.Duration) {
	p.leases = slices.DeleteFunc(p.leases, func(old lease) bool { return old.until <= now })
	if n := len(p.leases); n > 0 {
		if last := &p.leases[n-1]; n == maxLeases || l.applied == last.applied || l.until <= last.until {
			last.until = max(last.until, l.until)
			return
		}
	}
	p.leases = append(p.leases, l)
}

// leaseBefore returns how long the process may still act on state before index.
func (p *process) leaseBefore(index uint64, now time.Duration) (left time.Duration) {
	for _, l := range p.leases {
		if l.applied < index {
			left = max(left, l.until-now)
		}
	}
	return left
}

// addTotals merges totals, and drops the oldest ones beyond limit.
func (p *process) addTotals(ended []wire.EndedCalls, now time.Duration, limit int) {
	if len(ended) == 0 {
		return
	}
	if p.ended == nil {
		p.ended = map[identity.Handle]total{}
	}
	for _, e := range ended[max(0, len(ended)-limit):] {
		p.ended[e.Handle] = total{larger(p.ended[e.Handle].CallCounts, e.CallCounts), now}
	}
	if excess := len(p.ended) - limit; excess > 0 {
		byAge := func(a, b identity.Handle) int { return cmp.Compare(p.ended[a].received, p.ended[b].received) }
		for _, h := range slices.SortedFunc(maps.Keys(p.ended), byAge)[:excess] {
			delete(p.ended, h)
		}
	}
}

// expireTotals copies the map after deletions, because a map never shrinks.
func (p *process) expireTotals(now time.Duration) {
	before := len(p.ended)
	maps.DeleteFunc(p.ended, func(_ identity.Handle, t total) bool { return now-t.received > keepTotals })
	if len(p.ended) < before {
		p.ended = maps.Collect(maps.All(p.ended))
	}
}

func (p *process) count(handles []identity.Handle) (counts wire.CallCounts) {
	if len(p.ended) == 0 {
		return counts
	}
	for _, h := range handles {
		counts = sum(counts, p.ended[h].CallCounts)
	}
	return counts
}

// larger merges two versions of one total. Totals only grow, so repeated and reordered messages count nothing twice.
func larger(a, b wire.CallCounts) wire.CallCounts {
	return wire.CallCounts{Ended: max(a.Ended, b.Ended), AskedToCancel: max(a.AskedToCancel, b.AskedToCancel), Unknown: max(a.Unknown, b.Unknown)}
}

func sum(a, b wire.CallCounts) wire.CallCounts {
	return wire.CallCounts{Ended: a.Ended + b.Ended, AskedToCancel: a.AskedToCancel + b.AskedToCancel, Unknown: a.Unknown + b.Unknown}
}

func hasCalls(c wire.CallCounts) bool { return c != wire.CallCounts{} }
