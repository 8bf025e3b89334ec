package api

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	// offlineSkew is by how much an offline verifier's clock and the minting node's may differ together: each
	// is at most two seconds off.
	offlineSkew = 4 * time.Second
	// deniedWait is how long, after the fence, is waited for the last nodes to say that they had heard of it.
	deniedWait = 250 * time.Millisecond
)

// runAtLeader runs a write at this node, which leads, and fences it if the client waits for that.
func (a *API) runAtLeader(c *Call, handler func(*Call) error) error {
	if err := handler(c); err != nil {
		return err
	}
	if c.command.wait.fenced && c.settled {
		return a.fence(c)
	}
	return nil
}

// fence waits until no node acts on the state before the write. The write is committed in any case, so a failure is no
// error: the response reports how far the fence came.
func (a *API) fence(c *Call) error {
	o := &c.outcome
	if o.index == 0 {
		return fmt.Errorf("BUG: %s has committed a command without an index", c.route.pattern())
	}
	ctx, cancel := context.WithDeadline(context.Background(), c.command.wait.until)
	defer cancel()
	receipt := a.collectReceipt(ctx, c)
	raised, err := a.Cluster.Fence(ctx, o.index, a.FSM.View().EntriesOf(o.handles))
	progress := new(wire.Stop)
	if answer, ok := o.body.(stopAnswer); ok {
		progress = answer.Progress()
	}
	o.fence = fenceIncomplete
	switch {
	case identity.CodeOf(err) == identity.CodeNoLeader:
		o.fence = fenceInterrupted
		progress.Detail = "leadership changed before it was fenced; ask again to wait for that"
	case err != nil:
		a.Logger.Error("raising a fence", "request", string(c.id), "index", o.index, "error", err)
		progress.Detail = "it could not be fenced; this node's log has the cause"
	case raised.Done:
		o.fence = fenceComplete
	}
	a.reportFence(progress, raised, err)
	if receipt == nil || err != nil {
		return nil
	}
	if progress.Receipt = <-receipt; progress.Receipt == nil {
		return nil
	}
	if !progress.Receipt.Complete { // a client that knows no receipts must not conclude that the agent is stopped
		o.fence, progress.Fenced = fenceIncomplete, false
	}
	if len(o.handles) > 0 {
		o.receipt = progress.Receipt.Summary
	}
	return nil
}

// collectReceipt starts the gateways' fence, which ends with ctx at the latest. It returns nil if there are no gateways.
func (a *API) collectReceipt(ctx context.Context, c *Call) <-chan *wire.Receipt {
	if !a.FSM.View().HasGateways() { // a leader applies a write before its proposal returns
		return nil
	}
	index, handles, before := c.outcome.index, c.outcome.handles, c.view // the goroutine may outlive the pooled call
	receipt := make(chan *wire.Receipt, 1)
	go func() { receipt <- a.Gateways.Collect(ctx, index, handles, before) }()
	return receipt
}

// reportsProgress reports whether the route's response has the fields of wire.Stop.
func (r *Route) reportsProgress() bool {
	return r.Response != nil && reflect.PointerTo(reflect.TypeOf(r.Response)).Implements(reflect.TypeFor[stopAnswer]())
}

// reportFence tells how each node stands, and from when on those have heard that are none.
func (a *API) reportFence(to *wire.Stop, f Fence, err error) {
	to.Fenced = err == nil && f.Done
	view := a.FSM.View()
	to.Nodes = nil
	for _, n := range f.Nodes {
		to.Nodes = append(to.Nodes, wire.FencedNode{ID: n.ID, State: n.State, After: wire.Milliseconds(n.After)})
	}
	if err != nil {
		for _, m := range view.Members() {
			to.Nodes = append(to.Nodes, wire.FencedNode{ID: m.ID, State: wire.NodeWaiting})
		}
	}
	if to.Fenced {
		SetFenceLimits(to, view, a.Clock())
	}
}

// UnknownFence is a fence whose progress this node cannot report.
func UnknownFence(code, detail string) wire.Fence {
	return wire.Fence{Unknown: []wire.FenceGap{{Code: code, Detail: detail}}}
}

// SetFenceLimits adds when validators and offline services follow a fence that has completed at now.
func SetFenceLimits(to *wire.Stop, view *fsm.View, now time.Time) {
	bound := view.LeaseBound()
	to.ValidatorsUntil = identity.InstantOf(now.Add(bound + cluster.LeaseDrift(bound)))
	to.OfflineUntil = identity.InstantOf(now.Add(view.OfflineBound() + offlineSkew))
}

// denyProgress asks once more who has denied it. Most have long answered.
func denyProgress(denial Denied) *wire.Denied {
	ctx, cancel := context.WithTimeout(context.Background(), deniedWait)
	defer cancel()
	nodes, of, after := denial.Wait(ctx)
	return &wire.Denied{Nodes: nodes, Of: of, After: wire.Milliseconds(after)}
}
