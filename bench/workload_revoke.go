package bench

import (
	"context"
	"sync"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
)

const (
	watchWorkers = 8
	watchBacklog = 10_000                 // revocations that wait for a worker; more count as skipped
	watchTimeout = 15 * time.Second       // until a node must refuse a token that was revoked elsewhere
	watchPause   = 200 * time.Microsecond // between two introspections of the same token
)

// revokedToken is a revocation that a node has acknowledged.
type revokedToken struct {
	token string
	node  int
	at    time.Time
}

// watcher introspects revoked tokens at the other nodes until they refuse them.
type watcher struct {
	drive   *drive
	queue   chan revokedToken
	tally   *load.Tally
	started time.Time
	drain   func() // closes the queue and waits for the workers; watchTimeout bounds that
}

func (d *drive) prepareRevoke(ctx context.Context) error {
	p, err := d.pool(ctx, d.o.offers())
	if err != nil {
		return err
	}
	w := &watcher{
		drive: d, queue: make(chan revokedToken, watchBacklog), started: time.Now(),
		tally: load.NewTally("from the answer to refusal at the other nodes"),
	}
	var workers sync.WaitGroup
	for range watchWorkers {
		workers.Go(func() { w.run(ctx) })
	}
	w.drain = sync.OnceFunc(func() {
		close(w.queue)
		workers.Wait()
	})
	d.watcher = w
	d.onClose(w.drain)
	pick := func(call *load.Call) string {
		token := p.next(call)
		call.State = token
		return *token
	}
	d.use(d.revoke(d.o.Fenced, pick, func(call *load.Call) {
		select {
		case w.queue <- revokedToken{token: *call.State.(*string), node: call.Node, at: time.Now()}:
		default:
			w.tally.Skip()
		}
	}))
	return nil
}

func (w *watcher) run(ctx context.Context) {
	conns := make([]load.Conn, len(w.drive.nodes))
	for i := range conns {
		conns[i].Node = w.drive.nodes[i]
		defer conns[i].Close()
	}
	for r := range w.queue {
		for node := range conns {
			if node == r.node && len(conns) > 1 { // a single node is checked itself
				continue
			}
			failure := w.awaitRefusal(ctx, &conns[node], r)
			if ctx.Err() != nil {
				return
			}
			w.tally.Record(time.Since(r.at), failure)
		}
	}
}

func (w *watcher) awaitRefusal(ctx context.Context, conn *load.Conn, r revokedToken) load.Failure {
	op := w.drive.introspect(func(*load.Call) *string { return &r.token })
	op.Check = func(_ *load.Call, body []byte) load.Failure { return expectActive(body) }
	request := op.Request(new(load.Call))
	for time.Since(r.at) < watchTimeout && ctx.Err() == nil {
		response, err := conn.Do(ctx, request)
		if err != nil {
			return load.FailureOf(err)
		}
		switch failure := op.Verify(nil, response.Status, response.Body); {
		case failure == result.ErrorGoodTokenRefused:
			return ""
		case failure != "":
			return failure
		case w.drive.o.Fenced:
			return result.ErrorFencedAccepted
		}
		_ = load.Pause(ctx, watchPause) // the loop checks ctx
	}
	return result.ErrorTimeout
}

// finish waits for the queued revocations and returns the times until refusal.
func (w *watcher) finish() result.Subject {
	w.drain()
	return w.tally.Subject(time.Since(w.started))
}
