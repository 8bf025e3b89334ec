package node

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
)

const (
	// maxRunningFences leaves half of each member's gateway polls to stops with wait=fenced.
	maxRunningFences = 128
	// maxWatchedFences includes completed fences whose result is not in the replicated state.
	maxWatchedFences = 512
	// firstPollWait lets the first poll of a healthy cluster return the final result.
	firstPollWait = 100 * time.Millisecond
	// pollTimeout bounds a poll's request to the leader.
	pollTimeout = time.Second
)

// fenceQuery selects the stops of an index whose calls the receipt counts.
type fenceQuery struct {
	Index uint64   `json:"index"`
	Stops []string `json:"stops,omitempty"` // ids, in the order of View.StopsAt
}

func (q fenceQuery) key() string {
	return fmt.Sprintf("%016x-%.8x", q.Index, sha256.Sum256([]byte(strings.Join(q.Stops, " "))))
}

// fenceWatcher runs the fences that clients poll. The leader runs each one once, however many clients poll it.
type fenceWatcher struct {
	n      *Node
	starts chan *watchedFence

	mu      sync.Mutex
	fences  []*watchedFence // oldest first
	running int
}

func (n *Node) newFenceWatcher() *fenceWatcher {
	return &fenceWatcher{n: n, starts: make(chan *watchedFence, maxRunningFences)}
}

// FenceProgress implements api.Cluster.
func (n *Node) FenceProgress(ctx context.Context, index uint64, stops []*fsm.StopRecord) wire.Fence {
	q := fenceQuery{Index: index}
	for _, s := range stops {
		q.Stops = append(q.Stops, s.ID())
	}
	if saved, ok := n.savedFence(q.key()); ok {
		return saved
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	progress, err := n.rpc.fenceProgress.callLeader(ctx, q)
	if err != nil {
		n.logger.Debug("asking the leader for a fence", "index", index, "error", err)
		return api.UnknownFence(wire.GapNoLeader, "This node cannot reach a leader. The stop is committed, but its progress is unknown.")
	}
	return progress
}

func (n *Node) savedFence(key string) (saved wire.Fence, ok bool) {
	result, ok := n.fsm.View().FenceResult(key)
	ok = ok && json.Unmarshal(result, &saved) == nil
	return saved, ok
}

func (w *fenceWatcher) serve(ctx context.Context, _ cluster.Member, q fenceQuery) (wire.Fence, error) {
	if !w.n.proposer.IsLeader() {
		return wire.Fence{}, errNotLeading()
	}
	if err := w.n.fsm.WaitApplied(ctx, q.Index); err != nil {
		return wire.Fence{}, err
	}
	if saved, ok := w.n.savedFence(q.key()); ok {
		return saved, nil
	}
	f, started := w.find(q)
	if f == nil {
		return api.UnknownFence(wire.GapBusy, "The leader follows too many stops. This one is committed; ask again for its progress."), nil
	}
	if started {
		select {
		case <-f.done:
		case <-time.After(firstPollWait):
		case <-ctx.Done():
		}
	}
	return f.snapshot(), nil
}

// find returns the query's fence, and starts it if necessary. It returns nil if too many are running.
func (w *fenceWatcher) find(q fenceQuery) (f *watchedFence, started bool) {
	key := q.key()
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.IndexFunc(w.fences, func(f *watchedFence) bool { return f.key == key }); i >= 0 {
		return w.fences[i], false
	}
	if w.running == maxRunningFences {
		return nil, false
	}
	if len(w.fences) == maxWatchedFences {
		i := slices.IndexFunc(w.fences, func(f *watchedFence) bool { return f.finished })
		w.fences = slices.Delete(w.fences, i, i+1)
	}
	f = &watchedFence{fenceQuery: q, key: key, done: make(chan struct{})}
	w.fences = append(w.fences, f)
	w.running++
	w.starts <- f // it has room for all running fences
	return f, true
}

// finish drops a failed fence, so that the next poll starts it again.
func (w *fenceWatcher) finish(f *watchedFence, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running--
	f.finished = true
	close(f.done)
	if err != nil {
		w.fences = slices.DeleteFunc(w.fences, func(other *watchedFence) bool { return other == f })
	}
}

func (w *fenceWatcher) run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case f := <-w.starts:
			running.Go(func() { w.finish(f, w.n.driveFence(ctx, f)) })
		case <-ctx.Done():
			return nil
		}
	}
}
