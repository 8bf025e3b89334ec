package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/bench/result"
)

const (
	// redialPause keeps a closed load from dialing a dead node in a tight loop.
	redialPause = 20 * time.Millisecond
	// maxIdle is how long an open load trusts an idle connection. Servers close those, which must not count as a failure.
	maxIdle = 4 * time.Second
	// minWait sends high rates in small bursts, so that waking up does not use all CPU. The delay shows in the lag.
	minWait = 50 * time.Microsecond
	// maxWait bounds how late a slow load notices an interrupt.
	maxWait = 100 * time.Millisecond
)

// Generator carries out a plan, one run at a time. It keeps its connections between runs.
type Generator struct {
	plan    Plan
	workers []worker
	current atomic.Pointer[Sample]
}

// worker is the state of one connection.
type worker struct {
	conn Conn
	call Call
}

// NewGenerator spreads the plan's connections evenly over its nodes.
func NewGenerator(p Plan) (*Generator, error) {
	if len(p.Nodes) == 0 || len(p.Operations) == 0 {
		return nil, errors.New("a load needs a node and an operation")
	}
	if p.Connections < len(p.Nodes) || p.Connections > MaxConnections {
		return nil, fmt.Errorf("%d connections for %d nodes; use at least one per node, and at most %d", p.Connections, len(p.Nodes), MaxConnections)
	}
	p.Timeout = cmp.Or(p.Timeout, DefaultTimeout)
	p.LateAfter = cmp.Or(p.LateAfter, DefaultLateAfter)
	p.Backlog = cmp.Or(p.Backlog, DefaultBacklog)
	if p.Pick == nil {
		p.Pick = func(n uint64) int { return int(n % uint64(len(p.Operations))) }
	}
	g := &Generator{plan: p, workers: make([]worker, p.Connections)}
	for i := range g.workers {
		node := i % len(p.Nodes)
		g.workers[i] = worker{Conn{Node: p.Nodes[node], Timeout: p.Timeout}, Call{Connection: i, Node: node}}
	}
	g.current.Store(new(Sample))
	return g, nil
}

// Close closes all connections.
func (g *Generator) Close() {
	for i := range g.workers {
		g.workers[i].conn.Close()
	}
}

// Progress returns the counts of the latest run. Another goroutine may call it during a run.
func (g *Generator) Progress() (counts result.Counts) {
	for _, t := range g.current.Load().Operations {
		t.lock.Lock()
		addCounts(&counts, t.Counts)
		t.lock.Unlock()
	}
	return counts
}

// parallel runs work for every connection and waits for all of them.
func (g *Generator) parallel(work func(*worker)) {
	var group sync.WaitGroup
	for i := range g.workers {
		group.Go(func() { work(&g.workers[i]) })
	}
	group.Wait()
}

// send makes the worker's next request, and returns its outcome and the time at which it was sent.
func (g *Generator) send(ctx context.Context, w *worker) (o outcome, sent time.Time) {
	op := &g.plan.Operations[w.call.Operation]
	request := op.Request(&w.call)
	w.call.Sequence++
	sent = time.Now()
	// An interrupt lets requests in flight finish: it is no failure of the node.
	if w.conn.socket == nil {
		ctx = context.WithoutCancel(ctx)
	}
	response, err := w.conn.do(ctx, request, sent)
	o = outcome{node: w.call.Node, latency: time.Since(sent)}
	w.conn.used = sent.Add(o.latency)
	if err != nil {
		o.failure = FailureOf(err)
	} else {
		o.failure = op.Verify(&w.call, response.Status, response.Body)
	}
	return o, sent
}

// RunClosed sends on every connection as fast as the nodes respond, and ends at most one timeout after length.
// If ctx ends first, it returns the sample so far with ctx's error.
func (g *Generator) RunClosed(ctx context.Context, length time.Duration) (*Sample, error) {
	s := newSample(&g.plan, length, false)
	g.current.Store(s)
	cpu, start := SelfCPU(), time.Now()
	g.parallel(func(w *worker) {
		for elapsed := time.Duration(0); elapsed < length && ctx.Err() == nil; {
			w.call.N = uint64(w.call.Connection + w.call.Sequence)
			w.call.Operation = g.plan.Pick(w.call.N)
			o, sent := g.send(ctx, w)
			o.due = sent.Sub(start)
			s.Operations[w.call.Operation].record(&o)
			elapsed = o.due + o.latency
			if o.failure == result.ErrorConnect {
				_ = Pause(ctx, redialPause) // the loop checks ctx
			}
		}
	})
	s.Elapsed, s.GeneratorCPU = time.Since(start), SelfCPU()-cpu
	return s, ctx.Err()
}

// RunOpen sends each request when it is due, whether or not earlier ones have finished. It skips requests that still wait
// one timeout after the shape's end. If ctx ends first, it returns the sample so far with ctx's error.
func (g *Generator) RunOpen(ctx context.Context, shape Shape) (*Sample, error) {
	if err := shape.Validate(); err != nil {
		return nil, err
	}
	s := newSample(&g.plan, shape.Length, true)
	g.current.Store(s)
	r := &openRun{Generator: g, shape: shape, sample: s, queues: make([]queue, len(g.plan.Nodes))}
	for i := range r.queues {
		r.queues[i].arrivals = make(chan arrival, max(1, g.plan.Backlog/len(r.queues)))
	}
	g.parallel(func(w *worker) {
		r.queues[w.call.Node].idle.Add(1)
		if time.Since(w.conn.used) > maxIdle {
			_ = w.conn.connect(ctx) // the first request tries again and counts the failure
		}
	})
	cpu := SelfCPU()
	r.start = time.Now()
	go r.dispatch(ctx)
	g.parallel(func(w *worker) { r.serve(ctx, w) })
	s.Elapsed, s.GeneratorCPU = time.Since(r.start), SelfCPU()-cpu
	if ctx.Err() == nil {
		s.Elapsed = max(s.Elapsed, shape.Length)
	}
	return s, ctx.Err()
}

// openRun is the state of one RunOpen.
type openRun struct {
	*Generator
	shape  Shape
	sample *Sample
	queues []queue // by node
	start  time.Time
}

// queue holds the requests that are due at one node.
type queue struct {
	arrivals chan arrival
	idle     atomic.Int32 // connections without a request in flight
	pending  atomic.Int32 // arrivals that no connection has begun
}

// arrival is a request that is due.
type arrival struct {
	n         uint64
	operation int
	due, lag  time.Duration
	free      bool // a connection was free for it, so any delay is the generator's
}

// dispatch queues each request when it is due, and then closes the queues.
func (r *openRun) dispatch(ctx context.Context) {
	timer := newTimer()
	defer timer.close()
	turns := make([]int, len(r.plan.Operations)) // every node gets its share of each operation
	for n := uint64(0); r.shape.Due(n) < r.shape.Length && ctx.Err() == nil; {
		a := arrival{n: n, operation: r.plan.Pick(n), due: r.shape.Due(n)}
		if a.lag = time.Since(r.start) - a.due; a.lag < 0 {
			timer.wait(min(max(-a.lag, minWait), maxWait))
			continue
		}
		node := (a.operation + turns[a.operation]) % len(r.queues)
		turns[a.operation]++
		n++
		q := &r.queues[node]
		a.free = q.pending.Add(1) <= q.idle.Load()
		select {
		case q.arrivals <- a:
		default:
			q.pending.Add(-1)
			r.sample.Operations[a.operation].record(&outcome{node: node, due: a.due, skipped: true, missed: q.idle.Load() > 0})
		}
	}
	for i := range r.queues {
		close(r.queues[i].arrivals)
	}
}

// serve sends the requests of the worker's node until its queue is closed and empty.
func (r *openRun) serve(ctx context.Context, w *worker) {
	q := &r.queues[w.call.Node]
	for a := range q.arrivals {
		q.idle.Add(-1)
		q.pending.Add(-1)
		o := outcome{node: w.call.Node, skipped: true}
		now := time.Now()
		taken := now.Sub(r.start)
		if taken <= r.shape.Length+r.plan.Timeout && ctx.Err() == nil {
			if w.conn.socket != nil && now.Sub(w.conn.used) > maxIdle {
				_ = w.conn.connect(ctx) // send tries again and counts the failure
			}
			w.call.N, w.call.Operation = a.n, a.operation
			o, _ = r.send(ctx, w)
		}
		o.due, o.lag, o.waited = a.due, a.lag, taken-a.due
		o.latency += o.waited
		o.late = o.waited > r.plan.LateAfter
		if a.free {
			o.lag = o.waited
		}
		r.sample.Operations[a.operation].record(&o)
		q.idle.Add(1)
	}
}
