package node

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/receipt"
)

// saveFenceWait bounds the write of a result. The fence holds without it.
const saveFenceWait = 5 * time.Second

// watchedFence is one run of a fenceWatcher.
type watchedFence struct {
	fenceQuery
	key      string
	done     chan struct{}
	finished bool // guarded by the watcher's mutex

	mu       sync.Mutex
	progress wire.Fence // updates replace its slices and its receipt, and never modify them
}

func (f *watchedFence) snapshot() wire.Fence {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.progress
}

func (f *watchedFence) set(progress wire.Fence) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress = progress
}

func (f *watchedFence) setNodes(report cluster.FenceReport) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.Nodes = nil
	for _, m := range report.Nodes {
		line := wire.FencedNode{ID: m.ID, State: string(m.State), After: wire.Milliseconds(m.After)}
		if limit, waiting := report.Limits[m.ID]; waiting {
			line.Latest = f.progress.StartedAt.Add(limit) + 1
		}
		f.progress.Nodes = append(f.progress.Nodes, line)
	}
}

func (f *watchedFence) setReceipt(r *wire.Receipt) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.progress.Receipt = r
}

// subject returns what the receipt counts. A receipt omits gateways that left more than a lease before it began, and
// nodes drop old totals, so a late fence has only lower bounds.
func (q fenceQuery) subject(view *fsm.View, now identity.Instant) receipt.Stop {
	stop, found := receipt.Stop{Index: q.Index}, 0
	for _, s := range view.StopsAt(q.Index) {
		if slices.Contains(q.Stops, s.ID()) {
			found++
			stop.Handles = append(stop.Handles, s.Handles...)
			stop.Partial = stop.Partial || s.Truncated || now.Sub(s.At) > view.LeaseBound()
		}
	}
	stop.Partial = stop.Partial || found == 0 || found < len(q.Stops)
	return stop
}

// driveFence fences an applied index at the nodes and gateways. Their leases bound its duration.
func (n *Node) driveFence(ctx context.Context, f *watchedFence) error {
	payload, err := json.Marshal(fence{Index: f.Index})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	view := n.fsm.View()
	var gateways sync.WaitGroup
	f.set(wire.Fence{StartedAt: n.now()})
	if view.HasGateways() {
		gateways.Go(func() { f.setReceipt(n.gateways.Watch(ctx, f.subject(view, n.now()), f.setReceipt)) })
	}
	report, err := n.fences.Watch(ctx, f.Index, payload, f.setNodes)
	if err != nil {
		return err
	}
	f.setNodes(report)
	gateways.Wait()
	if err := ctx.Err(); err != nil {
		return err // only the end of ctx leaves either fence incomplete
	}
	result, now := f.snapshot(), n.o.Clock()
	result.Fenced, result.FencedAt = true, identity.InstantOf(now)+1 // InstantOf rounds down
	api.SetFenceLimits(&result.Stop, n.fsm.View(), now)
	if len(f.Stops) > 0 { // polls of arbitrary indexes must not cause writes
		result = n.saveFence(ctx, f.key, result)
	}
	f.set(result)
	return nil
}

// saveFence returns the result that the cluster has stored, or the given one if the write fails.
func (n *Node) saveFence(ctx context.Context, key string, result wire.Fence) wire.Fence {
	ctx, cancel := context.WithTimeout(ctx, saveFenceWait)
	defer cancel()
	if _, err := n.proposer.commit(ctx, n.id, fsm.SaveFence{Key: key, Result: api.EncodeJSON(result)}); err != nil {
		n.logger.Info("the result of a fence was not saved", "fence", key, "error", err)
	}
	if saved, ok := n.savedFence(key); ok {
		return saved
	}
	return result
}
