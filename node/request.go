package node

import (
	"context"
	"errors"
	"time"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

// A mint or an introspection by a client with a secret runs only this file of the package. Its usual path must not allocate.

// Lease implements api.Freshness.
func (n *Node) Lease() time.Duration { return n.lease.Until() }

// Fresh implements api.Freshness.
func (n *Node) Fresh(lease time.Duration) error {
	if err := n.lease.Holds(lease); err != nil {
		return identity.Errorf(identity.CodeNotFresh, "this node's state may be out of date: %v", err).
			WithHint("ask another node, or this one again in a second").WithCause(err)
	}
	return nil
}

// Remaining implements api.Freshness.
func (n *Node) Remaining(lease time.Duration) time.Duration { return n.lease.Left(lease) }

func (n *Node) now() identity.Instant { return identity.InstantOf(n.o.Clock()) }

func (n *Node) issuer() string { return n.fsm.View().Settings().Issuer }

type keyringAt struct {
	revision uint64
	ring     *tokens.Keyring
}

// publicKeys returns the signing keys of the newest view. It parses them only after a change.
func (n *Node) publicKeys() *tokens.Keyring {
	view := n.fsm.View()
	revision := view.KeysRevision()
	if at := n.keyring.Load(); at != nil && at.revision == revision {
		return at.ring
	}
	ring, err := tokens.NewKeyring(view.SigningKeys())
	if err != nil {
		n.logger.Error("a replicated signing key can't be used", "error", err)
	}
	// Two requests may both build it; the newest revision stays.
	for {
		at := n.keyring.Load()
		if at != nil && at.revision >= revision {
			return at.ring
		}
		if n.keyring.CompareAndSwap(at, &keyringAt{revision, ring}) {
			return ring
		}
	}
}

// Started has this node remember a session.
func (t *startedSessions) Started(s *identity.Session, handles []identity.Handle, key identity.Handle) {
	t.index.Add(s, handles, key)
}

// Queue implements api.Auditor.
func (t *auditTrail) Queue(ctx context.Context, r *audit.Record) (audit.Ticket, error) {
	if err := t.checkReserve(r.Kind); err != nil {
		return audit.Ticket{}, err
	}
	return t.log.Queue(ctx, r)
}

// Sync implements api.Auditor.
func (t *auditTrail) Sync() error { return t.log.Sync() }

// Failing implements api.Auditor.
func (t *auditTrail) Failing(kind audit.Kind) error {
	if err := t.checkReserve(kind); err != nil {
		return err
	}
	return t.log.Failing()
}

// checkReserve refuses routine records below the disk reserve, which is kept for revocations. Their requests then fail.
func (t *auditTrail) checkReserve(kind audit.Kind) error {
	if t.n.disk.isLow() {
		switch kind {
		case audit.KindMint, audit.KindExchange, audit.KindIntrospect, audit.KindTool, audit.KindProxy, audit.KindEvaluate, audit.KindRefuse:
			return errDiskReserve
		}
	}
	return nil
}

var errDiskReserve = errors.New("the disk is nearly full, and the rest is reserved for revocations: free some space on this machine")

func (d *diskReserve) isLow() bool { return diskState(d.state.Load()) != diskAmple }
