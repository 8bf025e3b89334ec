// Package load sends HTTP requests to servers and records the outcome of each.
//
// An open load measures latency. Its shape alone decides when a request is due, and latency counts from then, so a
// request that waits behind a slow response shows that wait. Each node has its own connections and its own queue:
// a stalled node cannot pass its share to the others.
//
// A closed load measures throughput. Each connection sends its next request after the previous response, which hides waiting.
//
// Both use one goroutine per connection. The generator often shares its machine with the servers, so a request allocates nothing.
package load

import (
	"cmp"
	"context"
	"crypto/tls"
	"strconv"
	"syscall"
	"time"
)

// Bounds and defaults of a Plan.
const (
	MaxConnections   = 4096
	MaxBacklog       = 1 << 20
	DefaultBacklog   = 65_536
	DefaultTimeout   = 5 * time.Second
	DefaultLateAfter = time.Millisecond
)

// Plan describes what a generator sends, and where.
type Plan struct {
	Nodes       []Node
	Operations  []Operation
	Pick        func(n uint64) int // returns the operation for a Call.N; nil takes them in turn
	Connections int                // over all nodes

	Timeout   time.Duration // for one response
	LateAfter time.Duration // open load: a request that is sent this long after it was due counts as late
	Backlog   int           // open load: requests that may wait for a connection, over all nodes
}

// Node is one server under load.
type Node struct {
	Name    string
	Address string      // host:port
	TLS     *tls.Config // nil for plain HTTP
}

// Operation is one kind of request. All connections call its functions concurrently.
type Operation struct {
	Name string
	// Request returns a whole HTTP request. The time that it takes does not count as latency.
	Request func(*Call) []byte
	// Status is the expected status; 0 means 200.
	Status int
	// Check, if set, inspects a response with that status. The body is valid until it returns.
	Check func(call *Call, body []byte) Failure
}

// Failure is one of the error kinds of package result, or "" for success.
type Failure = string

// Verify checks the status and the body of a response.
func (op *Operation) Verify(call *Call, status int, body []byte) Failure {
	switch {
	case status != cmp.Or(op.Status, 200):
		return "http " + strconv.Itoa(status)
	case op.Check != nil:
		return op.Check(call, body)
	}
	return ""
}

// Call is the current request of one connection.
type Call struct {
	N          uint64 // position in an open load; in a closed load, Connection + Sequence
	Sequence   int    // earlier requests of this connection
	Connection int
	Node       int    // index into Plan.Nodes
	Operation  int    // index into Plan.Operations
	Buffer     []byte // for Request to reuse
	State      any    // passes from Request to Check
}

// Pause waits for d, or returns ctx's error.
func Pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// SelfCPU returns the user and system time that this process has used.
func SelfCPU() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
