package bench

import (
	"bytes"
	"cmp"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
)

// onItsOwn drives a workload against a server of the run's own, in another process.
func onItsOwn(t *testing.T, workload string, change func(*DriveOptions)) *result.Result {
	t.Helper()
	o := DriveOptions{
		Workload: workload, Self: true, Host: host(t), Rate: 200, Duration: 500 * time.Millisecond, WarmUp: 100 * time.Millisecond,
		Connections: 8,
	}
	if change != nil {
		change(&o)
	}
	r, err := Drive(t.Context(), o)
	require.NoError(t, err)
	require.NoError(t, r.Check())
	return r
}

func TestEveryWorkloadIsAnsweredAsItShould(t *testing.T) {
	nodes := testServers(t, 2)
	for _, w := range DriveWorkloads() {
		if w.fault != nil {
			continue
		}
		t.Run(w.Name, func(t *testing.T) {
			r := onItsOwn(t, w.Name, func(o *DriveOptions) {
				o.Self, o.Remote = false, nodes.Remote
				o.Tokens, o.RevokeEvery, o.PerMint, o.Fenced = 40, 2, 3, true
			})
			for _, s := range r.Subjects {
				require.Positive(t, s.Counts.Completed, s.Name)
				require.Zero(t, s.Counts.Failed, "%s: %v", s.Name, s.Errors)
				require.Zero(t, s.Counts.Skipped, s.Name)
				require.Positive(t, s.Latency.P50, s.Name)
			}
			requireNothingLeft(t, nodes)
			total := cmp.Or(r.Total, &r.Subjects[0])
			require.EqualValues(t, 100, total.Counts.Completed, "the summary covers every operation")
			require.NotNil(t, total.Allocs)
			require.Len(t, r.ByNode, 2)
			require.EqualValues(t, 100, r.ByNode[0].Latency.Count+r.ByNode[1].Latency.Count)
			require.Len(t, r.Nodes, 2)
			for _, n := range r.Nodes {
				require.Positive(t, n.Requests, n.Name)
				require.Positive(t, n.RSS, n.Name)
			}
		})
	}
}

func TestTheMeasuredTimeIsCountedAndTheWarmUpOnlyShown(t *testing.T) {
	r := onItsOwn(t, "mint", nil)
	s := r.Subjects[0]
	require.EqualValues(t, 100, s.Counts.Offered)
	require.EqualValues(t, 20, s.WarmUp.Completed)
	require.Equal(t, result.Open, r.Load.Model)
	require.Contains(t, strings.Join(r.Notes, "\n"), "responses from the whole run were verified")
}

func TestAClosedRunSaysSo(t *testing.T) {
	r := onItsOwn(t, "mint", func(o *DriveOptions) { o.Closed = true })
	require.Equal(t, result.Closed, r.Load.Model)
	require.Zero(t, r.Load.Rate)
	require.Nil(t, r.Subjects[0].Lag)
	require.Contains(t, strings.Join(r.Notes, "\n"), "closed loop")
}

// A node of three hangs for 200 ms while it is due one request every 10 ms: 20 of 300 wait, the first of them for all of it.
func TestAStallOfOneNodeShowsInTheTailOfAnOpenLoad(t *testing.T) {
	t.Parallel()
	const stall = 200 * time.Millisecond
	r, err := Drive(t.Context(), DriveOptions{
		Workload: "mint", OwnNodes: 3, TLS: true, Folder: t.TempDir(), Host: host(t), Rate: 300, Duration: time.Second,
		WarmUp: 200 * time.Millisecond, Connections: 6, Stall: stall,
	})
	require.NoError(t, err)

	s := r.Subjects[0]
	require.Zero(t, s.Counts.Failed, s.Errors)
	// The stalled process was due a request within 10 ms of stopping.
	require.GreaterOrEqual(t, s.Latency.P999, float64((stall - 20*time.Millisecond).Microseconds()))
	require.GreaterOrEqual(t, s.Latency.P99, float64((stall / 2).Microseconds()))
	require.Len(t, r.Faults, 1)
	require.Equal(t, r.Faults[0].Node, r.ByNode[2].Name)
	require.GreaterOrEqual(t, r.ByNode[2].Latency.P99, float64((stall / 2).Microseconds()))
	require.Equal(t, result.FaultStalled, r.Faults[0].What)
	require.GreaterOrEqual(t, *r.Faults[0].End-r.Faults[0].T, stall.Seconds())
	require.Len(t, r.Nodes, 3)
	require.NotNil(t, r.Environment.Fsync)
}

func TestAFailoverIsOnTheTimeline(t *testing.T) {
	t.Parallel()
	r, err := Drive(t.Context(), DriveOptions{
		Workload: "failover", OwnNodes: 3, Folder: t.TempDir(), Host: host(t), Rate: 90, Duration: 3 * time.Second,
		WarmUp: 100 * time.Millisecond, Connections: 9, FaultAfter: 500 * time.Millisecond,
	})
	require.NoError(t, err)

	// On a busy machine leadership may change once more.
	happened := map[result.FaultKind]string{} // and at which node first
	for _, f := range r.Faults {
		if _, before := happened[f.What]; !before {
			happened[f.What] = f.Node
		}
	}
	require.Equal(t, result.FaultKilled, r.Faults[0].What)
	require.Contains(t, happened, result.FaultStarted)
	require.Contains(t, happened, result.FaultLeaderChanged)
	require.NotEqual(t, happened[result.FaultKilled], happened[result.FaultLeaderChanged])
	for _, s := range r.Subjects {
		require.Positive(t, s.Counts.Completed, s.Name)
		require.Positive(t, s.Errors[result.ErrorConnect]+s.Errors[result.ErrorClosed], "%s: %v", s.Name, s.Errors)
		require.Zero(t, s.Wrong(), "%s: %v", s.Name, s.Errors)
	}
}

// With one CPU that others burn, the generator either has no time left or is late by itself, whatever the machine.
func TestAGeneratorWithoutCPUMakesTheRunInvalid(t *testing.T) {
	before := runtime.GOMAXPROCS(1)
	defer runtime.GOMAXPROCS(before)
	var over atomic.Bool
	var burning sync.WaitGroup
	burn := func() {
		for range 4 {
			burning.Go(func() {
				for n := 0; !over.Load(); n++ {
					bytes.Repeat([]byte{byte(n)}, 512)
				}
			})
		}
	}
	defer burning.Wait()
	defer over.Store(true)

	r := onItsOwn(t, "mint", func(o *DriveOptions) { o.Rate, o.beforeLoad = 1000, burn })

	require.False(t, r.Verdict.Valid)
	require.Contains(t, strings.Join(r.Verdict.Reasons, "\n"), "generator")
}

func TestARunIsInvalidIfTheGeneratorWasAtFault(t *testing.T) {
	sample := func(lag time.Duration, missed, skipped int64) *load.Sample {
		tally := load.NewTally("")
		tally.Missed, tally.Skipped, tally.Lag = missed, skipped, load.NewTally("").Latency
		require.NoError(t, tally.Lag.RecordValue(int64(lag)))
		return &load.Sample{Operations: []*load.Tally{tally}, Elapsed: time.Second}
	}
	for name, c := range map[string]struct {
		sample *load.Sample
		share  float64
		want   string // "" is valid
	}{
		"well":               {sample(time.Millisecond, 0, 0), 0.5, ""},
		"a node was full":    {sample(time.Millisecond, 0, 9), 0.5, ""},
		"no CPU left":        {sample(time.Millisecond, 0, 0), 0.91, "91 % of its CPUs"},
		"late by itself":     {sample(3*time.Millisecond, 0, 0), 0.5, "p99 of the lag is 3ms"},
		"skipped by itself":  {sample(time.Millisecond, 2, 9), 0.5, "skipped 2 requests"},
		"closed, no CPU":     {&load.Sample{Elapsed: time.Second}, 0.95, "95 %"},
		"closed, and enough": {&load.Sample{Elapsed: time.Second}, 0.8, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c.sample.GeneratorCPU = time.Duration(c.share * float64(runtime.GOMAXPROCS(0)) * float64(time.Second))
			reasons := strings.Join(generatorFaults(c.sample, 2*time.Millisecond), "\n")
			if c.want == "" {
				require.Empty(t, reasons)
				return
			}
			require.Contains(t, reasons, c.want)
		})
	}
}

// lied drives a workload against a server whose answers are changed from the warm-up on.
func lied(t *testing.T, workload string, lie func(path string, request, answer []byte) []byte) *result.Result {
	t.Helper()
	var began atomic.Bool
	remote := proxied(t, testServers(t, 0), func(ctx *fasthttp.RequestCtx) {
		if began.Load() {
			ctx.SetBody(lie(string(ctx.Path()), ctx.Request.Body(), bytes.Clone(ctx.Response.Body())))
		}
	})
	r, err := Drive(t.Context(), DriveOptions{
		Workload: workload, Remote: remote, Host: host(t), Rate: 500, Duration: time.Second, WarmUp: 200 * time.Millisecond,
		Connections: 4, Fenced: true, PerMint: 2, RevokeEvery: 1, beforeLoad: func() { began.Store(true) },
	})
	require.NoError(t, err)
	require.NoError(t, r.Check())
	return r
}

func changed(old, replacement string) func(string, []byte, []byte) []byte {
	return func(_ string, _, answer []byte) []byte {
		return bytes.Replace(answer, []byte(old), []byte(replacement), 1)
	}
}

func TestABadSignatureIsAWrongAnswer(t *testing.T) {
	t.Parallel()
	r := lied(t, "mint", func(_ string, _, answer []byte) []byte {
		token := tokenIn(answer)
		if token == nil {
			return answer
		}
		at := len(token) - 10 // within the signature, and not in its last character, whose low bits mean nothing
		token[at] = "AB"[(token[at]&1)^1]
		return answer
	})
	require.Positive(t, r.Subjects[0].Errors[result.ErrorBadSignature], r.Subjects[0].Errors)
	require.Positive(t, r.Subjects[0].Wrong())
}

func TestAClaimThatWasNotAskedForIsAWrongAnswer(t *testing.T) {
	t.Parallel()
	minted := lied(t, "mint", changed(`.tickets.assign`, `.tickets.delete`))
	require.Positive(t, minted.Subjects[0].Errors[result.ErrorClaimsDiffer], minted.Subjects[0].Errors)

	introspected := lied(t, "introspect", changed(`"sub":"bench-`, `"sub":"other-`))
	require.Positive(t, introspected.Subjects[0].Errors[result.ErrorClaimsDiffer], introspected.Subjects[0].Errors)
}

func TestAFencedTokenThatIsAcceptedIsAWrongAnswer(t *testing.T) {
	t.Parallel()
	yes := changed(`{"active":false}`, `{"active":true,"scope":"bench.tickets.read"}`)
	only := func(path string, request, answer []byte) []byte {
		if path != introspectPath {
			return answer
		}
		return yes(path, request, answer)
	}
	for _, workload := range []string{"fleet", "revoke"} {
		var n int64
		for _, s := range lied(t, workload, only).Subjects {
			n += s.Errors[result.ErrorFencedAccepted]
		}
		require.Positive(t, n, workload)
	}
}

func TestAGoodTokenThatIsRefusedIsAWrongAnswer(t *testing.T) {
	t.Parallel()
	r := lied(t, "introspect", func(path string, _, answer []byte) []byte {
		if path != introspectPath {
			return answer
		}
		return []byte(`{"active":false}`)
	})
	s := r.Subjects[0]
	require.Equal(t, s.Counts.Sent, s.Errors[result.ErrorGoodTokenRefused], s.Errors)
}

func TestTheHighestRateIsFoundInStepsThatAreShown(t *testing.T) {
	t.Parallel()
	slo, err := load.ParseSLO("max<1m,errors<50%")
	require.NoError(t, err)
	impossible, err := load.ParseSLO("p50<1us")
	require.NoError(t, err)

	// The largest rate is bound by the machine: what is looked at is that a step that meets it is followed by a higher one.
	found := onItsOwn(t, "mint", func(o *DriveOptions) {
		o.SLO, o.Search, o.Step, o.Rate, o.MaxLag, o.WarmUp = slo, true, time.Second, 100, 50*time.Millisecond, 0
		o.maxSteps = 3
	})
	steps := found.Load.Steps
	require.Len(t, steps, 3)
	require.InDelta(t, 100, steps[0].Rate, 1e-9)
	if steps[0].Met && steps[0].Valid {
		require.InDelta(t, 200, steps[1].Rate, 1e-9)
		require.GreaterOrEqual(t, *found.SLO.Highest, 100.0)
	}

	missed := onItsOwn(t, "mint", func(o *DriveOptions) {
		o.SLO, o.Search, o.Step, o.Rate, o.MaxLag, o.WarmUp = impossible, true, time.Second, 8, time.Minute, 0
		o.maxSteps = 2
	})
	require.Nil(t, missed.SLO.Highest)
	require.False(t, missed.SLO.Met)
	require.InDelta(t, 4, missed.Load.Steps[1].Rate, 1e-9)
	require.Equal(t, "p50<1us", missed.Load.Steps[0].Reason)
}

func TestDriveOptionsAreCheckedBeforeAnythingStarts(t *testing.T) {
	slo, err := load.ParseSLO("p99<2ms")
	require.NoError(t, err)
	good := DriveOptions{Workload: "mint", Self: true, Host: Host{Binary: "deputy"}}
	for want, spoil := range map[string]func(*DriveOptions){
		"must be one of mint,":    func(o *DriveOptions) { o.Workload = "everything" },
		"exactly one of":          func(o *DriveOptions) { o.OwnNodes = 3 },
		"--self and --cluster":    func(o *DriveOptions) { o.Self = false },
		"--cluster 3":             func(o *DriveOptions) { o.Workload = "failover" },
		"--cluster is -1":         func(o *DriveOptions) { o.Self, o.OwnNodes = false, -1 },
		"needs --rate":            func(o *DriveOptions) { o.Workload, o.Closed = "introspect-cold", true },
		"closed load has no rate": func(o *DriveOptions) { o.Closed, o.Search = true, true },
		"needs --slo":             func(o *DriveOptions) { o.Search = true },
		"not work with --ramp": func(o *DriveOptions) {
			o.Search, o.SLO, o.Ramp = true, slo, &load.Shape{From: 1, To: 2, Length: time.Second}
		},
		"needs at least two nodes":  func(o *DriveOptions) { o.Workload, o.Binary = "introspect-cold", deputy(t) },
		"rate is -1":                func(o *DriveOptions) { o.Rate = -1 },
		"--concurrency is -1":       func(o *DriveOptions) { o.Connections = -1 },
		"duration is 1h":            func(o *DriveOptions) { o.Duration = time.Hour },
		"--zipf must be":            func(o *DriveOptions) { o.Zipf = 0.5 },
		"batch is 101":              func(o *DriveOptions) { o.Batch = 101 },
		"backlog is -1":             func(o *DriveOptions) { o.Backlog = -1 },
		"path of the deputy binary": func(o *DriveOptions) { o.Binary = "" },
		"--tls needs --cluster":     func(o *DriveOptions) { o.TLS = true },
		"admin is missing":          func(o *DriveOptions) { o.Self, o.Client = false, new(client.Client) },
		"stall is -1s":              func(o *DriveOptions) { o.Stall = -time.Second },
		"timeout is 2m0s":           func(o *DriveOptions) { o.Timeout = 2 * time.Minute },
	} {
		t.Run(want, func(t *testing.T) {
			o := good
			spoil(&o)
			_, err := Drive(t.Context(), o)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestFailuresCountAgainstTheSLOAndTheVerdictAndComeFirst(t *testing.T) {
	s := testServers(t, 0)
	run := func(text string) *result.Result {
		slo, err := load.ParseSLO(text)
		require.NoError(t, err)
		return onItsOwn(t, "mint", func(o *DriveOptions) { o.Self, o.Remote, o.SLO, o.MaxLag = false, failing(t, s, 3), slo, time.Minute })
	}

	r := run("p50<10s")
	require.True(t, r.SLO.Objectives[0].Failed)
	require.False(t, r.SLO.Met)
	require.False(t, r.Verdict.Valid)
	var table strings.Builder
	require.NoError(t, report.Table(&table, r))
	require.Regexp(t, `^FAILURES.*\nINVALID: mint: 60 of 100 requests failed`, table.String())

	require.False(t, run("p10<10s").SLO.Met)
	require.True(t, run("p10<10s,errors<70%").SLO.Met, "the user allowed these failures")
}

func TestIdleCostIsReportedApartFromTheCostPerRequest(t *testing.T) {
	idle := []*usage{{seconds: 2, allocs: 5200, scrapeAllocs: 5000, Node: result.Node{CPU: 0.04}}}
	loaded := []*usage{{seconds: 10, allocs: 6300, Node: result.Node{CPU: 0.21, Requests: 100}}}
	s := result.Subject{Counts: result.Counts{Completed: 100}}

	node := nodeCosts(idle, loaded)[0]
	addCost(&s, idle, loaded)

	require.InDeltaSlice(t, []float64{0.02, 100, 100, 3}, []float64{*node.IdleCPU, *node.PerOp, *s.CPUPer, *s.Allocs}, 1e-6)
	loaded[0].CPU = 0.19
	require.Nil(t, nodeCosts(idle, loaded)[0].PerOp, "a cost below the noise is unknown")
}

func TestASearchReportsTheCostOfItsBestStepOnly(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64 // each costs exactly 1 ms
	remote := proxied(t, testServers(t, 0), func(*fasthttp.RequestCtx) { requests.Add(1) })
	remote.Ops = []string{serve(t, func(ctx *fasthttp.RequestCtx) {
		fmt.Fprintf(ctx, "%s %de-3\ndeputy_api_requests_total{route=\"a b\"} %[2]d\n", metricCPU, requests.Load())
	})}
	slo, err := load.ParseSLO("max<1m")
	require.NoError(t, err)

	r := onItsOwn(t, "mint", func(o *DriveOptions) {
		o.Self, o.Remote = false, remote
		o.SLO, o.Search, o.Step, o.MaxLag, o.maxSteps = slo, true, time.Second, time.Minute, 2
	})

	require.Len(t, r.Load.Steps, 2)
	require.Equal(t, r.Subjects[0].Counts.Completed, r.Nodes[0].Requests)
	require.InDelta(t, 1000, *r.Subjects[0].CPUPer, 1e-6)
}
