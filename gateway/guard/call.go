package guard

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/deputy-id/deputy/gateway/spool"
	"github.com/deputy-id/deputy/gateway/uplink"
	"github.com/deputy-id/deputy/identity"
)

// ErrTimeout is the cause for Cancel when a call has been idle for too long.
var ErrTimeout = errors.New("the call was idle for too long")

var (
	errShutdown = errors.New("the gateway is shutting down")
	errExpired  = errors.New("the token has expired")
)

// Call is an admitted call.
type Call struct {
	ID     string
	Caller *Caller

	route     *Route
	open      *uplink.Call
	began     time.Time
	listening bool
	slot      *quota // load.mu guards it
	expiry    *time.Timer
	ticket    spool.Ticket
	recorded  bool
}

// Outcome describes the end of a call.
type Outcome struct {
	Code   identity.Code // "": success
	Status int           // of the tool's HTTP response, if there was one
	// Interrupted is true if the whole request had reached the tool, and its response was unfinished. Receipts count only such calls.
	Interrupted   bool
	AskedToCancel bool // the tool has accepted a cancellation
	Unknown       bool // with Interrupted: the tool may have finished earlier, unobserved
}

// Context ends when the call must end. Ended then gives the reason.
func (c *Call) Context() context.Context { return c.open.Context() }

// Cancel ends the call's context.
func (c *Call) Cancel(cause error) { c.open.Cancel(cause) }

// EndAtShutdown marks a call that no agent waits for. A shutdown ends it at once, like a listening stream.
func (c *Call) EndAtShutdown() {
	l := c.route.guard.load
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.listening = true; l.idle != nil {
		c.Cancel(errShutdown)
	}
}

// Detach frees the slot of a call whose work continues without a connection. If it returns false, finish the call.
func (c *Call) Detach() bool { return c.route.guard.load.detach(c) }

// Listen sets Request.Listening after the admission.
func (c *Call) Listen() {
	c.EndAtShutdown()
	c.expiry = time.AfterFunc(time.Until(c.Caller.Claims.ExpiresAt().Time()), func() { c.Cancel(errExpired) })
}

// AwaitLease must precede each write to the agent. It blocks while the gateway has no lease, and fails if the call must end.
func (c *Call) AwaitLease() error { return c.open.AwaitLease() }

// Ended explains why the call must end, or returns nil. Its status is never 401 or 503: clients repeat such requests by
// themselves, and the tool may have run.
func (c *Call) Ended() *Refusal {
	cause := context.Cause(c.Context())
	ended := func(status int, code identity.Code, reason string) *Refusal {
		return &Refusal{Status: status, Code: code, CallID: c.ID, Message: "Deputy ended this call because " + reason + "; the tool may finish what it has started"}
	}
	switch {
	case cause == nil:
		return nil
	case errors.Is(cause, uplink.ErrStopped):
		return ended(http.StatusForbidden, CodeStopped, "its session was stopped")
	case errors.Is(cause, uplink.ErrLeaseLost):
		return ended(http.StatusGatewayTimeout, CodeLeaseLost, "the gateway cannot reach the cluster")
	case errors.Is(cause, ErrTimeout):
		return ended(http.StatusGatewayTimeout, CodeTimeout, cause.Error())
	case errors.Is(cause, errShutdown):
		return ended(http.StatusBadGateway, CodeShutdown, cause.Error())
	case errors.Is(cause, errExpired):
		return ended(http.StatusForbidden, CodeExpired, cause.Error())
	}
	return ended(http.StatusBadGateway, CodeAgentLeft, "the agent cancelled it")
}

// Finish records the outcome. Call it exactly once, when nothing more can reach the tool: the receipt of a stop waits for it.
func (c *Call) Finish(o Outcome) {
	r := c.route
	if c.expiry != nil {
		c.expiry.Stop()
	}
	if c.recorded {
		now := time.Now()
		r.guard.spool.Finish(c.ticket, spool.Outcome{Time: identity.InstantOf(now), Reason: string(o.Code), Status: o.Status, AskedToCancel: o.AskedToCancel})
		r.countCall(o.Code, now.Sub(c.began))
	}
	c.open.Close(uplink.Ending{Interrupted: o.Interrupted && c.recorded, AskedToCancel: o.AskedToCancel && c.recorded, Unknown: o.Unknown})
	r.guard.load.leave(c)
}
