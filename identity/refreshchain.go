package identity

import "time"

const (
	// CodeLifetime is how long a code waits for its first use, and how long that use can be repeated.
	CodeLifetime = time.Minute
	// RefreshGrace is how long a refresh token can be repeated even if its successor was used.
	RefreshGrace = 30 * time.Second
	// MaxRotations limits a chain's rotations within CodeLifetime. It bounds RefreshChain.Used and a looping client's writes.
	MaxRotations = 64

	// retryResolution limits the writes that retries cause.
	retryResolution = time.Second
)

// RefreshChain is one authorization code and the refresh tokens that follow it. Each installation of a client has its own.
type RefreshChain struct {
	ID          string `codec:"i"` // crd_…, a handle of its access tokens
	Principal   string `codec:"p"`
	Agent       string `codec:"a"`
	Application string `codec:"ap"`
	Delegation  string `codec:"d"`
	Scopes      Scopes `codec:"s"`

	// The chain ends with either generation.
	PrincipalGeneration uint64 `codec:"pg,omitempty"`
	AgentGeneration     uint64 `codec:"ag"`

	Form         []byte `codec:"f"`  // identifies the submitted consent form
	Challenge    string `codec:"ch"` // PKCE, S256
	RedirectURI  string `codec:"ru"`
	Confirmation string `codec:"cn,omitempty"` // thumbprint of the DPoP key that each request must prove

	Secret []byte    `codec:"k"`
	Step   uint64    `codec:"n,omitempty"` // of the latest token
	Hash   []byte    `codec:"h"`           // of the latest token
	Used   []Instant `codec:"u,omitempty"` // when recent tokens were used; the last entry is for Step-1

	Created Instant `codec:"ct,omitempty"`
	Expires Instant `codec:"et,omitempty"`
	Revoked bool    `codec:"x,omitempty"`
}

// TokenUse is the meaning of a request with a genuine code or refresh token.
type TokenUse uint8

// Only UseFirst, UseRetry and UseReplay change the chain.
const (
	UseInvalid TokenUse = iota // refused without consequences
	UseFirst                   // rotates the chain
	UseRetry                   // gets the unused successor again, and restarts the grace period
	UseRepeat                  // gets the same successor again
	UseReplay                  // ends the chain
	UseTooFast                 // must wait
)

// Classify decides about the token of a step. A refresh token whose successor is unused works at any age, because the
// response may have been lost before a long outage.
func (c *RefreshChain) Classify(step uint64, now Instant) TokenUse {
	behind := c.Step - step
	switch {
	case step > c.Step:
		return UseInvalid
	case behind == 0 && len(c.Used) >= MaxRotations && now.Sub(c.Used[0]) <= CodeLifetime:
		return UseTooFast
	case behind == 0:
		return UseFirst
	case behind > uint64(len(c.Used)):
		return UseReplay
	}
	age := now.Sub(c.Used[len(c.Used)-int(behind)])
	switch {
	case step > 0 && behind == 1 && age > retryResolution:
		return UseRetry
	case age <= RefreshGrace, step == 0 && age <= CodeLifetime:
		return UseRepeat
	case behind == 1:
		return UseInvalid
	}
	return UseReplay
}

// Refusal returns the error for a use, or nil if the client gets tokens.
func (u TokenUse) Refusal() *Error {
	switch u {
	case UseInvalid:
		return InvalidGrant(CodeDelegationMissing, "it is unknown, has ended, or belongs to another client")
	case UseReplay:
		return InvalidGrant(CodeRevoked, "it was replayed, so all tokens of its chain are now revoked")
	case UseTooFast:
		return Errorf(CodeRateLimited, "the client has refreshed %d times within a minute", MaxRotations).
			WithHint("wait a minute, and use each access token until it expires")
	}
	return nil
}

// InvalidGrant refuses a code or refresh token.
func InvalidGrant(code Code, reason string) *Error {
	return Errorf(code, "the code or refresh token is not valid: %s", reason).WithHint("send the user to the authorization endpoint again")
}

// LastUsed returns the time of the latest use, or else of the consent.
func (c *RefreshChain) LastUsed() Instant {
	if len(c.Used) == 0 {
		return c.Created
	}
	return c.Used[len(c.Used)-1]
}

// Check returns why the chain has ended, or nil. Pass nil for a deleted agent, principal or delegation.
func (c *RefreshChain) Check(a *Agent, p *Principal, d *Delegation, now Instant) *Error {
	switch {
	case c.Revoked:
		return InvalidGrant(CodeDelegationWithdrawn, "its chain was revoked")
	case a == nil || a.Generation != c.AgentGeneration:
		return InvalidGrant(CodeDelegationWithdrawn, "its agent was stopped")
	case p == nil || p.Generation != c.PrincipalGeneration:
		return InvalidGrant(CodeDelegationWithdrawn, "its user's sessions were ended")
	case c.Expires.Sub(now) < time.Second, c.Step == 0 && now.Sub(c.Created) > CodeLifetime: // a token lasts at least a second
		return InvalidGrant(CodeDelegationExpired, "it has expired")
	case d == nil || !d.ActiveAt(now):
		return InvalidGrant(CodeDelegationWithdrawn, "its delegation was withdrawn")
	}
	return nil
}
