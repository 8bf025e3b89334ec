package node

import (
	"context"
	"errors"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// announceEvery is how often a node that has moved says so, until the leader finds it.
const announceEvery = time.Second

// catchUp returns a step that fails until this node holds a lease. A node whose address has changed receives nothing, as the leader
// dials the old one. So it does not know the leader, and announces its address to each member.
func (n *Node) catchUp() func(context.Context) error {
	last := time.Now()
	return func(ctx context.Context) error {
		behind := n.lease.Check()
		if behind != nil && n.hasMoved() && time.Since(last) > announceEvery {
			last = time.Now()
			n.announce(ctx)
		}
		return behind
	}
}

// hasMoved reports whether the other members look for this node where it is not any more.
func (n *Node) hasMoved() bool {
	for _, m := range n.cluster.Members() {
		if m.ID == n.id {
			return m.ClusterAddr != n.cluster.ClusterAddr()
		}
	}
	return false
}

func (n *Node) announce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, announceEvery)
	defer cancel()
	for _, m := range n.cluster.Members() {
		if m.ID == n.id {
			continue
		}
		if _, err := n.rpc.readmit.call(ctx, m.ID, n.self()); err == nil {
			n.logger.Info("the cluster knows this node's new address", "leader", m.ID, "address", n.cluster.ClusterAddr())
			return
		}
	}
}

// readmit commits this node's addresses if they have changed.
func (n *Node) readmit(ctx context.Context) error {
	self := n.self()
	return n.retry(ctx, "announcing this node's addresses", func(ctx context.Context) error {
		known, ok := n.fsm.View().Member(self.ID)
		if !ok || !known.Removed.IsZero() {
			return finalError{identity.Errorf(identity.CodeMemberRemoved, "node %s is not a member of the cluster any more", self.ID)}
		}
		if known.ClusterAddr == self.ClusterAddr && known.GossipAddr == self.GossipAddr && known.PublicURL == self.PublicURL {
			return nil
		}
		_, err := n.rpc.readmit.callLeader(ctx, self)
		return err
	})
}

// serveReadmit is the leader's side of readmit. A member can only move itself.
func (n *Node) serveReadmit(ctx context.Context, from cluster.Member, m identity.Member) (raw, error) {
	if m.ID != from.ID {
		return nil, errors.New("a node moves no node but itself")
	}
	if _, err := n.proposer.commit(ctx, from.ID, fsm.UpdateMember{Member: m}); err != nil {
		return nil, err
	}
	if from.ClusterAddr != m.ClusterAddr {
		if err := n.cluster.ReplaceAddress(ctx, m.ID, m.ClusterAddr); err != nil {
			return nil, clusterError(err)
		}
	}
	return nil, nil
}
