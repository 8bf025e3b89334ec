package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
	"github.com/deputy-id/deputy/tokens"
)

const (
	// keepOneIn is the share of responses that are verified. It is prime, so that it meets every operation of a mix.
	keepOneIn = 31
	// maxKept bounds them. Beyond it, they are drawn evenly from the whole run.
	maxKept = 4096
)

// evidence is a sample of responses. It is verified after the load, when that takes no CPU from the measurement.
type evidence struct {
	lock sync.Mutex
	seen int
	kept []keptResponse
}

type keptResponse struct {
	operation, node int
	body            []byte
	want            *tokens.Claims // of a mint
	token           string         // of an introspection
}

func (e *evidence) keep(call *load.Call, k keptResponse) {
	if e == nil || call.N%keepOneIn != 0 {
		return
	}
	k.operation, k.node, k.body = call.Operation, call.Node, bytes.Clone(k.body)
	e.lock.Lock()
	defer e.lock.Unlock()
	e.seen++
	if len(e.kept) < maxKept {
		e.kept = append(e.kept, k)
	} else if at := rand.IntN(e.seen); at < maxKept {
		e.kept[at] = k
	}
}

// publishedKeys reads the cluster's JWKS.
func (f *fixture) publishedKeys(ctx context.Context) (keys wire.JWKS, err error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	if _, err := f.api.Do(ctx, &client.Request{Method: http.MethodGet, Path: "/.well-known/jwks.json"}, &keys); err != nil {
		return keys, fmt.Errorf("reading the published keys: %w", err)
	}
	return keys, nil
}

// verifyEvidence checks the kept responses with the published keys, and counts the wrong ones as failures of the sample.
func (f *fixture) verifyEvidence(ctx context.Context, s *load.Sample) (verified int, err error) {
	published, err := f.publishedKeys(ctx)
	if err != nil {
		return 0, err
	}
	keys, err := published.SigningKeys()
	if err != nil {
		return 0, err
	}
	ring, err := tokens.NewKeyring(keys)
	if err != nil {
		return 0, err
	}
	verifier, err := tokens.NewVerifier(tokens.VerifierOptions{
		Keys: func() *tokens.Keyring { return ring }, Checker: revocation.NewSet(), Issuer: func() string { return f.issuer },
		Now: func() identity.Instant { return identity.InstantOf(time.Now()) }, Leeway: tokens.MaxLeeway,
	})
	if err != nil {
		return 0, err
	}
	for _, k := range f.evidence.kept {
		check := k.checkIntrospection
		if k.want != nil {
			check = k.checkMint
		}
		if failure := check(verifier); failure != "" {
			s.Operations[k.operation].Reject(k.node, failure)
		}
	}
	return len(f.evidence.kept), nil
}

// checkMint checks that the token agrees with its response, and grants exactly what was requested.
func (k *keptResponse) checkMint(verifier *tokens.Verifier) load.Failure {
	var r wire.Token
	if json.Unmarshal(k.body, &r) != nil {
		return result.ErrorUnexpected
	}
	c, err := verifier.Verify([]byte(r.AccessToken))
	var refused *tokens.VerifyError
	switch want := k.want; {
	case errors.As(err, &refused) && (refused.Reason == tokens.ReasonIssuer || refused.Reason == tokens.ReasonExpired):
		return result.ErrorClaimsDiffer
	case err != nil:
		return result.ErrorBadSignature
	case c.SessionID != r.SessionID, string(c.Scopes) != r.Scope, c.Expires-c.IssuedAt != r.ExpiresIn,
		c.Subject != want.Subject, c.ClientID != want.ClientID, c.AgentType != want.AgentType, c.Scopes != want.Scopes,
		!slices.Equal(c.Audience, want.Audience), !slices.Equal(c.Actors, want.Actors), c.Confirmation != want.Confirmation,
		r.ExpiresIn <= 0, r.ExpiresIn > fixtureSession:
		return result.ErrorClaimsDiffer
	}
	return ""
}

// checkIntrospection checks that the response agrees with the token. The workloads introspect only tokens with one
// audience, without actors and without a key binding.
func (k *keptResponse) checkIntrospection(verifier *tokens.Verifier) load.Failure {
	var r wire.Introspection
	if json.Unmarshal(k.body, &r) != nil {
		return result.ErrorUnexpected
	}
	if list, ok := r.Audience.([]any); ok && len(list) == 1 {
		r.Audience = list[0]
	}
	audience, _ := r.Audience.(string)
	switch c, err := verifier.Verify([]byte(k.token)); {
	case err != nil:
		return result.ErrorBadSignature
	case !r.Active:
		return result.ErrorGoodTokenRefused
	case r.Subject != c.Subject, r.ClientID != c.ClientID, r.Scope != string(c.Scopes), r.AgentType != string(c.AgentType),
		r.ExpiresAt != c.Expires, r.IssuedAt != c.IssuedAt, r.Issuer != c.Issuer, r.SessionID != c.SessionID, r.ID != c.JTI,
		!slices.Equal([]string{audience}, c.Audience), r.Actor != nil, r.Confirmation != nil:
		return result.ErrorClaimsDiffer
	}
	return ""
}
