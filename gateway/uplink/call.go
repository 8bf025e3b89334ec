package uplink

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// Causes of a call's context.
var (
	// ErrStopped reports that a handle of the call's token was revoked or denied.
	ErrStopped = errors.New("the session was stopped")
	// ErrLeaseLost reports that the gateway can no longer learn of a stop: the grace period is over, or the cluster was restored.
	ErrLeaseLost = errors.New("the gateway has lost its lease")
)

// Call is a call in progress. It can be stopped until Close, even after its token has expired.
type Call struct {
	table  *table
	ctx    context.Context
	cancel context.CancelCauseFunc
	// The context keeps only its first cause, which may be another one.
	stopped, abandoned atomic.Bool

	// table.mu guards these.
	token     *token          // nil after Close
	position  int             // in token.calls
	stoppedBy identity.Handle // hidden; "" if no stop found the call open
}

// Ending describes a call at its end.
type Ending struct {
	Interrupted   bool // it had reached the tool and was unfinished
	AskedToCancel bool // the tool received a cancellation
	Unknown       bool // with Interrupted: it may have finished unobserved before the stop
}

// Open registers a call with claims from Validate. Check must follow before anything reaches the tool, and Close in every case.
func (u *Uplink) Open(ctx context.Context, claims *client.Claims) *Call {
	c := &Call{table: u.table}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	u.table.add(c, claims)
	return c
}

// Context ends with its parent, at Close, or with the cause ErrStopped, ErrLeaseLost or the one given to Cancel.
func (c *Call) Context() context.Context { return c.ctx }

// Cancel ends the context. The call stays open until Close.
func (c *Call) Cancel(cause error) { c.cancel(cause) }

// Check returns nil if the call may go to the tool now. Otherwise it returns ErrStopped, or an error that wraps client.ErrNotFresh.
func (c *Call) Check() error {
	return c.table.validator.UnderLease(func() error {
		switch {
		case c.stopped.Load():
			return ErrStopped
		case c.abandoned.Load():
			return fmt.Errorf("%w: %w", client.ErrNotFresh, ErrLeaseLost)
		}
		return nil
	})
}

// AwaitLease returns nil once a lease shows that the call is not stopped. If the context ends first, it returns the cause.
func (c *Call) AwaitLease() error {
	for c.ctx.Err() == nil {
		if c.Check() == nil {
			return nil
		}
		_ = c.table.validator.Ready(c.ctx) // fails only when the context ends
	}
	return context.Cause(c.ctx)
}

// Close reports that nothing more can reach the tool. The acknowledgement of a stop waits for it. Further calls have no effect.
func (c *Call) Close(ending Ending) {
	c.cancel(nil)
	c.table.remove(c, ending)
}

func (c *Call) stop() {
	c.cancel(ErrStopped)
	c.stopped.Store(true)
}

func (c *Call) abandon() {
	c.cancel(ErrLeaseLost)
	c.abandoned.Store(true)
}
