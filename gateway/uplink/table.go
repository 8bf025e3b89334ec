package uplink

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// table contains the open calls and the state that the gateway enforces on them. It implements client.Enforcer.
type table struct {
	validator *client.GatewayValidator
	grace     time.Duration
	settings  atomic.Pointer[settings] // never nil; written under mu

	mu       sync.Mutex
	tokens   tokenIndex
	open     int
	stopping map[*Call]uint64 // stopped and not closed, with the index of the settings at the stop
	totals   totals
	restored bool // the log has changed since the start
	closed   bool
}

// settings come from one lease, and are immutable.
type settings struct {
	log          string
	applied      uint64
	issuer       string
	applications map[string]*wire.GatewayApplication
}

func newTable(grace time.Duration, orphans []Orphan) *table {
	t := &table{grace: grace, tokens: newTokenIndex(orphans, time.Now()), stopping: map[*Call]uint64{}}
	t.settings.Store(&settings{})
	return t
}

func (t *table) add(c *Call, claims *client.Claims) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open++
	t.tokens.attach(c, claims)
	switch {
	case t.validator.Revoked(c.token.handles):
		c.stop()
	case t.closed, t.restored && !t.validator.HasKey(claims.KID): // the claims may be older than the restore
		c.abandon()
	}
}

func (t *table) remove(c *Call, ending Ending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.token == nil {
		return
	}
	t.open--
	t.tokens.detach(c)
	limit, stopping := t.stopping[c]
	if !stopping {
		return
	}
	delete(t.stopping, c)
	if ending.Interrupted && errors.Is(context.Cause(c.ctx), ErrStopped) {
		total := t.totals.update(c.stoppedBy, time.Now())
		if ending.Unknown {
			total.Unknown++
		} else {
			total.Ended++
		}
		if ending.AskedToCancel {
			total.AskedToCancel++
		}
	}
	if limit < t.settings.Load().applied && !t.holdsBack(limit) {
		t.validator.CheckInNow()
	}
}

// holdsBack reports whether a stopped call keeps the acknowledgement at or below the index.
func (t *table) holdsBack(index uint64) bool {
	for _, limit := range t.stopping {
		if limit <= index {
			return true
		}
	}
	return false
}

// Stop attributes each call to the first handle that stops it, so that two receipts never count the same call.
func (t *table) Stop(entries []wire.RevokedHandle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range entries {
		handle := entries[i].Handle.Hidden()
		for token := range t.tokens.byHandle[handle] {
			t.stopToken(token, handle)
		}
	}
}

func (t *table) stopToken(token *token, handle identity.Handle) {
	if token.orphan() {
		t.totals.update(handle, time.Now()).Unknown++
		t.tokens.drop(token)
	}
	for _, c := range token.calls {
		if !c.stopped.Load() {
			c.stop()
			c.stoppedBy, t.stopping[c] = handle, t.settings.Load().applied
		}
	}
}

// Install ignores the settings of a node that is behind an earlier one.
func (t *table) Install(lease *wire.GatewayLease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// After a long pause, a lease can arrive before the next sweep. The nodes may have purged a stop meanwhile.
	t.enforceGrace()
	if lease.Applied < t.settings.Load().applied {
		return
	}
	next := &settings{log: lease.Log, applied: lease.Applied, issuer: lease.Issuer, applications: map[string]*wire.GatewayApplication{}}
	for i := range lease.Applications {
		next.applications[lease.Applications[i].Name] = &lease.Applications[i]
	}
	t.settings.Store(next)
}

// Reset ends all calls. The new log may not know their delegations and generations, so its stops could miss them.
func (t *table) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.restored = true
	t.abandonAll()
	t.totals.expire(time.Now().Add(keepTotals))
	for c := range t.stopping {
		t.stopping[c] = 0
	}
	next := *t.settings.Load()
	next.log, next.applied = "", 0
	t.settings.Store(&next)
}

// CheckIn acknowledges an index only together with all counts that belong to it.
func (t *table) CheckIn(after uint64) wire.GatewayCheckIn {
	t.mu.Lock()
	defer t.mu.Unlock()
	current := t.settings.Load()
	message := wire.GatewayCheckIn{Log: current.log, Open: int64(t.open), After: after}
	if message.Ended, message.Sequence = t.totals.since(after); message.Sequence < t.totals.sequence {
		return message
	}
	message.Acknowledged = current.applied
	for _, limit := range t.stopping {
		message.Acknowledged = min(message.Acknowledged, limit)
	}
	return message
}

func (t *table) sweep(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.enforceGrace()
	t.tokens.expire(now)
	t.totals.expire(now)
}

// shut ends all present and future calls.
func (t *table) shut() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	t.abandonAll()
}

func (t *table) enforceGrace() {
	if t.validator.WithoutLease() >= t.grace {
		t.abandonAll()
	}
}

func (t *table) abandonAll() {
	for _, token := range t.tokens.byClaims {
		for _, c := range token.calls {
			c.abandon()
		}
	}
}

func (t *table) size() (open, stopping int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open, len(t.stopping)
}
