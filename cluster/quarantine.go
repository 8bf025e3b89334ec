package cluster

import (
	"context"
	"time"
)

// Quarantine says why a node has withdrawn from its cluster: its state differs from the majority's (agreement.go), or its
// data folder is an old copy (watermarks.go).
//
// Such a node shuts raft down, so it neither votes nor leads nor sends its log to others. The process keeps running, so that
// operators can read the cause in its status and metrics.
type Quarantine struct {
	Reason string // LossDiverged or LossOutdated
	Detail string // the cause and the remedy
}

func (q *Quarantine) Error() string { return q.Detail }

// quarantine withdraws this node until its process ends. The first cause counts.
func (n *Node) quarantine(reason, cause string) error {
	q := &Quarantine{Reason: reason, Detail: cause + "; run `deputy cluster remove " + n.o.NodeID +
		"`, move its data folder aside, and join again with a new node_id (if no majority is left: deputy server --recover-quorum)"}
	if n.quarantined.CompareAndSwap(nil, q) {
		if n.o.OnQuarantine != nil {
			n.o.OnQuarantine(q)
		}
		n.logger.Error("this node no longer votes, mints or checks tokens", "reason", reason, "error", q.Detail)
		n.endRaft(n.raft.Load())
	}
	return n.checkQuarantine()
}

// checkQuarantine returns the *Quarantine of a node that has withdrawn, or nil.
func (n *Node) checkQuarantine() error {
	if q := n.quarantined.Load(); q != nil {
		return q
	}
	return nil
}

// leaveInQuarantine takes a node that has withdrawn out of gossip. The others then count it as failed when they decide whether
// the cluster can spare another voter.
func (n *Node) leaveInQuarantine(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-n.ended:
		if n.checkQuarantine() != nil {
			_ = n.gossip.list.Load().Leave(time.Second) // the next exchange of member lists repeats it
		}
	}
}
