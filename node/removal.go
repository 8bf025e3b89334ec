package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// RemoveMember takes a node out for good, in repeatable steps, so that a removal that was
// broken off goes on when it is asked for again:
//
//  1. "no more leases" is committed: no tick after that makes the node fresh, and it publishes no more keys;
//  2. where its keys may be in wrong hands, whatever they signed is revoked;
//  3. it gives its lease up, or the lease runs out. Only a member holds a lease,
//     so a fence needs to ask only members;
//  4. it leaves the Raft configuration, then the member table, which ends its connections;
//  5. the gossip key that it knows is replaced.
//
// The tokens that it signed verify until they end, unless its keys are compromised.
func (n *Node) RemoveMember(ctx context.Context, id, by string, o api.RemoveOptions) (*identity.Member, uint64, error) {
	switch known, ok := n.fsm.View().Member(id); {
	case ok && !known.Removed.IsZero():
		// Asked again, after a lost answer or on second thoughts: what may be left to do is done.
		if o.Compromised {
			if err := n.denyKeysOf(ctx, id, by, o.Reason); err != nil {
				return nil, 0, err
			}
		}
		return known, n.fsm.Applied(), n.replaceGossipKey(ctx, id, by)
	case !ok:
		return nil, 0, identity.Errorf(identity.CodeNotFound, "there is no member %q", id).WithHint("`deputy cluster members` lists them")
	case id == n.id:
		return nil, 0, n.stepAside(ctx)
	}
	if err := n.cluster.CheckRemoval(id, o.Force); err != nil {
		return nil, 0, removalError(id, err)
	}
	if err := n.keepsNothing(ctx, id, o.Force); err != nil {
		return nil, 0, err
	}
	barred, err := n.proposer.commit(ctx, by, fsm.BarMember{ID: id, Reason: o.Reason})
	if err != nil {
		return nil, 0, err
	}
	if o.Compromised {
		if err := n.denyKeysOf(ctx, id, by, o.Reason); err != nil {
			return nil, 0, err
		}
	}
	if err := n.silence(ctx, id, barred.Index); err != nil {
		return nil, 0, err
	}
	if err := n.cluster.RemoveServer(ctx, id, o.Force); err != nil {
		return nil, 0, removalError(id, err)
	}
	member, index, err := n.changeMember(ctx, by, fsm.RemoveMember{ID: id, Reason: o.Reason})
	if err != nil {
		return nil, 0, err
	}
	n.logger.Info("node removed", "removed", id, "by", by, "reason", o.Reason, "index", index, "compromised", o.Compromised)
	return member, index, n.replaceGossipKey(ctx, id, by)
}

// replaceGossipKey begins to replace the key that a removed node knows. That the node is out is committed, so where
// this can't be begun only because leadership has moved on, the removal is to be asked for again, and ends here.
func (n *Node) replaceGossipKey(ctx context.Context, id, by string) error {
	if _, err := n.RotateGossip(ctx, by); err != nil {
		n.logger.Warn("the gossip key that a removed node knows is still in use", "removed", id, "error", err)
		return err
	}
	return nil
}

// keepsNothing refuses to remove a node that has acknowledged revocations which no majority has yet: they would go
// with it. A node that can't be asked, or is removed by force, may take some along; its folder has them.
func (n *Node) keepsNothing(ctx context.Context, id string, force bool) error {
	ask, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	state, err := n.rpc.status.call(ask, id, nil)
	if err != nil || force || state.Pending == 0 {
		return nil
	}
	return identity.Errorf(identity.CodeConflict, "node %s keeps %d revocations that are not committed yet", id, state.Pending).
		WithHint("ask again in a few seconds, when it has handed them over; --force removes it all the same, and its folder keeps them")
}

// stepAside hands leadership over, so that the next leader can remove this node: the request is repeated there.
func (n *Node) stepAside(ctx context.Context) error {
	if len(n.otherVoters()) == 0 {
		return identity.Errorf(identity.CodeQuorumAtRisk, "%s is the only voter and can't be removed", n.id).
			WithHint("join more nodes first, and wait until `deputy cluster members` shows another voter")
	}
	// If no voter took it in time, nothing has been removed, and the repeated request begins here again.
	if err := n.cluster.TransferLeadership(ctx, ""); err != nil && !errors.Is(err, cluster.ErrNotHandedOver) {
		return clusterError(err)
	}
	return errNotLeading()
}

// denyKeysOf revokes every signing key of a node, and with each all that it ever signed.
func (n *Node) denyKeysOf(ctx context.Context, id, by, reason string) error {
	var handles []identity.Handle
	for _, key := range n.fsm.View().SigningKeys() {
		if key.Node == id {
			handles = append(handles, identity.KeyHandle(key.KID))
		}
	}
	if len(handles) == 0 {
		return nil
	}
	defer n.denials.deny(handles).Release()
	result, err := n.proposer.commit(ctx, by, fsm.Revoke{Handles: handles, Reason: reason})
	if err != nil {
		return err
	}
	report, err := n.raise(ctx, fence{Index: result.Index})
	if err != nil {
		return err
	}
	if !report.Done {
		n.logger.Warn("not every node has acknowledged yet that the removed node's keys are revoked", "removed", id)
	}
	return nil
}

func removalError(id string, err error) error {
	if errors.Is(err, cluster.ErrWouldLoseQuorum) {
		return identity.Errorf(identity.CodeQuorumAtRisk, "without %s too few live voters would remain to commit anything", id).
			WithHint("bring the other nodes back, or join a new one and wait until it votes; --force removes it all the same, and writes may stop until a node comes back").WithCause(err)
	}
	if errors.Is(err, cluster.ErrIsLeader) {
		return errNotLeading() // leadership has come back to it meanwhile
	}
	return clusterError(err)
}

// removalWait bounds how long a removal waits for the node's fence, beyond the lease itself.
const removalWait = 5 * time.Second

// silence returns once a member answers no more: it has given its lease up, or the lease has run out.
func (n *Node) silence(ctx context.Context, id string, index uint64) error {
	bound := n.fsm.View().LeaseBound()
	ctx, cancel := context.WithTimeout(ctx, bound+cluster.LeaseDrift(bound)+removalWait)
	defer cancel()
	report, err := n.raise(ctx, fence{Index: index}, id)
	if err != nil {
		return err
	}
	if !report.Done {
		return identity.Errorf(identity.CodeOutcomeUnknown, "node %s has not given up its lease yet", id).
			WithHint("ask again: the removal goes on where it was").WithCause(errors.New("the fence was not acknowledged"))
	}
	return nil
}

const (
	// removedEvery is how often a node without a lease asks whether it was removed.
	removedEvery = 3 * time.Second
	// maxRemovedAsks bounds the members asked in one round.
	maxRemovedAsks = 5
)

// watchRemoval ends this node once a member reports its removal. A removed node receives no log entries, and members
// close its connections, so it must ask through the join protocol.
func (n *Node) watchRemoval(ctx context.Context) error {
	return every(ctx, removedEvery, func() error {
		if n.lease.Check() == nil {
			return nil
		}
		others := slices.DeleteFunc(slices.Clone(n.cluster.Members()), func(m cluster.Member) bool { return m.ID == n.id })
		for _, m := range others[:min(len(others), maxRemovedAsks)] {
			_, err := n.callJoin(ctx, JoinTarget{m.ClusterAddr, m.Key}, removedEvery, joinRequest{NodeID: n.id})
			if identity.CodeOf(err) == identity.CodeMemberRemoved {
				return err
			}
		}
		return nil
	})
}
