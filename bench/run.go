package bench

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

// Workload names what Run measures.
type Workload string

// The workloads of Run.
const (
	WorkloadMint       Workload = "mint"
	WorkloadIntrospect Workload = "introspect"
)

// Defaults and bounds of Options.
const (
	DefaultConcurrency = 64
	DefaultDuration    = 10 * time.Second
	DefaultWarmTokens  = 256
	MaxWarmTokens      = 10_000
	MaxPolicies        = 900

	coldSubject = "introspect, cold"
	// coldSpare is the number of tokens that a cold turn gets for each signature that can be verified in it.
	coldSpare = 1.25
)

// Options configure Run.
type Options struct {
	Host
	Turns
	// Without a Client, the run starts one server in memory and pins it to one core. The targets apply only then.
	Remote
	Workload Workload
	Profile  string // file for a CPU profile of the run's own server

	WarmTokens int  // introspect: distinct tokens
	Cold       bool // introspect: every token is new to the node

	SecretOnly bool                // mint: leave out private_key_jwt and DPoP
	SigningAlg identity.SigningAlg // mint: "" means EdDSA
	Policies   int                 // mint: additional policies; every tenth applies to each mint
}

func (o *Options) check() error {
	o.WarmTokens = cmp.Or(o.WarmTokens, DefaultWarmTokens)
	mint := o.Workload == WorkloadMint
	return cmp.Or(
		refuse(!mint && o.Workload != WorkloadIntrospect, "the workload must be mint or introspect"),
		refuse(mint && o.Cold, "--cold applies only to introspect"),
		refuse(!mint && (o.Policies != 0 || o.SigningAlg != "" || o.SecretOnly), "--policies, --signing-alg and --secret-only apply only to mint"),
		refuse(o.Client != nil && (o.Cold || o.Policies != 0), "--cold and --policies need --self"),
		refuse(o.Client != nil && o.Profile != "", "--cpu-profile needs --self; running nodes serve profiles at their ops listener"),
		within("--policies", o.Policies, 0, MaxPolicies),
		within("--tokens", o.WarmTokens, 1, MaxWarmTokens),
		o.Turns.check(DefaultTurns(), maxRun),
	)
}

// Run measures the throughput of mints or introspections in turns with their ceilings.
func Run(ctx context.Context, o Options) (*result.Result, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	s := setup{Host: o.Host, remote: o.Remote, pinned: o.Client == nil, alg: o.SigningAlg}
	if o.Cold {
		s.count = 2 // a node caches the tokens that it signs, so a second node mints them
	}
	return s.run(ctx, (&throughput{o: o, plan: schedule{Turns: o.Turns}}).measure)
}

// throughput is the state of one Run.
type throughput struct {
	*testbed
	o        Options
	plan     schedule // the target compares the first subject with the last
	about    string
	target   float64
	exchange *result.Exchange
	cold     pool

	signRates  []float64 // bare signatures per second, by round
	verifyRate float64   // bare verifications per second
}

func (t *throughput) measure(ctx context.Context, b *testbed) (*result.Result, error) {
	t.testbed = b
	prepare := t.prepareMint
	if t.o.Workload == WorkloadIntrospect {
		prepare = t.prepareIntrospect
	}
	if err := prepare(ctx); err != nil {
		return nil, err
	}
	if err := b.warmUp(ctx, &t.plan); err != nil {
		return nil, err
	}
	profiled := profile(ctx, t.o.Profile, b.own[:min(1, len(b.own))], t.o.Duration*time.Duration(len(t.plan.subjects)))
	if err := b.takeTurns(ctx, &t.plan); err != nil && ctx.Err() == nil {
		return nil, err
	}
	return t.result(), cmp.Or(ctx.Err(), profiled())
}

func (t *throughput) addSubject(name string, op load.Operation) *subject {
	s := &subject{name: name, nodes: t.nodes, op: op}
	if t.own != nil {
		s.nodes, s.server = t.nodes[:1], t.own[0].process
	}
	t.plan.subjects = append(t.plan.subjects, s)
	return s
}

func (t *throughput) prepareMint(ctx context.Context) error {
	t.about, t.target = "Tokens by client_credentials, beside an HTTP handler that only signs.", MintTarget
	plain := t.addSubject("mint", t.mint())
	if t.o.Policies > 0 {
		plain.name, t.target = fmt.Sprintf("mint under %d policies more", t.o.Policies), PoliciesTarget
	}
	if err := t.addPolicies(ctx, t.o.Policies); err != nil {
		return err
	}
	ceilings, exchange, err := t.startCeilings(ctx, plain.op, CeilingOptions{Kinds: []string{ceilingEmpty, ceilingSign}, SigningAlg: t.o.SigningAlg})
	if err != nil {
		return err
	}
	if !t.o.SecretOnly {
		asserted, bound, err := t.mintWithKey(ctx)
		if err != nil {
			return err
		}
		t.addSubject("mint, private_key_jwt", asserted)
		t.addSubject("mint, DPoP", bound)
		t.verifyRate = verifyRate(exchange.Token)
	}
	t.exchange, t.plan.subjects = exchange, append(t.plan.subjects, ceilings...)
	t.plan.afterRound = func() error {
		rate, err := fetchSignRate(ctx, ceilings[0].nodes[0].Address, t.plan.round()/2)
		if err == nil {
			t.signRates = append(t.signRates, rate)
		}
		return err
	}
	return nil
}

func (t *throughput) prepareIntrospect(ctx context.Context) error {
	t.about, t.target = "Introspection of tokens seen before, beside an HTTP handler that only looks them up.", IntrospectTarget
	minters := t.nodes
	if t.o.Cold {
		minters = t.nodes[1:]
	}
	warm, err := t.mintPool(ctx, minters, t.mint(), t.o.WarmTokens)
	if err != nil {
		return err
	}
	op := t.introspect(warm.cycle)
	o := CeilingOptions{Kinds: []string{ceilingEmpty, ceilingLookup}, tokens: warm.tokens}
	if t.o.Cold {
		t.addCold(minters)
		o.Kinds[1] = ceilingVerify
		if o.VerifyKey, err = t.signingKey(ctx, warm.tokens[0]); err != nil {
			return err
		}
	} else {
		t.addSubject("introspect", op)
	}
	ceilings, exchange, err := t.startCeilings(ctx, op, o)
	t.exchange, t.plan.subjects = exchange, append(t.plan.subjects, ceilings...)
	return err
}

// addCold adds introspection of tokens that the minters sign before each turn.
func (t *throughput) addCold(minters []load.Node) {
	t.about, t.target = "Introspection of unseen tokens, beside an HTTP handler that only verifies them.", ColdTarget
	t.verifyRate = verifyRate(t.tokenBytes)
	t.addSubject(coldSubject, t.introspect(t.cold.next)).before = func(ctx context.Context, turn time.Duration) error {
		fresh, err := t.mintPool(ctx, minters, t.mint(), max(1, int(coldSpare*t.verifyRate*turn.Seconds())))
		if err == nil {
			t.cold.tokens = fresh.tokens
			t.cold.taken.Store(0)
		}
		return err
	}
}

// signingKey returns the public key of a token as the x of a JWK.
func (t *throughput) signingKey(ctx context.Context, token string) (string, error) {
	claims, err := tokens.Decode([]byte(token))
	if err != nil {
		return "", fmt.Errorf("reading a token: %w", err)
	}
	published, err := t.publishedKeys(ctx)
	for _, key := range published.Keys {
		if key.KeyID == claims.KID {
			return key.X, nil
		}
	}
	return "", cmp.Or(err, fmt.Errorf("key %.64s is not published", claims.KID))
}

func (t *throughput) result() *result.Result {
	r := t.plan.result(string(t.o.Workload), t.about)
	r.Exchange = t.exchange
	pinned, ceiling := t.serverCPUs != nil, t.plan.subjects[len(t.plan.subjects)-1]
	for i, s := range t.plan.subjects {
		if s.ceiling == "" {
			r.Subjects[i].Shares = []result.Share{s.shareOf(ceiling)}
		}
		switch reason := starvation(&r.Subjects[i], pinned); {
		case reason == "":
		case s.ceiling == ceilingEmpty: // no ratio depends on it
			note(r, "%s", reason)
		default:
			r.Verdict.Reasons = append(r.Verdict.Reasons, reason)
		}
	}
	share := &r.Subjects[0].Shares[0]
	share.Target = &t.target
	if pinned {
		share.Met = new(share.Rounds.Median >= t.target)
	} else {
		note(r, "nothing was pinned, so the ratio is not that of one server core; use --self on two or more CPUs")
	}
	if (share.Rounds.High-share.Rounds.Low)/2 > share.Rounds.Median/10 {
		note(r, "the rounds differ by more than a tenth either way; repeat the run on a quiet machine")
	}
	if n := t.cold.reused.Load(); n > 0 {
		note(r, "%d requests reused a token, because too few were minted in advance", n)
	}
	if t.o.Profile != "" {
		note(r, "the server was profiled, which slows it by a few percent")
	}
	if t.signRates != nil {
		r.Subjects = append(r.Subjects, bare("bare Ed25519 signature", "bare sign", t.signRates...))
	}
	if t.verifyRate > 0 {
		r.Subjects = append(r.Subjects, bare("bare Ed25519 verification", "bare verify", t.verifyRate))
	}
	return r
}

// bare is a ceiling without a server, which has only a rate.
func bare(name, kind string, rates ...float64) result.Subject {
	return result.Subject{Name: name, Role: result.RoleCeiling, Ceiling: kind, Rate: result.Median(rates), Rounds: new(result.SpreadOf(rates))}
}
