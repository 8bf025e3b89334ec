package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	// gossipStepWait is how long a step of a rotation waits for a member that does not answer. Who comes back later
	// has learnt the keys from the log before it gossips.
	gossipStepWait = time.Minute
	// gossipAsk bounds one question whether a member uses the keys.
	gossipAsk = 5 * time.Second
	// gossipPause lies between two questions to the same member.
	gossipPause = 100 * time.Millisecond

	gossipKeyBytes = 32 // AES-256
)

// gossipRotation replaces the key that gossip is encrypted with, in steps that every member can follow. From [old]:
//
//	[old new]  every member can read what is encrypted with the new key, and none writes it
//	[new old]  every member writes it; what is under way with the old one is still read
//	[new]      a node with only the old key is shut out
//
// Each step is committed once every member has applied the one before and put it into its keyring.
//
// A leader that finds two keys does not know which is the new one. But once every member uses that list, all
// of them write with the first, so the other may go whichever it is: the leader lists the first and a fresh key,
// and goes on from there. So a rotation ends with a key that is younger than the request, however many leaders
// it takes, and no list has to be remembered.
type gossipRotation struct {
	mu   sync.Mutex
	next []byte // the new key, as far as this node has listed it itself
	term uint64 // in which it did so; a leader of another term may have begun anew
}

// RotateGossip begins to replace the gossip key; it runs at the leader. While a rotation is under way it has that
// one begin again, so that the key it ends with was not known to a member that has left meanwhile.
func (n *Node) RotateGossip(ctx context.Context, by string) (uint64, error) {
	term, leads := n.cluster.LeadsIn()
	if !leads || !n.proposer.IsLeader() {
		return 0, errNotLeading()
	}
	n.rekeying.mu.Lock()
	defer n.rekeying.mu.Unlock()
	view := n.fsm.View()
	keys := view.Settings().GossipKeys
	switch len(keys) {
	case 0:
		return 0, identity.Errorf(identity.CodeConflict, "the cluster has no gossip key yet").WithHint("try again in a second")
	case 1:
	default:
		n.rekeying.next = nil
		return view.Index(), nil
	}
	return n.listFreshKey(ctx, by, keys[0], term)
}

// listFreshKey commits a list of the key in use and a new one. The caller holds the lock.
func (n *Node) listFreshKey(ctx context.Context, by string, inUse []byte, term uint64) (uint64, error) {
	fresh := randomBytes(gossipKeyBytes)
	n.rekeying.next, n.rekeying.term = fresh, term
	result, err := n.proposer.commit(ctx, by, fsm.RotateGossip{Keys: [][]byte{inUse, fresh}})
	if err != nil {
		return 0, err
	}
	n.logger.Info("replacing the gossip key", "by", by, "index", result.Index)
	return result.Index, nil
}

// keepGossipKeys goes on with a rotation while this node leads and more than one key is listed.
func (n *Node) keepGossipKeys(ctx context.Context) error {
	return n.watch(ctx, time.Second, func(ctx context.Context, view *fsm.View) {
		keys := view.Settings().GossipKeys
		term, leads := n.cluster.LeadsIn()
		if len(keys) < 2 || !leads || !n.proposer.IsLeader() {
			return
		}
		n.awaitGossipKeys(ctx, view.Index())
		if err := n.advanceGossip(ctx, keys, term); err != nil && ctx.Err() == nil {
			n.logger.Info("replacing the gossip key: a step is tried again", "error", err)
		}
	})
}

// advanceGossip commits the step after keys, which every member uses, or nothing where the list has changed since.
func (n *Node) advanceGossip(ctx context.Context, keys [][]byte, term uint64) error {
	n.rekeying.mu.Lock()
	defer n.rekeying.mu.Unlock()
	if now, leads := n.cluster.LeadsIn(); !leads || now != term || !sameKeys(keys, n.fsm.View().Settings().GossipKeys) {
		return nil
	}
	by := n.id
	if n.rekeying.term != term {
		n.rekeying.next = nil
	}
	next := n.rekeying.next
	if next == nil || !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, next) }) {
		_, err := n.listFreshKey(ctx, by, keys[0], term)
		return err
	}
	if !bytes.Equal(keys[0], next) {
		_, err := n.proposer.commit(ctx, by, fsm.RotateGossip{Keys: [][]byte{next, keys[0]}})
		return err
	}
	result, err := n.proposer.commit(ctx, by, fsm.RotateGossip{Keys: [][]byte{next}})
	if err != nil {
		return err
	}
	n.rekeying.next = nil
	n.logger.Info("gossip key replaced", "index", result.Index)
	return nil
}

func sameKeys(a, b [][]byte) bool { return slices.EqualFunc(a, b, bytes.Equal) }

// awaitGossipKeys returns once every member uses the keys as of index. Those that do not answer for long are
// passed over: they cannot gossip until they have caught up.
func (n *Node) awaitGossipKeys(ctx context.Context, index uint64) {
	wait := cmp.Or(n.o.GossipStepWait, gossipStepWait)
	failures := gather(ctx, n, wait, wait, func(ctx context.Context, member string) error {
		for {
			ask, cancel := context.WithTimeout(ctx, gossipAsk)
			_, err := n.rpc.gossipKeys.call(ask, member, index)
			cancel()
			if err == nil || errors.Is(err, cluster.ErrUnknownMember) || errors.Is(err, cluster.ErrStopped) {
				return nil
			}
			if sleep(ctx, gossipPause) != nil {
				return fmt.Errorf("%s: %w", member, err)
			}
		}
	})
	if err := errors.Join(failures...); err != nil {
		n.logger.Warn("a member has not confirmed the gossip keys; going on without it", "error", err)
	}
}

// serveGossipKeys answers once this node uses the keys as of an index.
func (n *Node) serveGossipKeys(ctx context.Context, _ cluster.Member, index uint64) (raw, error) {
	if err := n.fsm.WaitApplied(ctx, index); err != nil {
		return nil, err
	}
	return nil, n.adoptGossipKeys()
}

// gossipKeys are the replicated gossip keys as this node uses them.
type gossipKeys struct {
	mu    sync.Mutex
	inUse [][]byte
}

// adoptGossipKeys makes this node gossip under the replicated keys. It returns nil once they are in use.
func (n *Node) adoptGossipKeys() error {
	n.gossip.mu.Lock()
	defer n.gossip.mu.Unlock()
	keys := n.fsm.View().Settings().GossipKeys // under the lock: an older list must not follow a newer one
	if len(keys) == 0 || sameKeys(keys, n.gossip.inUse) {
		return nil
	}
	if err := n.cluster.SetGossipKeys(keys); err != nil {
		return fmt.Errorf("using the cluster's gossip keys: %w", err)
	}
	n.gossip.inUse = keys
	return nil
}

// followGossipKeys adopts each change of the replicated keys.
func (n *Node) followGossipKeys(ctx context.Context) error {
	failing := false
	return n.watch(ctx, time.Second, func(context.Context, *fsm.View) {
		err := n.adoptGossipKeys()
		if err != nil && !failing {
			n.logger.Error("following the cluster's settings", "error", err)
		}
		failing = err != nil
	})
}
