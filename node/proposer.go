package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// proposer speaks the domain to the cluster, which only knows bytes and indexes.
type proposer struct {
	cluster *cluster.Node
	clock   *cluster.ClockGuard
	leads   func(term uint64)    // called once the first commit of a term in which this node leads has been seen
	admit   func(fsm.Body) error // refuses what the disk has no space for
	view    func() *fsm.View

	settled  atomic.Uint64 // the term in which this node leads and has applied all that came before
	settling atomic.Bool
}

// Propose commits a command through this node, which must be the leader. Its time is stamped here.
func (p *proposer) Propose(ctx context.Context, c fsm.Command) (_ fsm.Result, err error) {
	if err := p.view().Admits(c.Body); err != nil {
		return fsm.Result{}, err
	}
	if err := p.admit(c.Body); err != nil {
		return fsm.Result{}, err
	}
	stamp, err := p.clock.Stamp(ctx)
	if err != nil {
		return fsm.Result{}, clockError(err)
	}
	c.Time = identity.InstantOf(stamp)
	encoded, err := fsm.Encode(c)
	if err != nil {
		return fsm.Result{}, err
	}
	terms := termsOf(c.Body)
	applied, err := p.cluster.ProposeOn(ctx, terms, encoded)
	if err != nil {
		return fsm.Result{}, proposalError(err, terms, p.cluster.IsLeader())
	}
	result, ok := applied.Response.(fsm.Result)
	if !ok {
		return fsm.Result{}, fmt.Errorf("BUG: the state machine answered %T", applied.Response)
	}
	return result, nil
}

// termsOf decides how a command is batched. A command has its own entry unless fsm lets it share one.
func termsOf(b fsm.Body) cluster.Terms {
	object, shares := fsm.Shares(b)
	return cluster.Terms{Urgent: fsm.Urgent(b), Alone: !shares, Object: object}
}

// IsLeader reports whether this node leads and has applied everything that was committed in earlier terms. Until
// then its view may lack acknowledged writes, such as the deletion of the very token that a request comes with.
func (p *proposer) IsLeader() bool {
	term, leads := p.cluster.LeadsIn()
	if !leads {
		return false
	}
	if p.settled.Load() == term {
		return true
	}
	if p.settling.CompareAndSwap(false, true) {
		go p.settle(term)
	}
	return false
}

// settleWait bounds a barrier; the next request tries again.
const settleWait = 5 * time.Second

func (p *proposer) settle(term uint64) {
	defer p.settling.Store(false)
	ctx, cancel := context.WithTimeout(context.Background(), settleWait)
	defer cancel()
	if p.cluster.Barrier(ctx) != nil {
		return
	}
	if now, leads := p.cluster.LeadsIn(); leads && now == term {
		p.leads(term)
		p.settled.Store(term)
	}
}

// Forward has the leader serve a client's request.
func (p *proposer) Forward(ctx context.Context, request []byte) ([]byte, error) {
	ctx, release := p.whileLed(ctx)
	defer release()
	answer, err := p.cluster.CallLeader(ctx, methodForward, request)
	if err != nil {
		return nil, clusterError(err)
	}
	return answer, nil
}

// deposedEvery is how often a request that is under way looks whether the leader it went to still is one.
const deposedEvery = 250 * time.Millisecond

// whileLed returns a context that ends when this node follows another leader than now. A leader that hangs holds
// its connections open, and would block its callers until their deadlines.
func (p *proposer) whileLed(ctx context.Context) (_ context.Context, release func()) {
	asked, known := p.cluster.Leader()
	if !known {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var look *time.Timer
	armed := make(chan struct{})
	look = time.AfterFunc(deposedEvery, func() {
		<-armed
		if now, known := p.cluster.Leader(); known && now.ID != asked.ID {
			cancel()
			return
		}
		if ctx.Err() == nil {
			look.Reset(deposedEvery)
		}
	})
	close(armed)
	return ctx, func() {
		cancel()
		look.Stop()
	}
}

// commit proposes a command of this node's own and folds a refusal into the error.
func (p *proposer) commit(ctx context.Context, by string, body fsm.Body) (fsm.Result, error) {
	return p.apply(ctx, fsm.Command{ID: fsm.CommandID(randomBytes(len(fsm.CommandID{}))), By: by, Body: body})
}

// apply is Propose with a refusal as the error.
func (p *proposer) apply(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	result, err := p.Propose(ctx, c)
	if err != nil {
		return result, err
	}
	if result.Err != nil {
		return result, result.Err
	}
	return result, nil
}

// proposalError is clusterError for a command that was to be proposed at this node, which leads or does not.
//
// A timeout in the queue of a node that still leads means overload. Stops and lone commands get no-leader instead: on that
// code a stop is kept as pending, and a joining node tries again.
func proposalError(err error, terms cluster.Terms, leads bool) error {
	if errors.Is(err, cluster.ErrTimeout) && leads && !terms.Urgent && !terms.Alone {
		return overloaded(err)
	}
	return clusterError(err)
}

func overloaded(err error) error {
	return identity.Errorf(identity.CodeOverloaded, "too many writes are under way").WithHint("try again in a second").WithCause(err)
}

// clusterError translates what the cluster reports into the one error vocabulary.
func clusterError(err error) error {
	switch {
	case errors.Is(err, cluster.ErrNotLeader), errors.Is(err, cluster.ErrNoLeader),
		errors.Is(err, cluster.ErrUnreachable), errors.Is(err, cluster.ErrTimeout), errors.Is(err, cluster.ErrStopped):
		return identity.Errorf(identity.CodeNoLeader, "no leader could be reached; an election may be under way").
			WithHint("try again in a second").WithCause(err)
	case errors.Is(err, cluster.ErrOutcomeUnknown), errors.Is(err, context.DeadlineExceeded):
		return identity.Errorf(identity.CodeOutcomeUnknown, "leadership was lost or time ran out while the write was under way; it may or may not have been made").
			WithHint("read the object, or repeat the request with the same Idempotency-Key").WithCause(err)
	case errors.Is(err, cluster.ErrOverloaded):
		return overloaded(err)
	}
	return err
}

func errNotLeading() error {
	return clusterError(cluster.ErrNotLeader)
}

// asError keeps a typed error and hides any other, which the log has.
func asError(err error) *identity.Error {
	var e *identity.Error
	if errors.As(err, &e) {
		return e
	}
	return identity.Errorf(identity.CodeInternal, "the request could not be served").WithCause(err)
}
