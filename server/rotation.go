package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

// RotateKey has a node, or every node where id is empty, make a new token key; it runs at the leader. The node sees
// the wish in the log and serves it when it can: see tokenKeys.
func (a clusterAdmin) RotateKey(ctx context.Context, id, by string) (index uint64, err error) {
	s := a.s
	ids := []string{id}
	if id == "" {
		ids = nil
		for _, m := range s.fsm.View().Members() {
			ids = append(ids, m.ID)
		}
	}
	for _, id := range ids {
		result, err := s.proposer.commit(ctx, by, fsm.RotateKey{ID: id})
		if err != nil {
			return 0, err
		}
		member, ok := result.Value.(*identity.Member)
		if !ok {
			return 0, identity.Errorf(identity.CodeInternal, "BUG: the state machine answered %T to a wish for a new key", result.Value)
		}
		if !member.Removed.IsZero() {
			return 0, identity.Errorf(identity.CodeMemberRemoved, "member %s was removed at %s", id, member.Removed)
		}
		index = result.Index
	}
	s.logger.Info("new token keys are wished for", "members", ids, "by", by, "index", index)
	return index, nil
}

// keyStepRetry is how long a step of a rotation that went wrong is left alone: it costs the leader a write.
const keyStepRetry = time.Second

// openKeys reads or makes this node's token keys. Those for ES256 are made once the cluster's format has them.
func (s *Server) openKeys() error {
	s.tokenKeys = s.keysFor(identity.EdDSA, "token.key")
	s.es256Keys = s.keysFor(identity.ES256, "token-es256.key")
	return errors.Join(s.tokenKeys.open(), s.es256Keys.openExisting())
}

func (s *Server) keysFor(alg identity.SigningAlg, file string) *tokenKeys {
	return &tokenKeys{
		node: s.config.NodeID, alg: alg, path: s.config.path(file), logger: s.logger.With("component", "token-keys"),
		facts: func() keyFacts { return s.keyFacts(alg) }, publish: s.publishKey, await: s.awaitMembers, retire: s.retireKey,
		use: func(signer *tokens.Signer) { s.minter.SetSigner(signer) }, suspend: func() { s.minter.Suspend(alg) },
	}
}

// keysInForce are those that the cluster's format has.
func (s *Server) keysInForce() []*tokenKeys {
	if s.fsm.View().Format() < 2 {
		return []*tokenKeys{s.tokenKeys}
	}
	return []*tokenKeys{s.tokenKeys, s.es256Keys}
}

func (s *Server) keyFacts(alg identity.SigningAlg) keyFacts {
	view := s.fsm.View()
	f := keyFacts{
		index: view.Index(), time: view.Time(), published: make(map[string]identity.SigningKey),
		period: time.Duration(view.Settings().KeyRotationSeconds) * time.Second,
	}
	for _, key := range view.SigningKeys() {
		if key.Node == s.config.NodeID && key.Alg == string(alg) {
			f.published[key.KID] = key
		}
	}
	if m, ok := view.Member(s.config.NodeID); ok {
		f.wish = m.RotateKey
	}
	f.revoked = func(kid string) (index uint64, committed, denied bool) {
		handle := identity.KeyHandle(kid)
		if r, ok := view.Revocation(handle); ok {
			return r.Index, true, true
		}
		return 0, false, s.revoked.Revoked(handle)
	}
	return f
}

// publishKey commits the public half of a key of this node's and waits until it is applied here.
func (s *Server) publishKey(ctx context.Context, key identity.SigningKey) error {
	body, err := json.Marshal(key)
	if err != nil {
		return fmt.Errorf("encoding a token key: %w", err)
	}
	return s.changeKey(ctx, methodPublishKey, body)
}

func (s *Server) retireKey(ctx context.Context, kid string) error {
	return s.changeKey(ctx, methodRetireKey, []byte(kid))
}

func (s *Server) changeKey(ctx context.Context, method string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, publishWait)
	defer cancel()
	answer, err := s.node.CallLeader(ctx, method, body)
	if err != nil {
		return err
	}
	var index uint64
	if err := json.Unmarshal(answer, &index); err != nil {
		return fmt.Errorf("reading the index of a change of token keys: %w", err)
	}
	return s.fsm.WaitApplied(ctx, index)
}

// beginSigning returns once this node has token keys that sign: nobody is asked about a token whose key it has
// not heard of.
func (s *Server) beginSigning(ctx context.Context) error {
	return s.until(ctx, "publishing the token keys", func(ctx context.Context) error {
		var all errgroup.Group // each key may have to wait for the lease of a dead member
		for _, keys := range s.keysInForce() {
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

// rotateKeys replaces a token key when its time has come, it is wished for, or it was revoked.
func (s *Server) rotateKeys(ctx context.Context) error {
	var failed time.Time // when the last step went wrong
	failures := 0
	return s.watch(ctx, time.Second, func(ctx context.Context, _ *fsm.View) {
		if failures > 0 && time.Since(failed) < keyStepRetry {
			return
		}
		var err error
		for _, keys := range s.keysInForce() {
			err = errors.Join(err, keys.step(ctx))
		}
		if err == nil || ctx.Err() != nil {
			failures = 0
			return
		}
		if failed = time.Now(); failures%10 == 2 { // elections come and go
			s.logger.Warn("replacing the token key is tried again", "error", err)
		}
		failures++
	})
}
