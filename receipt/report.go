package receipt

import (
	"context"
	"errors"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	// pollWait is short, because a member does not learn that the fence has ended.
	pollWait = 200 * time.Millisecond
	// maxPolls leaves three quarters of a member's concurrent calls to other protocols.
	maxPolls = 256
)

var errBusy = errors.New("too many fences wait for gateways")

// Query asks a member how far the gateways have come with a committed index.
type Query struct {
	Index   uint64            `json:"index"`
	Handles []identity.Handle `json:"handles,omitempty"` // hashed and distinct
	After   uint64            `json:"after,omitempty"`   // the Version of the previous report; zero requests a full report
}

// Report is a member's answer. Its maps are keyed by instance.
type Report struct {
	Version      uint64                     `json:"version"`
	Acknowledged map[string]wire.CallCounts `json:"acknowledged,omitempty"`

	// Only a full report has these. They are final, because the member grants no more leases from before the index.
	Leases    map[string]time.Duration `json:"leases,omitempty"`    // time left of such leases
	Forgotten time.Duration            `json:"forgotten,omitempty"` // the same for any gateway, after the member's restart
}

// Report is a member's side of a fence. It asks this node's gateways to check in. With q.After, it waits briefly for news.
func (t *Tracker) Report(ctx context.Context, q Query) (Report, error) {
	if err := t.o.FSM.WaitApplied(ctx, q.Index); err != nil {
		return Report{}, err
	}
	if err := t.awaitChange(ctx, q.After); err != nil {
		return Report{}, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requestCheckIns(q.Index)
	view, now := t.o.FSM.View(), t.o.Now()
	r := Report{Version: t.version, Acknowledged: map[string]wire.CallCounts{}}
	if q.After == 0 {
		r.Leases, r.Forgotten = map[string]time.Duration{}, t.forgottenFor(view, now)
	}
	for instance, p := range t.processes {
		if q.After > 0 && p.version <= q.After {
			continue
		}
		if p.acknowledged >= q.Index {
			r.Acknowledged[instance] = p.count(q.Handles)
		} else if g, ok := view.Gateway(instance); ok && g.Left {
			// A deny precedes the commit, so a process can end the calls and leave without seeing the index.
			if counts := p.count(q.Handles); hasCalls(counts) {
				r.Acknowledged[instance] = counts
			}
		} else if left := p.leaseBefore(q.Index, now); left > 0 && q.After == 0 {
			r.Leases[instance] = left
		}
	}
	return r, nil
}

func (t *Tracker) awaitChange(ctx context.Context, version uint64) error {
	t.mu.Lock()
	current, changed := t.version, t.changed
	t.mu.Unlock()
	if current != version {
		return nil
	}
	select {
	case t.polls <- struct{}{}:
		defer func() { <-t.polls }()
	default:
		return errBusy
	}
	select {
	case <-changed:
	case <-time.After(pollWait):
	case <-ctx.Done():
	}
	return ctx.Err()
}
