package uplink

import (
	"time"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const (
	// Tokens without calls stay indexed until the next expiry pass, up to the size of the validator's cache.
	maxIdleTokens = 1 << 13
	expireEvery   = 10 * time.Second
	// keepOrphans counts from the restart or the token's expiry, whichever is later. A call can outlive its token.
	keepOrphans = time.Hour
)

// token groups the calls with the same claims, so that their handles are hashed and indexed once. An orphan is a token without claims.
type token struct {
	claims  *client.Claims
	handles []identity.Handle // hidden
	calls   []*Call
}

func (t *token) orphan() bool { return t.claims == nil }

// tokenIndex finds open calls and orphans by handle. The cost of a revocation depends only on the calls that it stops.
type tokenIndex struct {
	byClaims map[*client.Claims]*token // the validator's cache returns the same pointer for the same token
	byHandle map[identity.Handle]map[*token]struct{}
	orphans  map[*token]time.Time // until when each counts
	expired  time.Time            // the last expiry pass
}

func newTokenIndex(orphans []Orphan, now time.Time) tokenIndex {
	x := tokenIndex{
		byClaims: map[*client.Claims]*token{}, byHandle: map[identity.Handle]map[*token]struct{}{}, orphans: map[*token]time.Time{},
	}
	for _, o := range orphans {
		x.orphans[x.insert(nil, o.Handles)] = now.Add(max(0, o.Expires.Sub(identity.InstantOf(now))) + keepOrphans)
	}
	return x
}

func (x *tokenIndex) insert(claims *client.Claims, handles []identity.Handle) *token {
	t := &token{claims: claims, handles: make([]identity.Handle, len(handles))}
	for i, handle := range handles {
		hidden := handle.Hidden()
		t.handles[i] = hidden
		if x.byHandle[hidden] == nil {
			x.byHandle[hidden] = map[*token]struct{}{}
		}
		x.byHandle[hidden][t] = struct{}{}
	}
	return t
}

func (x *tokenIndex) drop(t *token) {
	delete(x.byClaims, t.claims)
	delete(x.orphans, t)
	for _, handle := range t.handles {
		delete(x.byHandle[handle], t)
		if len(x.byHandle[handle]) == 0 {
			delete(x.byHandle, handle)
		}
	}
}

func (x *tokenIndex) attach(c *Call, claims *client.Claims) {
	t := x.byClaims[claims]
	if t == nil {
		t = x.insert(claims, claims.Handles())
		x.byClaims[claims] = t
	}
	c.token, c.position = t, len(t.calls)
	t.calls = append(t.calls, c)
}

func (x *tokenIndex) detach(c *Call) {
	t, last := c.token, len(c.token.calls)-1
	moved := t.calls[last]
	t.calls[c.position], moved.position = moved, c.position
	t.calls[last] = nil
	t.calls, c.token = t.calls[:last], nil
	if last == 0 && len(x.byClaims) > maxIdleTokens {
		x.drop(t)
	}
}

func (x *tokenIndex) expire(now time.Time) {
	if now.Sub(x.expired) < expireEvery {
		return
	}
	x.expired = now
	for _, t := range x.byClaims {
		if len(t.calls) == 0 {
			x.drop(t)
		}
	}
	for t, until := range x.orphans {
		if now.After(until) {
			x.drop(t)
		}
	}
}
