package guard

import (
	"cmp"
	"net/http"
	"sync"

	"github.com/deputy-id/deputy/identity"
)

// Limits bound the calls in progress. A zero field selects the default.
type Limits struct {
	Calls          int64
	CallsPerCaller int64 // per pair of agent and user
	BufferBytes    int64 // of all buffered messages; one caller gets half
}

// The defaults keep a gateway below about 512 MiB: an open call needs about 80 KiB for its two connections.
const (
	DefaultCalls          = 4096
	DefaultCallsPerCaller = 1024
	DefaultBufferBytes    = 64 << 20
)

// pair identifies a caller. All users of one client share an agent, so limits count per agent and user.
type pair struct{ agent, subject string }

// quota shares one resource among callers.
type quota struct {
	what        string
	total, each int64
	used        int64
	usedBy      map[pair]int64
}

func (q *quota) take(who pair, n int64) *Refusal {
	switch {
	case q.usedBy[who]+n > q.each:
		return Refuse(http.StatusTooManyRequests, identity.CodeRateLimited, "this agent has reached its limit of %d %s; retry when a call has finished", q.each, q.what)
	case q.used+n > q.total:
		return unavailable(identity.CodeOverloaded, "the gateway has reached its limit of "+q.what)
	}
	q.add(who, n)
	return nil
}

func (q *quota) add(who pair, n int64) {
	q.used += n
	if q.usedBy[who] += n; q.usedBy[who] == 0 {
		delete(q.usedBy, who)
	}
}

// load tracks open calls and buffered bytes.
type load struct {
	mu           sync.Mutex
	calls, bytes quota
	open         map[*Call]struct{}
	idle         chan struct{} // nil before the drain; closed after the last call
}

func newLoad(l Limits) *load {
	bytes := cmp.Or(l.BufferBytes, DefaultBufferBytes)
	return &load{
		calls: quota{what: "open calls", total: cmp.Or(l.Calls, DefaultCalls), each: cmp.Or(l.CallsPerCaller, DefaultCallsPerCaller), usedBy: map[pair]int64{}},
		bytes: quota{what: "buffered bytes", total: bytes, each: bytes / 2, usedBy: map[pair]int64{}},
		open:  map[*Call]struct{}{},
	}
}

func (l *load) enter(c *Call) *Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.idle != nil {
		return unavailable(identity.CodeDraining, "the gateway is shutting down")
	}
	if refusal := l.calls.take(c.Caller.pair(), 1); refusal != nil {
		return refusal
	}
	l.open[c] = struct{}{}
	return nil
}

func (l *load) leave(c *Call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls.add(c.Caller.pair(), -1)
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

// Reserve takes n bytes from the budget for buffered messages. Release returns them.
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
