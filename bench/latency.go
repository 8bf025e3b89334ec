package bench

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
)

// Latency targets at half of the maximum rate, as the median of the runs' p99. A machine that cannot reach them must stay
// within EmptyP99Factor of the empty handler at the same rate.
const (
	MintP99Target       = 1500 * time.Microsecond
	IntrospectP99Target = 800 * time.Microsecond
	EmptyP99Factor      = 1.5
)

// Defaults of LatencyOptions.
const (
	DefaultLatencyRuns     = 5
	DefaultLatencyDuration = 4 * time.Second
	DefaultLatencyMaximum  = 3 * time.Second
)

// LatencyOptions configure MeasureLatency.
type LatencyOptions struct {
	Host
	Pin         bool // the server and the generator get separate CPUs
	Connections int
	Runs        int
	Duration    time.Duration // of each run
	Maximum     time.Duration // of the closed load that finds the maximum rate
	WarmUp      time.Duration // of each subject
	MaxLag      time.Duration
}

// MeasureLatency finds the maximum rates of mint and introspection on one server in memory, and then offers half of them
// as open loads. The ceilings get the same rates, which shows how much of the latency any server on this machine has.
func MeasureLatency(ctx context.Context, o LatencyOptions) (*result.Result, error) {
	o.Runs = cmp.Or(o.Runs, DefaultLatencyRuns)
	o.Duration = cmp.Or(o.Duration, DefaultLatencyDuration)
	o.Maximum = cmp.Or(o.Maximum, DefaultLatencyMaximum)
	o.MaxLag = cmp.Or(o.MaxLag, DefaultMaxLag)
	m := &latencyRun{o: o, runs: map[*subject][]result.Figures{}, p99: map[*subject][]float64{}}
	m.plan.Turns = Turns{Connections: o.Connections, Duration: o.Duration * time.Duration(o.Runs), WarmUp: o.WarmUp, Rounds: o.Runs}
	if err := cmp.Or(m.plan.check(Turns{Connections: DefaultConcurrency}, maxRun), within("--maximum", o.Maximum, minRound, maxRun)); err != nil {
		return nil, err
	}
	return setup{Host: o.Host, pinned: o.Pin}.run(ctx, m.measure)
}

// latencyRun is the state of one MeasureLatency.
type latencyRun struct {
	o       LatencyOptions
	plan    schedule
	runs    map[*subject][]result.Figures
	p99     map[*subject][]float64 // of each run, with failed requests as the slowest
	reasons []string
	notes   []string
}

func (m *latencyRun) measure(ctx context.Context, b *testbed) (*result.Result, error) {
	warm, err := b.mintPool(ctx, b.nodes, b.mint(), DefaultWarmTokens)
	if err != nil {
		return nil, err
	}
	mint, err := m.add(ctx, b, b.mint(), ceilingEmpty, ceilingSign)
	if err != nil {
		return nil, err
	}
	introspect, err := m.add(ctx, b, b.introspect(warm.cycle), ceilingEmpty)
	if err != nil {
		return nil, err
	}
	if err := b.takeTurns(ctx, &m.plan); err != nil && ctx.Err() == nil {
		return nil, err
	}
	r := m.plan.result("latency", fmt.Sprintf("latency of mint and introspection at half of their maximum rates, %d runs each, in turns with ceilings at the same rates", m.o.Runs))
	r.Load.Model, r.Load.Arrival = result.Open, "constant"
	r.Load.Seconds, r.Load.LateAfter = m.o.Duration.Seconds(), float64(load.DefaultLateAfter.Microseconds())
	for i, s := range m.plan.subjects {
		r.Subjects[i].Runs = m.runs[s]
		if s.ceiling != "" {
			r.Subjects[i].Role = result.RoleBaseline
		}
	}
	r.SLO = &result.SLO{Met: len(r.Verdict.Reasons) == 0}
	r.SLO.Text = m.evaluate(r.SLO, mint, MintP99Target) + "; " + m.evaluate(r.SLO, introspect, IntrospectP99Target)
	r.Verdict.Reasons, r.Notes = append(r.Verdict.Reasons, m.reasons...), m.notes
	return r, ctx.Err()
}

// add finds the maximum rate of op, and schedules it and its ceilings at half of that.
func (m *latencyRun) add(ctx context.Context, b *testbed, op load.Operation, kinds ...string) ([]*subject, error) {
	ceilings, _, err := b.startCeilings(ctx, op, CeilingOptions{Kinds: kinds})
	if err != nil {
		return nil, err
	}
	for _, s := range ceilings {
		s.name, s.server = ceilingTitles[s.ceiling]+", as "+op.Name, nil
	}
	group := append([]*subject{{name: op.Name, nodes: b.nodes, op: op}}, ceilings...)
	if err := b.warmUp(ctx, &schedule{Turns: m.plan.Turns, subjects: group}); err != nil {
		return nil, err
	}
	b.Progress.Show(report.Tick{Phase: "finding the maximum", Subject: op.Name, Total: m.o.Maximum})
	sample, err := group[0].run(ctx, m.o.Maximum)
	if err != nil {
		return nil, err
	}
	maximum := sample.Total().Rate(sample.Elapsed)
	if maximum < 2 {
		return nil, fmt.Errorf("finding the maximum rate of %s: the requests failed: %v", op.Name, sample.Total().Errors)
	}
	m.notes = append(m.notes, fmt.Sprintf("%s: at %s/s, half of the %s/s that a closed loop over %d connections reached",
		op.Name, report.Count(maximum/2), report.Count(maximum), m.plan.Connections))
	for _, s := range group {
		s.run = func(ctx context.Context, length time.Duration) (*load.Sample, error) {
			sample, err := s.generator.RunOpen(ctx, load.Constant(maximum/2, length))
			if err == nil {
				m.record(s, sample)
			}
			return sample, err
		}
	}
	m.plan.subjects = append(m.plan.subjects, group...)
	return group, nil
}

// record keeps the figures of one run.
func (m *latencyRun) record(s *subject, sample *load.Sample) {
	t := sample.Operations[0]
	l := t.Summary()
	m.runs[s] = append(m.runs[s], result.Figures{Rate: t.Rate(sample.Elapsed), Errors: t.ErrorShare(), P50: &l.P50, P99: &l.P99, P999: &l.P999})
	p99, _ := t.Percentile(99)
	m.p99[s] = append(m.p99[s], p99)
	if s.ceiling == ceilingSign { // no target depends on it
		return
	}
	for _, reason := range generatorFaults(sample, m.o.MaxLag) {
		m.reasons = append(m.reasons, fmt.Sprintf("%s, run %d: %s", s.name, len(m.runs[s]), reason))
	}
}

// evaluate adds the two alternative objectives of a workload and its empty handler, and returns their description.
func (m *latencyRun) evaluate(slo *result.SLO, group []*subject, target time.Duration) string {
	name, measured, empty := group[0].name, result.Median(m.p99[group[0]]), result.Median(m.p99[group[1]])
	objective := func(limit float64, format string, args ...any) bool {
		met := measured > 0 && measured <= limit // an interrupt can come before the first run
		slo.Objectives = append(slo.Objectives, result.Objective{Text: fmt.Sprintf(format, args...), Limit: limit, Measured: measured, Unit: "us", Met: met})
		return met
	}
	absolute := objective(float64(target.Microseconds()), "p99 of %s, median of %d runs, at most %s", name, len(m.p99[group[0]]), target)
	relative := objective(EmptyP99Factor*empty, "or at most %g × the empty handler's at the same rate (%s)", EmptyP99Factor, report.Latency(empty))
	slo.Met = slo.Met && (absolute || relative)
	return fmt.Sprintf("p99 of %s<=%s, or within %g × the empty handler's", name, target, EmptyP99Factor)
}
