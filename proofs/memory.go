package proofs

import (
	"crypto/sha256"

	"github.com/deputy-id/deputy/identity"
)

// Use is what the use of a signed statement is remembered by. Assertion.Use and Proof.Use make it.
type Use struct {
	Key    [sha256.Size]byte // of its kind, of the jti's issuer, and of the jti
	Until  identity.Instant  // from then on the statement is refused anyway
	Issued identity.Instant  // of an assertion
	Nonce  string            // of a proof, "" where it has none
}

// Verdict is what is known of a use.
type Verdict uint8

// The verdicts. Their numbers go from node to node.
const (
	Undecided Verdict = iota // not known: who could tell did not answer
	Fresh                    // it is the first one, and is remembered from now on
	Used                     // the statement was used before
	Unknown                  // another process would know, if it still ran
	Full                     // it can't be remembered, and so can't be accepted
)

// Memory is what one process knows of the statements that are good once. It is safe for concurrent use.
type Memory struct {
	replay *Replay
	nonces *Nonces
	since  identity.Instant
}

// NewMemory makes an empty memory. Since is when it began to be told of every use: assertions from before are unknown to
// it. Proofs are known to it if their nonce is one of its own.
func NewMemory(replay *Replay, nonces *Nonces, since identity.Instant) *Memory {
	return &Memory{replay: replay, nonces: nonces, since: since}
}

// Nonce is what the next DPoP proof must hold.
func (m *Memory) Nonce(now identity.Instant) string { return m.nonces.Current(now) }

// Use remembers a use, unless it is not the first one.
func (m *Memory) Use(u Use, now identity.Instant) Verdict {
	if !m.nonces.Valid(u.Nonce, now) && (u.Issued.IsZero() || u.Issued < m.since) {
		return Unknown
	}
	switch fresh, full := m.replay.Seen(u.Key, u.Until, now); {
	case fresh:
		return Fresh
	case full:
		return Full
	}
	return Used
}
