package bench

import (
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

var shortTurns = Turns{Connections: 4, Duration: 200 * time.Millisecond, WarmUp: 50 * time.Millisecond, Rounds: 2}

func TestRunMeasuresItsOwnServerInTurnsWithCeilings(t *testing.T) {
	before, err := allowedCPUs()
	require.NoError(t, err)
	for name, c := range map[string]struct {
		Options
		subjects int
		ceiling  string
		target   float64
	}{
		"mint":                        {Options{Workload: WorkloadMint, Profile: filepath.Join(t.TempDir(), "cpu.out")}, 7, ceilingSign, MintTarget},
		"mint under 20 policies more": {Options{Workload: WorkloadMint, Policies: 20, SecretOnly: true, SigningAlg: identity.ES256}, 4, ceilingSign, PoliciesTarget},
		"introspect":                  {Options{Workload: WorkloadIntrospect}, 3, ceilingLookup, IntrospectTarget},
		coldSubject:                   {Options{Workload: WorkloadIntrospect, Cold: true}, 4, ceilingVerify, ColdTarget},
	} {
		t.Run(name, func(t *testing.T) {
			c.Host, c.Turns = host(t), shortTurns
			r, err := Run(t.Context(), c.Options)
			require.NoError(t, err)
			require.NoError(t, r.Check())

			require.Len(t, r.Subjects, c.subjects)
			requireNoFailures(t, r.Subjects)
			s := r.Subjects[0]
			require.Equal(t, name, s.Name)
			require.Equal(t, s.Counts.Completed, s.Latency.Count)
			require.Positive(t, s.WarmUp.Completed)
			require.Equal(t, c.ceiling, r.Subject(s.Shares[0].Of).Ceiling)
			require.Positive(t, s.Shares[0].Rounds.Median)
			require.Equal(t, c.target, *s.Shares[0].Target)
			require.Equal(t, len(before) >= 2, r.Environment.Pinned)
			if r.Environment.Pinned {
				require.NotNil(t, s.Shares[0].Met)
				require.Positive(t, *s.Shares[0].ByCPU)
			}
			if c.Profile != "" {
				require.FileExists(t, c.Profile)
				require.Contains(t, strings.Join(r.Notes, " "), "profiled")
			}
			after, err := allowedCPUs()
			require.NoError(t, err)
			require.Equal(t, before, after, "the pinning must be undone")
		})
	}
}

func TestRunLeavesOtherObjectsAlone(t *testing.T) {
	s := testServers(t, 0)
	other := newFixture(s.Client, false)
	require.NoError(t, other.install(t.Context(), ""))

	r, err := Run(t.Context(), Options{Host: host(t), Turns: shortTurns, Remote: s.Remote, Workload: WorkloadIntrospect})

	require.NoError(t, err)
	requireNoFailures(t, r.Subjects)
	require.Nil(t, r.Subjects[0].Shares[0].Met, "the target applies only to one pinned core")
	require.Contains(t, strings.Join(r.Notes, " "), "nothing was pinned")
	_, err = s.Client.MintToken(t.Context(), other.agent, client.TokenOptions{})
	require.NoError(t, err)
}

// failing refuses so many of every five mints, the last ones first.
func failing(t *testing.T, s *servers, ofFive int64) Remote {
	var mints atomic.Int64
	return proxied(t, s, func(ctx *fasthttp.RequestCtx) {
		if string(ctx.Path()) == tokenPath && (mints.Add(1)-1)%5 >= 5-ofFive {
			ctx.Error("out of order", http.StatusServiceUnavailable)
		}
	})
}

func TestRunReportsARefusalAndCleansUp(t *testing.T) {
	s := testServers(t, 0)
	for _, workload := range []Workload{WorkloadMint, WorkloadIntrospect} {
		_, err := Run(t.Context(), Options{Host: host(t), Remote: failing(t, s, 5), Workload: workload})
		require.ErrorContains(t, err, "out of order")
		requireNothingLeft(t, s)
	}
}

func TestFailuresMakeARatioInvalid(t *testing.T) {
	r, err := Run(t.Context(), Options{Host: host(t), Turns: shortTurns, Remote: failing(t, testServers(t, 0), 3), Workload: WorkloadMint, SecretOnly: true})

	require.NoError(t, err)
	require.Positive(t, r.Subjects[0].Errors["http 503"])
	require.False(t, r.Verdict.Valid)
	require.Contains(t, r.Verdict.Reasons[0], "requests failed")
}

func TestOptionsAreHeldToTheirBounds(t *testing.T) {
	portless, err := client.New(client.Options{Addresses: []string{"http://127.0.0.1"}})
	require.NoError(t, err)
	for message, spoil := range map[string]func(*Options){
		"workload must be":       func(o *Options) { o.Workload = "sleep" },
		"--policies need --self": func(o *Options) { o.Client, o.Policies = portless, 1 },
		"--policies is":          func(o *Options) { o.Policies = MaxPolicies + 1 },
		"only to mint":           func(o *Options) { o.Workload, o.SecretOnly = WorkloadIntrospect, true },
		"--cpu-profile needs":    func(o *Options) { o.Client, o.Profile = portless, "cpu.out" },
		"binary":                 func(*Options) {},
		"connections is":         func(o *Options) { o.Connections = load.MaxConnections + 1 },
		"rounds is":              func(o *Options) { o.Rounds = MaxRounds + 1 },
		"one round is":           func(o *Options) { o.Duration = time.Millisecond },
		"--warm-up":              func(o *Options) { o.WarmUp = -1 },
		"--tokens":               func(o *Options) { o.WarmTokens = MaxWarmTokens + 1 },
		"with a port":            func(o *Options) { o.Client = portless },
	} {
		o := Options{Workload: WorkloadMint}
		spoil(&o)
		_, err := Run(t.Context(), o)
		require.ErrorContains(t, err, message)
	}
}

func TestAStarvedGeneratorOrServerIsNamed(t *testing.T) {
	reason := func(generatorPercent, serverPercent int) string {
		s := &subject{generator: new(load.Generator), serverCPU: time.Duration(serverPercent) * time.Second, total: load.Sample{
			Operations: []*load.Tally{load.NewTally("mint")}, Elapsed: 100 * time.Second,
			GeneratorCPU: time.Duration(generatorPercent*runtime.GOMAXPROCS(0)) * time.Second,
		}}
		s.total.Operations[0].Record(time.Millisecond, "")
		return starvation(&(&schedule{subjects: []*subject{s}}).result("", "").Subjects[0], true)
	}
	require.Contains(t, reason(98, 70), "bottleneck")
	require.Contains(t, reason(30, 40), "40 % of its core")
	require.Empty(t, reason(70, 99))
}
