package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/tokens"
)

const (
	timedBatch   = 32    // operations between two readings of the clock
	busyAgents   = 64    // few enough for the CPU caches; a real fleet lies between this and a random choice
	lookUpTarget = 250.0 // ns
)

// pairedRates are the rates of the full and of the empty side, round by round.
type pairedRates [2][]float64

// measurePair runs both sides in each round. The order alternates, so that neither side always runs first.
func measurePair(rounds int, turn func(side int) (float64, error)) (rates pairedRates, _ error) {
	for n := range 2 * rounds {
		side := (n + n/2) % 2
		rate, err := turn(side)
		if err != nil {
			return rates, err
		}
		rates[side] = append(rates[side], rate)
	}
	return rates, nil
}

// compare charges extra nanoseconds to each operation of the full side.
func (r pairedRates) compare(extra, target float64) FullToEmpty {
	var ratios []float64
	for i, full := range r[0] {
		ratios = append(ratios, 1e9/r[1][i]/(1e9/full+extra))
	}
	ratio := result.SpreadOf(ratios)
	return FullToEmpty{Full: result.SpreadOf(r[0]), Empty: result.SpreadOf(r[1]), Ratio: ratio, Target: target, Met: ratio.Median >= target}
}

// timeStores measures an operation on both stores, on one thread and without garbage collection. The clock does not
// count next, which must read the input that it returns: a node has a new request in its CPU caches too.
func timeStores[T any](ctx context.Context, s *scaleRun, clock func() time.Duration, next func(side int) T, do func(side int, input T) error) (pairedRates, error) {
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return measurePair(s.Rounds, func(side int) (float64, error) {
		var inputs [timedBatch]T
		count, spent := 0, time.Duration(0)
		for start := threadCPU(); count == 0 || threadCPU()-start < s.Round; count += timedBatch {
			for i := range inputs {
				inputs[i] = next(side)
			}
			before := clock()
			for _, input := range inputs {
				if err := do(side, input); err != nil {
					return 0, err
				}
			}
			spent += clock() - before
		}
		return float64(count) / spent.Seconds(), ctx.Err()
	})
}

// warmCache reads texts into the CPU caches.
func warmCache[T ~string](texts ...T) {
	for _, text := range texts {
		maphash.String(maphash.MakeSeed(), string(text))
	}
}

// lookUp times the revocation set alone. It uses the wall clock, because reading CPU time takes longer than a lookup.
func (s *scaleRun) lookUp(ctx context.Context) error {
	p, lists := s.stores[0], make([][]identity.Handle, s.Tokens)
	for i := range lists {
		principal, agent := p.pair(i % s.Delegations)
		lists[i] = []identity.Handle{
			identity.SessionHandle(p.id(identity.PrefixSession)), identity.DelegationHandle(p.id(identity.PrefixDelegation)),
			identity.AgentHandle(p.agentName(agent), uint64(i)), identity.PrincipalHandle(p.principalID(principal), uint64(i)),
			identity.CredentialHandle(p.id(identity.PrefixCredential)), identity.KeyHandle("NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs"),
		}
	}
	start, n := time.Now(), 0
	rates, err := timeStores(ctx, s, func() time.Duration { return time.Since(start) }, func(int) []identity.Handle {
		n = (n + 1) % len(lists)
		warmCache(lists[n]...)
		return lists[n]
	}, func(side int, handles []identity.Handle) error {
		if s.stores[side].revoked.Revoked(handles...) {
			return errors.New("the revocation set contains a handle that was never added")
		}
		return nil
	})
	nanos := func(rates []float64) result.Spread {
		r := result.SpreadOf(rates)
		return result.Spread{Median: 1e9 / r.Median, Low: 1e9 / r.High, High: 1e9 / r.Low}
	}
	full := nanos(rates[0])
	s.report.LookUp = LookUp{Handles: len(lists[0]), Full: full, Empty: nanos(rates[1]), Target: lookUpTarget, Met: full.Median <= lookUpTarget}
	return err
}

func (s *scaleRun) mint(ctx context.Context) error {
	s.Logger.Info("minting with the full and the empty store", "rounds", s.Rounds)
	full, errFull := newStoreMinter(s.stores[0])
	empty, errEmpty := newStoreMinter(s.stores[1])
	if err := errors.Join(errFull, errEmpty); err != nil {
		return err
	}
	minters := [2]*storeMinter{full, empty}
	for i, picked := range []string{fmt.Sprintf("of %d busy ones", busyAgents), "at random"} {
		for j, session := range []string{"autonomous", "on behalf of a user"} {
			minted, before := 0, collectedHeap()
			rates, err := timeStores(ctx, s, threadCPU, func(side int) storeRequest {
				minted++
				return minters[side].draw([]int{busyAgents, s.Delegations}[i], j == 1)
			}, func(side int, r storeRequest) error { return minters[side].mint(r) })
			if err != nil {
				return fmt.Errorf("minting: %w", err)
			}
			// With GOGC=100, a collection runs whenever the garbage equals the live heap. Each mint with the full store
			// pays its share of that collection.
			after, cpu := collectedHeap(), load.SelfCPU()
			runtime.GC()
			garbage := float64(after.TotalAlloc-before.TotalAlloc) / float64(minted)
			share := float64(load.SelfCPU()-cpu) * garbage / float64(after.HeapAlloc)
			s.report.Mint = append(s.report.Mint, MintAtSize{session, picked, garbage, share, rates.compare(share, ScaleTarget)})
		}
	}
	return nil
}

func (s *scaleRun) verify(ctx context.Context) error {
	s.Logger.Info("verifying tokens with and without revocations", "rounds", s.Rounds)
	m, err := newStoreMinter(s.stores[0])
	if err != nil {
		return err
	}
	minted := make([][]byte, s.Tokens)
	for i := range minted {
		if err := m.mint(m.draw(s.Delegations, true)); err != nil {
			return fmt.Errorf("minting a token to verify: %w", err)
		}
		minted[i] = bytes.Clone(m.token)
	}
	// Cached tokens have no target: one cache miss is a large part of their microsecond. Restart measures them over HTTP.
	for _, c := range []struct {
		name   string
		cached [][]byte
		target float64
	}{{"seen before", minted, 0}, {"seen for the first time", nil, ScaleTarget}} {
		var verifiers [2]*tokens.Verifier
		for side, store := range s.stores {
			if verifiers[side], err = store.verifier(m.keys, c.cached); err != nil {
				return fmt.Errorf("preparing a verifier: %w", err)
			}
		}
		n := 0
		rates, err := timeStores(ctx, s, threadCPU, func(int) []byte {
			n = (n + 1) % len(minted)
			maphash.Bytes(maphash.MakeSeed(), minted[n])
			return minted[n]
		}, func(side int, token []byte) error {
			_, err := verifiers[side].Verify(token)
			return err
		})
		if err != nil {
			return fmt.Errorf("verifying: %w", err)
		}
		speed := rates.compare(0, c.target)
		s.report.Introspect = append(s.report.Introspect, IntrospectAtSize{c.name, 1e9/speed.Full.Median - 1e9/speed.Empty.Median, speed})
	}
	return nil
}

func scaleIssuer() string { return "https://deputy.invalid" }

// verifier returns a verifier with the given tokens in its cache. Without tokens, it has no cache.
func (s *scaleStore) verifier(keys *tokens.Keyring, cached [][]byte) (*tokens.Verifier, error) {
	o := tokens.VerifierOptions{
		Keys: func() *tokens.Keyring { return keys }, Checker: s.revoked, Issuer: scaleIssuer,
		Now: func() identity.Instant { return identity.InstantOf(time.Now()) },
	}
	if cached != nil {
		o.Cache = tokens.NewCache(4 * len(cached))
	}
	v, err := tokens.NewVerifier(o)
	for i := 0; i < len(cached) && err == nil; i++ {
		_, err = v.Verify(cached[i])
	}
	return v, err
}

// storeMinter mints as a node does, without HTTP. Like a node, it reuses its buffers.
type storeMinter struct {
	*scaleStore
	agentNames, principalIDs []string // prepared, so that they do not count as garbage of a mint

	engine  *policy.Engine
	minter  *tokens.Minter
	keys    *tokens.Keyring
	request policy.Request
	grant   policy.Grant
	lent    fsm.Lent
	token   []byte
}

// storeRequest has no principal if the agent asks for a session of its own.
type storeRequest struct{ agent, principal string }

func newStoreMinter(s *scaleStore) (*storeMinter, error) {
	signer, errSigner := tokens.GenerateSigner(identity.EdDSA)
	minter, err := tokens.NewMinter(tokens.MinterOptions{Issuer: scaleIssuer, Checker: s.revoked})
	if err = errors.Join(errSigner, err); err != nil {
		return nil, fmt.Errorf("preparing a minter: %w", err)
	}
	minter.SetSigner(signer)
	m := &storeMinter{scaleStore: s, engine: policy.NewEngine(), minter: minter, token: make([]byte, 0, 4096)}
	for n := range s.agents {
		m.agentNames = append(m.agentNames, s.agentName(n))
	}
	for n := range s.principals {
		m.principalIDs = append(m.principalIDs, s.principalID(n))
	}
	m.keys, err = tokens.NewKeyring([]identity.SigningKey{signer.SigningKey("bench", s.now)})
	return m, err
}

// draw picks one of at most `among` agents or delegations, which are spread evenly over the store.
func (m *storeMinter) draw(among int, delegated bool) storeRequest {
	pick := func(count int) int { return m.random.IntN(min(among, count)) * (count / min(among, count)) }
	r := storeRequest{agent: m.agentNames[pick(m.agents)]}
	if delegated {
		principal, agent := m.pair(pick(m.delegations))
		r = storeRequest{m.agentNames[agent], m.principalIDs[principal]}
	}
	warmCache(r.agent, r.principal)
	return r
}

// mint authenticates the agent by its secret, or the runtime by its API token. Then it decides and signs.
func (m *storeMinter) mint(r storeRequest) (err error) {
	view, now, request := m.fsm.View(), identity.InstantOf(time.Now()), &m.request
	*request = policy.Request{
		Now: now, SessionID: m.idAt(identity.PrefixSession, now), Applications: view, Issuer: scaleIssuer(),
		OfflineTTLSeconds: identity.DefaultOfflineTTLSeconds,
	}
	if r.principal == "" {
		if agent, ok := view.Agent(r.agent); ok {
			if c := identity.MatchSecret(agent.Credentials, identity.HashSecret(r.agent), now); c != nil {
				request.Agent, request.Credential = agent, c.ID
			}
		}
	} else if token, ok := view.APITokenByHash(identity.HashSecret(runtimeSecret)); ok && token.ActiveAt(now) && token.MayRun(r.agent) {
		lent, refusal := view.ActiveDelegation(r.agent, r.principal, "", now)
		if refusal != nil {
			return refusal
		}
		m.lent = lent
		request.Agent, request.Principal, request.Delegation, request.Credential = lent.Agent, lent.Principal, &m.lent.Delegation, token.ID
	}
	if request.Credential == "" {
		return fmt.Errorf("the store refused the credential for %s", r.agent)
	}
	if err := m.engine.Decide(request, &m.grant); err != nil {
		return err
	}
	m.token, err = m.minter.Mint(m.token[:0], &m.grant)
	return err
}
