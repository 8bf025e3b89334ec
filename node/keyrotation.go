package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

// RotateKey has a node, or every node where id is empty, make a new token key; it runs at the leader. The node sees
// the request in the log and serves it when it can: see tokenKeys.
func (n *Node) RotateKey(ctx context.Context, id, by string) (index uint64, err error) {
	ids := []string{id}
	if id == "" {
		ids = n.memberIDs()
	}
	for _, id := range ids {
		if _, index, err = n.changeMember(ctx, by, fsm.RotateKey{ID: id}); err != nil {
			return 0, err
		}
	}
	n.logger.Info("new token keys requested", "members", ids, "by", by, "index", index)
	return index, nil
}

// keyStepRetry is how long a step of a rotation that went wrong is left alone: it costs the leader a write.
const keyStepRetry = time.Second

// openKeys reads or makes this node's token keys. Those for ES256 are made once the cluster's format has them.
func (n *Node) openKeys() error {
	n.tokenKeys = n.keysFor(identity.EdDSA, "token.key")
	n.es256Keys = n.keysFor(identity.ES256, "token-es256.key")
	return errors.Join(n.tokenKeys.open(), n.es256Keys.openExisting())
}

func (n *Node) keysFor(alg identity.SigningAlg, file string) *tokenKeys {
	return &tokenKeys{
		node: n.id, alg: alg, path: n.path(file), logger: n.logger.With("component", "token-keys"),
		facts: func() keyFacts { return n.keyFacts(alg) }, publish: n.publishKey, await: n.awaitMembers, retire: n.retireKey,
		use: func(signer *tokens.Signer) { n.minter.SetSigner(signer) }, suspend: func() { n.minter.Suspend(alg) },
	}
}

// keysInForce are those that the cluster's format has.
func (n *Node) keysInForce() []*tokenKeys {
	if n.fsm.View().Format() < 2 {
		return []*tokenKeys{n.tokenKeys}
	}
	return []*tokenKeys{n.tokenKeys, n.es256Keys}
}

func (n *Node) keyFacts(alg identity.SigningAlg) keyFacts {
	view := n.fsm.View()
	f := keyFacts{
		index: view.Index(), time: view.Time(), published: make(map[string]identity.SigningKey),
		period: time.Duration(view.Settings().KeyRotationSeconds) * time.Second,
	}
	for _, key := range view.SigningKeys() {
		if key.Node == n.id && key.Alg == string(alg) {
			f.published[key.KID] = key
		}
	}
	if m, ok := view.Member(n.id); ok {
		f.requested = m.RotateKey
	}
	f.revoked = func(kid string) (index uint64, committed, denied bool) {
		handle := identity.KeyHandle(kid)
		if r, ok := view.Revocation(handle); ok {
			return r.Index, true, true
		}
		return 0, false, n.revoked.Revoked(handle)
	}
	return f
}

// beginSigning returns once this node has token keys that sign: no member ever receives a token with an unknown key.
func (n *Node) beginSigning(ctx context.Context) error {
	return n.retry(ctx, "publishing the token keys", func(ctx context.Context) error {
		var all errgroup.Group // each key may have to wait for the lease of a dead member
		for _, keys := range n.keysInForce() {
			all.Go(func() error {
				err := keys.step(ctx)
				if keys.inUse.Load() {
					return nil // what else there is to do can be done while serving
				}
				if err == nil {
					err = fmt.Errorf("no token key for %s is in use yet", keys.alg)
				}
				return err
			})
		}
		return all.Wait()
	})
}

// rotateKeys replaces a token key when its time has come, it is requested, or it was revoked.
func (n *Node) rotateKeys(ctx context.Context) error {
	var failed time.Time // when the last step went wrong
	failures := 0
	return n.watch(ctx, time.Second, func(ctx context.Context, _ *fsm.View) {
		if failures > 0 && time.Since(failed) < keyStepRetry {
			return
		}
		var err error
		for _, keys := range n.keysInForce() {
			err = errors.Join(err, keys.step(ctx))
		}
		if err == nil || ctx.Err() != nil {
			failures = 0
			return
		}
		if failed = time.Now(); failures%10 == 2 { // elections come and go
			n.logger.Warn("replacing the token key is tried again", "error", err)
		}
		failures++
	})
}
