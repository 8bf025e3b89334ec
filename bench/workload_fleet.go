package bench

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
)

// fleetTokens is the number of tokens that a fleet uses at a time.
const fleetTokens = 4096

// fleetToken must be active until its revocation is requested, and inactive after the fence. Between them, both are right.
type fleetToken struct {
	text             string
	revoking, fenced atomic.Bool
}

// fleet holds the newest tokens.
type fleet struct {
	lock   sync.Mutex
	tokens [fleetTokens]*fleetToken
	added  int
}

func (f *fleet) add(token string) {
	f.lock.Lock()
	defer f.lock.Unlock()
	f.tokens[f.added%fleetTokens] = &fleetToken{text: token}
	f.added++
}

// pick returns a random token, which may be revoked.
func (f *fleet) pick() *fleetToken {
	f.lock.Lock()
	defer f.lock.Unlock()
	return f.tokens[rand.IntN(min(f.added, fleetTokens))]
}

func (d *drive) prepareFleet(ctx context.Context) error {
	first, err := d.pool(ctx, DefaultWarmTokens)
	if err != nil {
		return err
	}
	f := new(fleet)
	for _, token := range first.tokens {
		f.add(token)
	}
	d.use(f.mint(d), f.introspect(d), f.revoke(d))
	// A cycle is one mint with its introspections. In some cycles, a revocation replaces the first introspection.
	cycle, every := uint64(cmp.Or(d.o.PerMint, DefaultPerMint))+1, uint64(cmp.Or(d.o.RevokeEvery, DefaultRevokeEvery))
	d.plan.Pick = func(n uint64) int {
		const mint, introspect, revoke = 0, 1, 2
		switch {
		case n%cycle == 0:
			return mint
		case n%cycle == 1 && n/cycle%every == every-1:
			return revoke
		}
		return introspect
	}
	return nil
}

func (f *fleet) mint(d *drive) load.Operation {
	op := d.mint()
	check := op.Check
	op.Check = func(call *load.Call, body []byte) load.Failure {
		failure := check(call, body)
		if failure == "" {
			f.add(string(tokenIn(body)))
		}
		return failure
	}
	return op
}

func (f *fleet) introspect(d *drive) load.Operation {
	type request struct {
		token      *fleetToken
		afterFence bool
	}
	inFlight := make([]request, d.o.Connections)
	op := d.introspect(func(call *load.Call) *string {
		token := f.pick()
		inFlight[call.Connection] = request{token, token.fenced.Load()}
		return &token.text
	})
	check := op.Check
	op.Check = func(call *load.Call, body []byte) load.Failure {
		switch r, failure := inFlight[call.Connection], expectActive(body); {
		case failure == "" && r.afterFence:
			return result.ErrorFencedAccepted
		case failure == result.ErrorGoodTokenRefused && r.token.revoking.Load():
			return ""
		}
		return check(call, body)
	}
	return op
}

func (f *fleet) revoke(d *drive) load.Operation {
	pick := func(call *load.Call) string {
		token := f.pick()
		token.revoking.Store(true)
		call.State = token
		return token.text
	}
	return d.revoke(d.o.Fenced, pick, func(call *load.Call) { call.State.(*fleetToken).fenced.Store(d.o.Fenced) })
}
