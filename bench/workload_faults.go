package bench

import (
	"cmp"
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
)

// maxChurned bounds the nodes that a run ever starts: each leaves a data folder until the run ends.
const maxChurned = 1000

// event records something that happened to a node between began and now.
func (d *drive) event(what result.FaultKind, n *ownNode, detail string, began time.Time) {
	event := result.Fault{T: began.Sub(d.began).Seconds(), Node: n.spec.ID, What: what, Detail: detail}
	if time.Since(began) > time.Millisecond {
		event.End = new(time.Since(d.began).Seconds())
	}
	d.events = append(d.events, event)
	d.Progress.Event("%.1f s: %s %s %s", event.T, event.Node, what, detail)
}

// killLeader kills the leader after a third of the run, and restarts it a sixth of the run after the election.
func (d *drive) killLeader(ctx context.Context) error {
	third := d.o.shape().Length / 3
	if err := load.Pause(ctx, cmp.Or(d.o.FaultAfter, third)); err != nil {
		return err
	}
	leader, err := d.leader(ctx)
	if err != nil {
		return err
	}
	n, killed := d.own[leader], time.Now()
	n.kill()
	d.event(result.FaultKilled, n, "it was the leader", killed)
	if leader, err = d.leader(ctx); err != nil {
		return err
	}
	d.event(result.FaultLeaderChanged, d.own[leader], fmt.Sprintf("%.2f s after the kill", time.Since(killed).Seconds()), time.Now())
	if err := load.Pause(ctx, third/2); err != nil {
		return err
	}
	began := time.Now()
	if err := d.launch(context.WithoutCancel(ctx), n, startTimeout); err != nil { // the load may end first
		return err
	}
	d.event(result.FaultStarted, n, "from its data", began)
	return nil
}

// churnNodes repeatedly adds a node and removes it again. The load goes to the nodes that stay.
func (d *drive) churnNodes(ctx context.Context) error {
	for len(d.own) < maxChurned {
		began := time.Now()
		n, err := d.add(ctx)
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		d.event(result.FaultJoined, n, "", began)
		if err := load.Pause(ctx, time.Second); err != nil {
			return err
		}
		began = time.Now()
		if _, err := d.Client.RemoveMember(ctx, n.spec.ID, "deputy bench"); err != nil {
			return fmt.Errorf("removing %s: %w", n.spec.ID, cmp.Or(ctx.Err(), err))
		}
		d.event(result.FaultRemoved, n, "", began)
		n.stop()
		if err := load.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil
}

// stallNode suspends the last node's process in the middle of the run, as if its machine hung.
func (d *drive) stallNode(ctx context.Context) error {
	if err := load.Pause(ctx, cmp.Or(d.o.FaultAfter, d.o.shape().Length/2)); err != nil {
		return err
	}
	n, began := d.own[len(d.own)-1], time.Now()
	if err := n.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return fmt.Errorf("stalling %s: %w", n.spec.ID, err)
	}
	_ = load.Pause(ctx, d.o.Stall) // the node must continue in any case
	defer d.event(result.FaultStalled, n, "", began)
	return n.cmd.Process.Signal(syscall.SIGCONT)
}
