package receipt

import (
	"context"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	// retryEvery separates failed queries to a member, and readings of the clock.
	retryEvery = 50 * time.Millisecond
	// askTimeout ends a query on a connection that hangs.
	askTimeout = time.Second
	// pausePerGateway separates queries in a large fleet, because each report visits all processes: 20 ms for 10,000.
	pausePerGateway = 2 * time.Microsecond
	// progressEvery separates interim receipts, each of which sorts all processes.
	progressEvery = 200 * time.Millisecond
)

// Collect waits until each gateway has acknowledged index or can hold no lease from before it, or until ctx ends. It counts
// the calls that the handles have ended, and returns nil if there is no gateway to report.
//
// Any node that has applied index can call it, at any later time. The leader waits less for unreachable members.
// before is the view that preceded the stop. It identifies a repeated stop, and may be nil.
func (t *Tracker) Collect(ctx context.Context, index uint64, handles []identity.Handle, before *fsm.View) *wire.Receipt {
	return t.Watch(ctx, Stop{Index: index, Handles: handles, Before: before}, nil)
}

// Stop is the subject of a receipt.
type Stop struct {
	Index   uint64
	Handles []identity.Handle
	Before  *fsm.View
	// Partial marks the counts as lower bounds, because handles or totals may be missing.
	Partial bool
}

// Watch is Collect with interim receipts. progress may be nil.
func (t *Tracker) Watch(ctx context.Context, stop Stop, progress func(*wire.Receipt)) *wire.Receipt {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	view := t.o.FSM.View()
	f := t.newFence(view, stop.Index)
	f.partial = stop.Partial
	if progress != nil {
		f.startedAt = t.o.Clock()
	}
	q := Query{Index: stop.Index, Handles: t.repeats.handlesToCount(view, stop.Before, stop.Handles)}
	reports := make(chan memberReport)
	for _, m := range view.Members() {
		go t.follow(ctx, m.ID, q, time.Duration(len(f.gateways))*pausePerGateway, reports)
	}
	clock := time.NewTicker(retryEvery) // timers pause during a suspend, and the boot clock does not
	defer clock.Stop()
	for due := f.began; len(f.waiting) > 0 && ctx.Err() == nil; {
		if now := t.o.Now(); progress != nil && now >= due {
			due = now + progressEvery
			if r := f.receipt(now, t.o.Clock()); r != nil && !r.Complete { // only the final receipt sets a time
				progress(r)
			}
		}
		select {
		case r := <-reports:
			f.merge(r, t.o.FSM.View(), t.o.Now())
		case <-clock.C:
			f.noteDepartures(t.o.FSM.View(), t.o.Now())
		case <-ctx.Done():
		}
		f.settle(t.o.Now())
	}
	return f.receipt(t.o.Now(), t.o.Clock())
}

type memberReport struct {
	Report
	member string
	full   bool
}

// follow delivers a member's reports until ctx ends.
func (t *Tracker) follow(ctx context.Context, member string, q Query, pause time.Duration, reports chan<- memberReport) {
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, askTimeout)
		r, err := t.o.Ask(attempt, member, q)
		cancel()
		if err != nil {
			q.After = 0 // versions restart with the member
			wait(ctx, retryEvery)
			continue
		}
		select {
		case reports <- memberReport{r, member, q.After == 0}:
		case <-ctx.Done():
		}
		q.After = r.Version
		wait(ctx, pause.Truncate(time.Millisecond))
	}
}

func wait(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
