package identity

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strings"
)

// PrefixRefreshToken begins authorization codes and refresh tokens.
const PrefixRefreshToken = "dpr_"

// RefreshToken is one link of a RefreshChain. Step 0 is the authorization code.
//
// Each value is an HMAC of the previous one, and nodes store only the hash of the latest. A copy of their state therefore
// yields no usable token. The tag distinguishes an old token from a guess, without a list of old tokens.
type RefreshToken struct {
	Step  uint64
	chain [16]byte
	value [32]byte
	tag   [16]byte
}

// ParseRefreshToken checks only the form of a code or refresh token.
func ParseRefreshToken(text string) (t RefreshToken, ok bool) {
	const size = 16 + 8 + 32 + 16
	text, ok = strings.CutPrefix(text, PrefixRefreshToken)
	if !ok || len(text) != base64.RawURLEncoding.EncodedLen(size) {
		return t, false
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != size {
		return t, false
	}
	return RefreshToken{chain: [16]byte(b), Step: binary.BigEndian.Uint64(b[16:]), value: [32]byte(b[24:]), tag: [16]byte(b[56:])}, true
}

// Text returns the secret that the client holds.
func (t RefreshToken) Text() string {
	return PrefixRefreshToken + base64.RawURLEncoding.EncodeToString(append(t.content(), t.tag[:]...))
}

// Chain returns the id of the chain that the token claims.
func (t RefreshToken) Chain() string { return FormatID(PrefixCredential, t.chain) }

// Hash is the stored form of the token.
func (t RefreshToken) Hash() []byte {
	sum := sha256.Sum256(t.content())
	return sum[:]
}

func (t RefreshToken) content() []byte {
	return slices.Concat(t.chain[:], binary.BigEndian.AppendUint64(nil, t.Step), t.value[:])
}

// Code derives the authorization code from a seed that no node stores.
func (c *RefreshChain) Code(seed []byte) RefreshToken { return c.derive(0, seed) }

// Next derives the successor of a token. Every node gets the same result.
func (c *RefreshChain) Next(t RefreshToken) RefreshToken { return c.derive(t.Step+1, t.value[:]) }

func (c *RefreshChain) derive(step uint64, from []byte) RefreshToken {
	t := RefreshToken{Step: step, value: [32]byte(c.mac('v', from))}
	t.chain, _ = ParseID(PrefixCredential, c.ID) // Apply refuses a malformed id
	t.tag = [16]byte(c.mac('t', t.content()))
	return t
}

func (c *RefreshChain) mac(purpose byte, data []byte) []byte {
	h := hmac.New(sha256.New, c.Secret)
	h.Write([]byte{purpose})
	h.Write(data)
	return h.Sum(nil)
}

// Issued reports whether the token belongs to the chain. A token that Classify could accept must also lead to the stored hash.
func (c *RefreshChain) Issued(t RefreshToken) bool {
	if !hmac.Equal(t.tag[:], c.mac('t', t.content())[:len(t.tag)]) {
		return false
	}
	if t.Step > c.Step || c.Step-t.Step > uint64(len(c.Used)) {
		return true
	}
	for t.Step < c.Step {
		t = c.Next(t)
	}
	return hmac.Equal(t.Hash(), c.Hash)
}
