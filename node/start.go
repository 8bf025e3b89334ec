package node

import (
	"cmp"
	"context"
	"fmt"

	"github.com/deputy-id/deputy/identity"
)

// Start enters the cluster and starts the background tasks. The node answers not-fresh until AwaitReady returns.
func (n *Node) Start(ctx context.Context) error {
	n.o.Go(n.watchRemoval)
	n.o.Go(n.watcher.run)
	if err := n.enter(ctx); err != nil {
		return err
	}
	if err := n.endRecovery(ctx); err != nil {
		return err
	}
	for _, task := range []func(context.Context) error{
		n.lease.Run, n.denials.run, n.pending.run, n.disk.run, n.sessions.run, n.audit.run, n.watchGatewaySettings,
		n.purge, n.keepGossipKeys, n.yieldLeadership, n.notifyApprovers, n.forgetAbandonedGateways, // these act only at the leader
	} {
		n.o.Go(task)
	}
	return nil
}

// enter starts the consensus from the data folder, as a new cluster's first node, or by joining.
func (n *Node) enter(ctx context.Context) error {
	known := n.cluster.HasState()
	n.sessions.first.Store(!known)
	switch {
	case known, n.o.Bootstrap:
		if err := n.cluster.Start(ctx); err != nil {
			return err
		}
		if !n.o.Bootstrap {
			return nil
		}
		if known {
			// What a crash may have left undone is done once there is a leader. The start does not wait: a node that is
			// cut off must be able to report that.
			n.o.Go(n.finishBootstrap)
			return nil
		}
		return n.ensureBootstrapped(ctx)
	case n.o.JoinToken != "":
		answer, err := n.join(ctx)
		if err != nil {
			return fmt.Errorf("joining the cluster: %w", err)
		}
		if err := n.cluster.Seed(answer.peers()); err != nil {
			return err
		}
		if err := n.cluster.Start(ctx); err != nil {
			return err
		}
		n.logger.Info("admitted; catching up", "index", answer.Index)
		return n.fsm.WaitApplied(ctx, answer.Index)
	}
	return identity.Errorf(identity.CodeInvalid, "the data folder %s is empty, and neither bootstrap nor join_token is set", n.o.Cluster.DataDir).
		WithHint("set bootstrap: true on the first node of a new cluster, or run `deputy cluster join-token` on a running one and give the token to this node")
}

// AwaitReady waits until this node holds a lease, the cluster knows its addresses, and its token keys sign.
func (n *Node) AwaitReady(ctx context.Context) error {
	if err := n.retry(ctx, "catching up with the cluster", n.catchUp()); err != nil {
		return err
	}
	if err := n.readmit(ctx); err != nil {
		return err
	}
	// Before it has caught up its state may list gossip keys that the other nodes have dropped since.
	if err := n.adoptGossipKeys(); err != nil {
		return err
	}
	n.o.Go(n.followGossipKeys)
	if err := n.beginSigning(ctx); err != nil {
		return err
	}
	n.o.Go(n.rotateKeys)
	n.warnOfOldState()
	return nil
}

// Ready returns nil while this node holds a lease and a key that signs.
func (n *Node) Ready() error { return cmp.Or(n.lease.Check(), n.minter.Signs()) }

// warnOfOldState logs risks that the first release allowed.
func (n *Node) warnOfOldState() {
	if shared := n.fsm.View().AmbiguousSubjects(10); len(shared) > 0 {
		n.logger.Warn("agents and principals have the same ids, so services can't distinguish their tokens by sub", "ids", shared)
	}
	if view := n.fsm.View(); view.OperatorsAddNodes() {
		n.logger.Warn("role operator can add nodes, which sign tokens that every service trusts; an admin can end that: deputy cluster settings set --operators-add-nodes=false",
			"format", view.Format(), "needs_format", 2)
	}
}
