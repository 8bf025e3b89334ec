package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// publishWait bounds how long a node waits for the others to apply its key before it tries again.
const publishWait = 10 * time.Second

// awaitMembers returns once every node with a lease has applied index. A member that can't be asked may still
// hold a lease from before: then that much time has to pass as well. One that is in the table but no longer in
// the Raft configuration is half removed and will never apply anything.
func (n *Node) awaitMembers(ctx context.Context, index uint64) error {
	began := cluster.BootTime()
	wait, cancel := context.WithTimeout(ctx, publishWait)
	defer cancel()
	missing := n.cluster.WaitMembersApplied(wait, index)
	silent := false
	for _, server := range n.cluster.Servers() {
		if slices.Contains(missing, server.ID) {
			return fmt.Errorf("member %s has not applied the token key at index %d", server.ID, index)
		}
		silent = silent || !server.Alive
	}
	if !silent && len(missing) == 0 {
		return nil
	}
	bound := n.fsm.View().LeaseBound()
	rest := bound + cluster.LeaseDrift(bound) - (cluster.BootTime() - began)
	return sleep(ctx, rest)
}

// servePublishKey is the leader's side of tokenKeys.publish. A member can only publish keys in its own name.
func (n *Node) servePublishKey(ctx context.Context, from cluster.Member, key identity.SigningKey) (uint64, error) {
	if key.Node != from.ID {
		return 0, errors.New("a node publishes no key but its own")
	}
	result, err := n.proposer.commit(ctx, from.ID, fsm.PublishKey{Key: key})
	return result.Index, err
}

// serveRetireKey is the leader's side of tokenKeys.retire. A member can only retire keys of its own: others it
// would silence.
func (n *Node) serveRetireKey(ctx context.Context, from cluster.Member, body raw) (uint64, error) {
	key, ok := n.fsm.View().SigningKey(string(body))
	if !ok {
		return 0, fmt.Errorf("there is no signing key %.64q here", body)
	}
	if key.Node != from.ID {
		return 0, errors.New("a node retires no key but its own")
	}
	result, err := n.proposer.commit(ctx, from.ID, fsm.RetireKey{KID: key.KID})
	return result.Index, err
}

func (n *Node) publishKey(ctx context.Context, key identity.SigningKey) error {
	return changeKey(ctx, n.rpc.publishKey, key)
}

func (n *Node) retireKey(ctx context.Context, kid string) error {
	return changeKey(ctx, n.rpc.retireKey, raw(kid))
}

// changeKey has the leader commit a change of this node's keys, and waits until this node has applied it.
func changeKey[Q any](ctx context.Context, m method[Q, uint64], request Q) error {
	ctx, cancel := context.WithTimeout(ctx, publishWait)
	defer cancel()
	index, err := m.callLeader(ctx, request)
	if err != nil {
		return err
	}
	return m.n.fsm.WaitApplied(ctx, index)
}
