package audit

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/deputy-id/deputy/identity"
)

// Append records a decision and returns once it is written: an answer may go out then. A nil error with FullDropAndCount
// may also mean that the record was dropped and counted.
func (l *Log) Append(ctx context.Context, r *Record) error {
	t, err := l.Queue(ctx, r)
	if err != nil {
		return err
	}
	_, err = t.Wait(ctx)
	return err
}

// Queue sets a record on its way and returns as soon as there is room for it, so that the caller can do something
// else before it waits. It keeps nothing of the record. The order of records is that of their queueing.
func (l *Log) Queue(ctx context.Context, r *Record) (Ticket, error) {
	if err := r.validate(); err != nil {
		return Ticket{}, err
	}
	buffer := l.bodies.Get().(*[]byte)
	now := r.Time
	if now.IsZero() {
		now = identity.InstantOf(l.options.Now())
	}
	*buffer = appendBody((*buffer)[:0], r, now)
	t, err := l.enqueue(ctx, *buffer, classOf(r))
	l.bodies.Put(buffer)
	return t, err
}

func (l *Log) enqueue(ctx context.Context, body []byte, c class) (Ticket, error) {
	if l.options.Full == FullBlock {
		return l.queue.put(ctx, body, c)
	}
	t, taken, err := l.queue.offer(body, c, l.options.Now())
	if err == nil && !taken {
		l.metrics.dropped.Inc()
	}
	return t, err
}

// note has the writer write a record of the log's own, and waits for it.
func (l *Log) note(ctx context.Context, body []byte) error {
	t, err := l.queue.put(ctx, body, ownClass)
	if err != nil {
		return err
	}
	_, err = t.Wait(ctx)
	return err
}

// Failing returns why the log can't be written at present, or nil.
func (l *Log) Failing() error {
	if err := l.failing.Load(); err != nil {
		return fmt.Errorf("%w: %w", ErrWrite, *err)
	}
	return nil
}

// queue holds records for the writer. Callers fill one arena while the writer empties the other, so each write takes all
// records that arrived during the previous one (group commit).
type queue struct {
	mostRecords int
	mostBytes   int
	patience    time.Duration // for contexts without a deadline
	wake        chan struct{} // holds one token while the writer has to look

	mu      sync.Mutex
	filling *arena
	spare   *arena        // nil while the writer has it
	space   chan struct{} // closed when there is room again; nil while nobody waits for it
	dropped drops
	closed  bool

	tickets sync.Pool // of *waiter
}

// arena holds bodies of records one after another, with who waits for each.
type arena struct {
	bodies    []byte
	ends      []int // of each body
	classes   []class
	waiters   []*waiter
	sequences []uint64 // given by the writer
}

// class is what metrics count a record as.
type class uint8

const ownClass class = 255

func classOf(r *Record) class {
	c := class(r.Kind.index() * 2)
	if r.Decision == Denied {
		c++
	}
	return c
}

type waiter struct {
	done  chan result // buffered for one
	timer *time.Timer
}

type result struct {
	sequence uint64
	err      error
}

// drops counts records that were left out.
type drops struct {
	count       uint64
	since, till time.Time
}

func (d *drops) add(more drops) {
	if more.count == 0 {
		return
	}
	if d.count == 0 {
		d.since = more.since
	}
	d.count += more.count
	d.till = more.till
}

func newQueue(mostRecords, mostBytes int, patience time.Duration) *queue {
	q := &queue{
		mostRecords: mostRecords, mostBytes: mostBytes, patience: patience, wake: make(chan struct{}, 1),
		filling: &arena{}, spare: &arena{},
	}
	q.tickets.New = func() any { return &waiter{done: make(chan result, 1)} }
	return q
}

func (a *arena) len() int { return len(a.ends) }

func (a *arena) body(i int) []byte {
	start := 0
	if i > 0 {
		start = a.ends[i-1]
	}
	return a.bodies[start:a.ends[i]]
}

func (a *arena) reset() {
	clear(a.waiters)
	a.bodies, a.ends, a.classes = a.bodies[:0], a.ends[:0], a.classes[:0]
	a.waiters, a.sequences = a.waiters[:0], a.sequences[:0]
}

// answer tells those who wait for the records from up to to.
func (a *arena) answer(from, to int, err error) {
	for i := from; i < to; i++ {
		r := result{err: err}
		if err == nil {
			r.sequence = a.sequences[i]
		}
		a.waiters[i].done <- r // buffered: it is answered once
		a.waiters[i] = nil
	}
}

// hasRoom is called with the lock held. An empty arena takes anything.
func (q *queue) hasRoom(size int) bool {
	n := q.filling.len()
	return n == 0 || (n < q.mostRecords && len(q.filling.bodies)+size <= q.mostBytes)
}

// put copies the body. It waits for room until ctx ends.
func (q *queue) put(ctx context.Context, body []byte, c class) (Ticket, error) {
	var late <-chan time.Time
	for {
		q.mu.Lock()
		if q.closed {
			q.mu.Unlock()
			return Ticket{}, ErrClosed
		}
		if q.hasRoom(len(body)) {
			return q.add(body, c), nil
		}
		if q.space == nil {
			q.space = make(chan struct{})
		}
		space := q.space
		q.mu.Unlock()
		if _, ok := ctx.Deadline(); !ok && late == nil {
			late = time.After(q.patience)
		}
		select {
		case <-space:
		case <-late:
			return Ticket{}, fmt.Errorf("%w: %w", ErrFull, errImpatient)
		case <-ctx.Done():
			return Ticket{}, fmt.Errorf("%w: %w", ErrFull, context.Cause(ctx))
		}
	}
}

// offer copies the body where there is room, and counts it as dropped where there is none.
func (q *queue) offer(body []byte, c class, now time.Time) (t Ticket, taken bool, err error) {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return Ticket{}, false, ErrClosed
	}
	if q.hasRoom(len(body)) {
		return q.add(body, c), true, nil
	}
	q.dropped.add(drops{count: 1, since: now, till: now})
	q.mu.Unlock()
	q.nudge()
	return Ticket{}, false, nil
}

// add is called with the lock held and gives it back.
func (q *queue) add(body []byte, c class) Ticket {
	w := q.tickets.Get().(*waiter)
	a := q.filling
	a.bodies = append(a.bodies, body...)
	a.ends = append(a.ends, len(a.bodies))
	a.classes = append(a.classes, c)
	a.waiters = append(a.waiters, w)
	n := a.len()
	q.mu.Unlock()
	if n == 1 {
		q.nudge()
	}
	return Ticket{w: w, queue: q}
}

// nudge wakes the writer.
func (q *queue) nudge() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take gives the writer what has gathered and goes on with the other arena. The writer gives it back.
func (q *queue) take() (*arena, drops) {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken, dropped := q.filling, q.dropped
	q.filling, q.spare, q.dropped = q.spare, nil, drops{}
	if q.space != nil {
		close(q.space)
		q.space = nil
	}
	return taken, dropped
}

func (q *queue) giveBack(a *arena) {
	a.reset()
	q.mu.Lock()
	q.spare = a
	q.mu.Unlock()
}

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	if q.space != nil {
		close(q.space)
		q.space = nil
	}
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.filling.len()
}

// Ticket stands for a record on its way to the disk. It is to be waited for once at most; one that nobody waits for
// is no leak, but then nobody knows whether the record was written. The zero Ticket is of a record that was dropped
// and counted.
type Ticket struct {
	w     *waiter
	queue *queue
}

// yields is how often a caller yields before it blocks, which costs a timer and a wake-up. On a busy processor the other
// callers queue during the first yield, and the writer writes during the second.
const yields = 2

// Wait returns once the record is written, with its sequence number, or 0 where it was dropped and counted. An error
// is ErrWrite: it isn't in the log; or ErrUnknown, once ctx has ended or where the record was written and a sync that
// it waits for has failed. A context without a deadline ends after Options.Patience.
func (t Ticket) Wait(ctx context.Context) (sequence uint64, err error) {
	if t.w == nil {
		return 0, nil
	}
	for i := 0; i < yields && len(t.w.done) == 0; i++ {
		runtime.Gosched()
	}
	if len(t.w.done) > 0 {
		r := <-t.w.done
		t.queue.tickets.Put(t.w)
		return r.sequence, r.err
	}
	var late <-chan time.Time
	if _, ok := ctx.Deadline(); !ok {
		late = t.w.late(t.queue.patience)
	}
	select {
	case r := <-t.w.done:
		t.w.inTime()
		t.queue.tickets.Put(t.w)
		return r.sequence, r.err
	case <-late:
		err = errImpatient
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	// The writer will answer yet, so the waiter can't be used again.
	return 0, fmt.Errorf("%w: %w", ErrUnknown, err)
}

var errImpatient = errors.New("it took too long")

// late returns a channel on which the time comes when patience ends. The timer is kept, so that waiting allocates
// nothing.
func (w *waiter) late(patience time.Duration) <-chan time.Time {
	if w.timer == nil {
		w.timer = time.NewTimer(patience)
	} else {
		w.timer.Reset(patience)
	}
	return w.timer.C
}

func (w *waiter) inTime() {
	if w.timer != nil {
		w.timer.Stop()
	}
}
