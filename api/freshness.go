package api

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	// readWait is how long a request waits for this node to reach an index that the client has seen.
	readWait = 500 * time.Millisecond
	// maxAhead is how far ahead of this node such an index may be for waiting to make sense: far more than a
	// cluster writes in readWait, and than an honest client can have seen.
	maxAhead = 1_000_000
	// MaxWaiters bounds the requests that wait at a time. Each holds a goroutine and its buffers.
	MaxWaiters = 1024
	// maxAnonymousWaiters is how many of them may be of callers that this node does not know, or not yet.
	maxAnonymousWaiters = MaxWaiters / 4
)

// ReadState notes the lease, and then takes the time and the state that the request is answered from. The order is
// what makes the lease prove something of them.
func (a *API) ReadState(c *Call) {
	c.lease = a.Freshness.Lease()
	c.now = a.Now()
	c.view = a.FSM.View()
}

// RequireLease holds the call to the lease that it noted. Without that lease neither yes nor no may be said, so it is
// asked as the last thing.
func (a *API) RequireLease(c *Call) error { return a.Freshness.Fresh(c.lease) }

// holdToLease holds what run made of the request to the lease. A refusal that was decided from the state of a node
// without a lease is not sent: a client would take "unknown" or "forbidden" as final, where another node
// knows better. An answer of a node without a lease goes out with a mark; those that may not go out at
// all, the handlers keep back themselves.
func (a *API) holdToLease(c *Call, refusal error) error {
	if !c.consulted || c.settled {
		return refusal
	}
	if c.revealsState(refusal) && c.outcome.index == 0 {
		c.SetIndex(c.view.Index())
	}
	if refusal == nil {
		if (c.route.Kind == KindRead || c.route.Kind == KindWrite) && a.RequireLease(c) != nil {
			c.ctx.Response.Header.Set(wire.HeaderFresh, "false")
		}
		return nil
	}
	if !restsOnState(AsError(refusal).Code) {
		return refusal
	}
	if lapsed := a.RequireLease(c); lapsed != nil {
		return lapsed
	}
	return refusal
}

// revealsState reports whether the answer is one by which the client learns of the state: what was read, or why a write
// was not made. A client that sends the index with its next request never reads older state.
func (c *Call) revealsState(refusal error) bool {
	if c.caller.ID() == "" {
		return false
	}
	if refusal == nil {
		return c.route.Kind == KindRead
	}
	return (c.route.Kind == KindRead || c.route.Kind == KindWrite) && restsOnState(AsError(refusal).Code)
}

// restsOnState reports whether a refusal with the code may come out otherwise at a node that knows more. What
// is not named here does.
func restsOnState(code identity.Code) bool {
	switch code {
	case identity.CodeInvalid, identity.CodeValidation, identity.CodeTooLarge, identity.CodeHeadersTooLarge,
		identity.CodeMethodNotAllowed, identity.CodeUnsupportedMedia, // the request's own fault
		identity.CodeRateLimited, identity.CodeOverloaded, identity.CodeStaleIndex, identity.CodeNoLeader, identity.CodeNotLeader,
		identity.CodeProofInvalid, identity.CodeProofNonce,
		identity.CodeNotFresh, identity.CodeOutcomeUnknown, identity.CodeKeysUnavailable, identity.CodeAuditUnavailable, identity.CodeInternal: // to be tried again anyway
		return false
	}
	return true
}

// reachIndex has the call's view be as new as the index that the client has seen, if it names one. Moved says that
// the view is another one than before. Only a caller with a credential waits.
func (a *API) reachIndex(c *Call) (moved bool, err error) {
	asked := c.ctx.Request.Header.PeekCanonical(headerIndex)
	if len(asked) == 0 {
		return false, nil
	}
	index, err := strconv.ParseUint(string(asked), 10, 64)
	if err != nil {
		return false, identity.Errorf(identity.CodeInvalid, "the header %s is %.40q; it must be a log index", wire.HeaderIndex, asked)
	}
	if c.view.Index() >= index {
		return false, nil
	}
	if at := a.FSM.Applied(); at < index {
		if !c.consulted || index-at > maxAhead {
			return false, a.stale(index)
		}
		if err := a.awaitIndex(c, index); err != nil {
			return false, err
		}
	}
	a.ReadState(c)
	return true, nil
}

// awaitIndex waits until this node has applied index.
func (a *API) awaitIndex(c *Call, index uint64) error {
	most := int64(MaxWaiters)
	if c.caller.ID() == "" {
		most = maxAnonymousWaiters
	}
	who := c.QuotaKey()
	if !a.Quotas.waiting.Enter(who, most) {
		return identity.Errorf(identity.CodeOverloaded, "too many requests wait for this node to reach an index").
			WithHint("try again in a second, or ask another node")
	}
	defer a.Quotas.waiting.Leave(who)
	ctx, cancel := context.WithTimeout(context.Background(), a.readWait)
	defer cancel()
	if err := a.FSM.WaitApplied(ctx, index); err != nil {
		return a.stale(index)
	}
	return nil
}

func (a *API) stale(index uint64) error {
	return identity.Errorf(identity.CodeStaleIndex, "this node is at index %d and has not reached %d", a.FSM.Applied(), index).
		WithHint("try again, or ask another node")
}

// waiters counts the requests that wait, or that do something else of which only so many are let in.
type waiters struct{ n atomic.Int64 }

// Enter takes a place if fewer than most are taken.
func (w *waiters) Enter(most int64) bool {
	if w.n.Add(1) > most {
		w.n.Add(-1)
		return false
	}
	return true
}

func (w *waiters) Leave() { w.n.Add(-1) }

// Now reads the clock.
func (a *API) Now() identity.Instant { return identity.InstantOf(a.Clock()) }

// RereadState has a request that has waited for other nodes go on as if it had come only now: what it says of revocations
// must be of now, on a lease of now, to a caller who still may know.
func (a *API) RereadState(c *Call) error {
	a.ReadState(c)
	if err := c.IdentifyAgain(); err != nil {
		return err
	}
	if c.caller.Token == nil {
		return nil // an application, whose credentials are still good
	}
	return RequireRole(c.caller.Token, c.route.Roles)
}
