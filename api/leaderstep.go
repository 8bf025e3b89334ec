package api

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// headerProvenKey passes the thumbprint of a verified DPoP proof to the leader. Only an envelope can carry it.
const headerProvenKey = "X-Deputy-Proven-Key"

// AskLeader runs one step of a token request at the leader. The step sets an index, and on success the call reads a state that
// includes it. For a forwarded request, the step's answer is the response.
func (a *API) AskLeader(c *Call, step func(*Call) error) error {
	if c.origin != nil {
		c.Session.Request.Confirmation = string(c.ctx.Request.Header.Peek(headerProvenKey))
	}
	if err := a.WriteStop(c, &Stop{}, step); err != nil || c.origin != nil {
		return err
	}
	result := c.outcome
	c.outcome = outcome{index: result.index}
	if !result.succeeded() {
		var refusal wire.OAuthError
		if err := json.Unmarshal(result.relayed.body, &refusal); err != nil {
			return fmt.Errorf("reading the leader's refusal: %w", err)
		}
		return OAuthError(refusal.Error, identity.Errorf(result.refusal(), "%s", refusal.Description))
	}
	c.settled = false
	if a.ReadState(c); c.view.Index() < result.index {
		return identity.Errorf(identity.CodeNotFresh, "this node is behind the leader").WithHint("repeat the request, at any node")
	}
	return c.IdentifyAgain()
}

// barrierInterval limits the log entries that refused requests can cause, at any request rate.
const barrierInterval = 100 * time.Millisecond

// barrier lets concurrent requests share one tick.
type barrier struct {
	waiting Quota

	mu   sync.Mutex
	next func() error // waits for a tick that is not proposed yet; nil if none is planned
	last time.Time
}

// ReadLatest gives the call a state with every write that was committed before it. A lease is not enough for that, because
// a deposed leader can still hold one. It fails on a node that does not lead.
func (a *API) ReadLatest(c *Call) error {
	b, who := &a.barrier, c.QuotaKey()
	if !b.waiting.Enter(who, MaxWaiters) {
		return tooManyWrites()
	}
	defer b.waiting.Leave(who)
	if err := b.join(a.commitTick)(); err != nil {
		return ErrNoLeader()
	}
	return a.RereadState(c)
}

func (b *barrier) join(commit func() error) (wait func() error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil {
		due := b.last.Add(barrierInterval)
		b.next = sync.OnceValue(func() error {
			time.Sleep(time.Until(due))
			b.mu.Lock()
			b.next, b.last = nil, time.Now()
			b.mu.Unlock()
			return commit()
		})
	}
	return b.next
}

func (a *API) commitTick() error {
	ctx, cancel := context.WithTimeout(context.Background(), writeDeadline)
	defer cancel()
	_, err := a.Proposer.Propose(ctx, fsm.Command{Time: a.Now(), By: a.NodeID, Body: fsm.Tick{}})
	return err
}
