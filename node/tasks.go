package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/deputy-id/deputy/fsm"
)

const (
	// purgeEvery is how often a leader proposes to forget what has expired. Expiry itself is seen at read, so
	// this only bounds memory.
	purgeEvery = 30 * time.Second

	// purgeRounds bounds one sweep, so that a large backlog never starves other writes.
	purgeRounds = 100

	retryLeast = 50 * time.Millisecond
	retryMost  = 2 * time.Second
)

// purge forgets expired delegations, revocations and command ids while this node leads.
func (n *Node) purge(ctx context.Context) error {
	return every(ctx, purgeEvery, func() error {
		for range purgeRounds {
			if !n.cluster.IsLeader() || !n.purgeOnce(ctx) {
				break
			}
		}
		return nil
	})
}

// purgeOnce reports whether there may be more to forget.
func (n *Node) purgeOnce(ctx context.Context) (more bool) {
	result, err := n.proposer.commit(ctx, n.id, fsm.Purge{})
	if err != nil {
		n.logger.Warn("forgetting what has expired", "error", err)
		return false
	}
	purged, ok := result.Value.(*fsm.Purged)
	return ok && purged.More
}

// retry tries a step again, with growing pauses, until it is done or ctx ends. It logs the
// fifth failure and every tenth after that, as an election makes a few in a row.
func (n *Node) retry(ctx context.Context, doing string, step func(context.Context) error) error {
	pause := retryLeast
	for try := 0; ; try++ {
		err := step(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if final, ok := errors.AsType[finalError](err); ok {
			return final.error
		}
		if try%10 == 4 {
			n.logger.Info("still "+doing, "error", err)
		}
		if err := sleep(ctx, pause+rand.N(pause)); err != nil {
			return err
		}
		pause = min(2*pause, retryMost)
	}
}

// finalError is one that trying again can't mend, such as a used join token.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// sleep waits for d. It returns the cause if ctx ends first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// every calls step once in each period. It returns the first error of step, or nil when ctx ends.
func every(ctx context.Context, period time.Duration, step func() error) error {
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if err := step(); err != nil {
			return err
		}
	}
}

// watchEvery bounds how often a change of the replicated state is looked at: under load there are thousands a
// second, and none of what is watched for is urgent to the millisecond.
const watchEvery = 50 * time.Millisecond

// watch calls look with the view as it is now and after changes, until ctx ends. Where nothing changes it is
// called again after idle, since what it looks at may also depend on the clock.
func (n *Node) watch(ctx context.Context, idle time.Duration, look func(context.Context, *fsm.View)) error {
	pause := time.NewTicker(watchEvery)
	defer pause.Stop()
	for {
		changed := n.fsm.Changed() // taken first: a change while looking is looked at next
		look(ctx, n.fsm.View())
		quiet := time.NewTimer(idle)
		select {
		case <-changed:
		case <-quiet.C:
		case <-ctx.Done():
		}
		quiet.Stop()
		select {
		case <-ctx.Done():
			return nil
		case <-pause.C:
		}
	}
}
