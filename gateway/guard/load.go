package guard

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/deputy-id/deputy/identity"
)

// Limits bound the calls in progress. A zero field selects the default.
type Limits struct {
	Calls          int64
	CallsPerCaller int64 // per pair of agent and user
	BufferBytes    int64 // of buffered requests, and again of responses; one caller gets half
}

// The defaults keep a gateway below about 512 MiB: an open call needs about 80 KiB for its two connections.
const (
	DefaultCalls          = 4096
	DefaultCallsPerCaller = 1024
	DefaultBufferBytes    = 64 << 20
)

// responseWait bounds the wait for buffer space. Responses that grow can wait for each other.
const responseWait = 10 * time.Second

// pair identifies a caller. All users of one client share an agent, so limits count per agent and user.
type pair struct{ agent, subject string }

// quota shares one resource among callers.
type quota struct {
	what        string
	total, each int64
	used        int64
	usedBy      map[pair]int64
}

func (q *quota) check(who pair, n int64) *Refusal {
	switch {
	case q.usedBy[who]+n > q.each:
		return Refuse(http.StatusTooManyRequests, identity.CodeRateLimited, "this agent has reached its limit of %d %s; retry when a call has finished", q.each, q.what)
	case q.used+n > q.total:
		return unavailable(identity.CodeOverloaded, "the gateway has reached its limit of "+q.what)
	}
	return nil
}

func (q *quota) take(who pair, n int64) *Refusal {
	refusal := q.check(who, n)
	if refusal == nil {
		q.add(who, n)
	}
	return refusal
}

func (q *quota) add(who pair, n int64) {
	q.used += n
	if q.usedBy[who] += n; q.usedBy[who] == 0 {
		delete(q.usedBy, who)
	}
}

// load tracks open calls and buffered bytes.
type load struct {
	mu               sync.Mutex
	calls, detached  quota
	bytes, responses quota
	freed            chan struct{} // closed when a response releases bytes; nil if none waits
	open             map[*Call]struct{}
	idle             chan struct{} // nil before the drain; closed after the last call
}

func newLoad(l Limits) *load {
	bytes := cmp.Or(l.BufferBytes, DefaultBufferBytes)
	calls, each := cmp.Or(l.Calls, DefaultCalls), cmp.Or(l.CallsPerCaller, DefaultCallsPerCaller)
	return &load{
		calls:     quota{what: "open calls", total: calls, each: each, usedBy: map[pair]int64{}},
		detached:  quota{what: "tasks and disconnected calls", total: calls, each: each, usedBy: map[pair]int64{}},
		responses: quota{what: "buffered response bytes", total: bytes, each: bytes / 2, usedBy: map[pair]int64{}},
		bytes:     quota{what: "buffered bytes", total: bytes, each: bytes / 2, usedBy: map[pair]int64{}},
		open:      map[*Call]struct{}{},
	}
}

func (l *load) enter(c *Call, startsWork bool) *Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.idle != nil {
		return unavailable(identity.CodeDraining, "the gateway is shutting down")
	}
	if startsWork {
		if refusal := l.detached.check(c.Caller.pair(), 1); refusal != nil {
			return refusal
		}
	}
	if refusal := l.calls.take(c.Caller.pair(), 1); refusal != nil {
		return refusal
	}
	l.open[c], c.slot = struct{}{}, &l.calls
	return nil
}

// detach always accepts a recorded call, because a stop must find its work. The check in enter bounds the excess.
func (l *load) detach(c *Call) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	who := c.Caller.pair()
	if !c.recorded && l.detached.check(who, 1) != nil {
		return false
	}
	c.slot.add(who, -1)
	c.slot = &l.detached
	c.slot.add(who, 1)
	return true
}

func (l *load) leave(c *Call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.slot.add(c.Caller.pair(), -1)
	delete(l.open, c)
	if l.idle != nil && len(l.open) == 0 {
		close(l.idle)
	}
}

func (l *load) drain() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.idle == nil {
		l.idle = make(chan struct{})
		if len(l.open) == 0 {
			close(l.idle)
		}
	}
	return l.idle
}

func (l *load) isDraining() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idle != nil
}

// cancel ends the selected calls for a shutdown.
func (l *load) cancel(selected func(*Call) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.open {
		if selected(c) {
			c.Cancel(errShutdown)
		}
	}
}

// Reserve takes n bytes from the budget for buffered requests. Release returns them.
func (r *Route) Reserve(caller *Caller, n int) *Refusal {
	l := r.guard.load
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes.take(caller.pair(), int64(n))
}

// Release returns n reserved bytes.
func (r *Route) Release(caller *Caller, n int) {
	if n == 0 {
		return
	}
	l := r.guard.load
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes.add(caller.pair(), -int64(n))
}

// ReserveResponse adds n bytes to those that a response holds. It waits for space, because the tool has already run.
func (r *Route) ReserveResponse(ctx context.Context, caller *Caller, held, n int) bool {
	l := r.guard.load
	if int64(held+n) > l.responses.each {
		return false
	}
	timeout := time.After(responseWait)
	for {
		freed := l.takeResponse(caller.pair(), int64(n))
		if freed == nil {
			return true
		}
		select {
		case <-freed:
		case <-timeout:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// takeResponse returns nil on success, or a channel to wait for.
func (l *load) takeResponse(who pair, n int64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.responses.take(who, n) == nil {
		return nil
	}
	if l.freed == nil {
		l.freed = make(chan struct{})
	}
	return l.freed
}

// ReleaseResponse returns n bytes of ReserveResponse.
func (r *Route) ReleaseResponse(caller *Caller, n int) {
	if n == 0 {
		return
	}
	l := r.guard.load
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.responses.add(caller.pair(), -int64(n)); l.freed != nil {
		close(l.freed)
		l.freed = nil
	}
}
