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

// Turns describes how subjects alternate with their ceilings.
type Turns struct {
	Connections int
	Duration    time.Duration // measured time of each subject, over all rounds
	WarmUp      time.Duration // of each subject; shown, but not counted
	Rounds      int
}

// DefaultTurns returns the defaults of Run.
func DefaultTurns() Turns {
	return Turns{Connections: DefaultConcurrency, Duration: DefaultDuration, WarmUp: time.Second, Rounds: 20}
}

// check replaces zero values with the defaults, and checks the bounds.
func (t *Turns) check(defaults Turns, longest time.Duration) error {
	t.Duration = cmp.Or(t.Duration, defaults.Duration)
	return cmp.Or(
		boundOption("the number of connections", &t.Connections, defaults.Connections, 1, load.MaxConnections),
		boundOption("the number of rounds", &t.Rounds, defaults.Rounds, 1, MaxRounds),
		within("the duration of one round", t.round(), minRound, longest),
		boundOption("--warm-up", &t.WarmUp, defaults.WarmUp, 0, longest),
	)
}

func (t *Turns) round() time.Duration { return t.Duration / time.Duration(t.Rounds) }

// subject is a server, or a ceiling, that takes turns with others.
type subject struct {
	name    string
	ceiling string // its kind; "" for a measured subject
	nodes   []load.Node
	op      load.Operation
	server  *process // whose CPU time is measured; may be nil

	connections int // 0: those of the schedule

	// after, if set, completes each turn.
	after func(context.Context, *load.Sample) error
	// before, if set, runs before each turn and is not measured.
	before func(context.Context, time.Duration) error
	// run takes one turn. The default is a closed load of op on the nodes.
	run func(context.Context, time.Duration) (*load.Sample, error)

	generator *load.Generator
	warmUp    *result.WarmUp
	total     load.Sample
	serverCPU time.Duration
	rates     []float64 // of the finished rounds
	medians   []float64 // their p50 latencies, in nanoseconds
}

// ceilingSubject sends the requests of op to a ceiling, and checks only the status.
func ceilingSubject(name, kind, address string, op load.Operation) *subject {
	op.Check = nil
	return &subject{name: name, ceiling: kind, nodes: []load.Node{{Address: address}}, op: op}
}

// schedule lets subjects take turns.
type schedule struct {
	Turns
	subjects   []*subject
	timeout    time.Duration // of a request; 0 is the generator's default
	afterRound func() error  // may be nil
}

// warmUp connects the subjects and gives each a turn that does not count.
func (b *testbed) warmUp(ctx context.Context, plan *schedule) (err error) {
	for _, s := range plan.subjects {
		s.total.Operations = []*load.Tally{load.NewTally(s.name)}
		if s.run == nil {
			connections := cmp.Or(s.connections, plan.Connections)
			nodes := s.nodes[:min(len(s.nodes), connections)]
			s.generator, err = b.generator(load.Plan{Nodes: nodes, Operations: []load.Operation{s.op}, Connections: connections, Timeout: plan.timeout})
			if err != nil {
				return err
			}
			s.run = s.generator.RunClosed
		}
		b.Progress.Show(report.Tick{Phase: "warm-up", Subject: s.name, Total: plan.WarmUp})
		sample, _, err := s.turn(ctx, plan.WarmUp)
		if err != nil {
			return err
		}
		s.warmUp = sample.Total().WarmUp(sample.Elapsed)
	}
	return nil
}

// takeTurns runs the rounds. The order rotates, so that no subject is always first.
func (b *testbed) takeTurns(ctx context.Context, plan *schedule) error {
	b.Logger.Info("measuring", "rounds", plan.Rounds, "about", plan.Duration*time.Duration(len(plan.subjects)))
	for round := range plan.Rounds {
		for i := range plan.subjects {
			s := plan.subjects[(round+i)%len(plan.subjects)]
			sample, cpu, err := s.turn(ctx, plan.round())
			if sample != nil { // an interrupted turn counts in the totals, but not as a round
				s.total.Operations[0].Add(sample.Operations[0])
				s.total.Elapsed += sample.Elapsed
				s.total.GeneratorCPU += sample.GeneratorCPU
				s.serverCPU += cpu
			}
			if err != nil {
				return fmt.Errorf("measuring %s: %w", s.name, err)
			}
			t := sample.Operations[0]
			s.rates = append(s.rates, t.Rate(sample.Elapsed))
			s.medians = append(s.medians, float64(t.Latency.ValueAtPercentile(50)))
			b.Progress.Show(report.Tick{
				Phase: fmt.Sprintf("round %d of %d", round+1, plan.Rounds), Subject: s.name, Rate: s.rates[round], Errors: t.Failed,
				P50: time.Duration(s.medians[round]), P99: time.Duration(t.Latency.ValueAtPercentile(99)),
			})
		}
		if plan.afterRound != nil {
			if err := plan.afterRound(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *subject) turn(ctx context.Context, length time.Duration) (_ *load.Sample, serverCPU time.Duration, _ error) {
	if s.before != nil {
		if err := s.before(ctx, length); err != nil {
			return nil, 0, err
		}
	}
	before := s.server.cpu()
	sample, err := s.run(ctx, length)
	if err == nil && s.after != nil {
		err = s.after(ctx, sample)
	}
	return sample, s.server.cpu() - before, err
}

// result returns the totals of all subjects.
func (plan *schedule) result(workload, about string) *result.Result {
	r := &result.Result{Workload: workload, About: about, Load: result.Load{
		Model: result.Closed, Connections: plan.Connections, Seconds: plan.Duration.Seconds(), WarmUp: plan.WarmUp.Seconds(), Rounds: plan.Rounds,
	}}
	for _, s := range plan.subjects {
		out := s.total.Operations[0].Subject(s.total.Elapsed)
		out.Rounds, out.WarmUp = new(result.SpreadOf(s.rates)), s.warmUp
		if s.ceiling != "" {
			out.Role, out.Ceiling = result.RoleCeiling, s.ceiling
		}
		if r.ByNode == nil { // of the first subject that loads several nodes
			r.ByNode = s.total.Operations[0].ByNode(s.total.Elapsed)
		}
		if cpu := s.cpuPerRequest(); cpu > 0 {
			out.CPUPer, out.Server = &cpu, new(s.serverCPU.Seconds()/out.Seconds)
		}
		if s.generator != nil {
			out.Generate = new(s.total.GeneratorShare())
			out.Bound = *out.Generate >= saturated && (out.Server == nil || *out.Server < saturated)
		}
		r.Subjects = append(r.Subjects, out)
	}
	r.Verdict.Reasons = excessFailures(r.Subjects, maxErrorShare)
	return r
}

// cpuPerRequest is in microseconds, and 0 if it is unknown. A closed load leaves the server no idle time to subtract.
func (s *subject) cpuPerRequest() float64 {
	if completed := s.total.Operations[0].Completed; completed > 0 {
		return float64(s.serverCPU.Microseconds()) / float64(completed)
	}
	return 0
}

// shareOf compares the subject with a ceiling, round by round.
func (s *subject) shareOf(ceiling *subject) result.Share {
	ratios := make([]float64, min(len(s.rates), len(ceiling.rates)))
	for i := range ratios {
		if ceiling.rates[i] > 0 {
			ratios[i] = s.rates[i] / ceiling.rates[i]
		}
	}
	share := result.Share{Of: ceiling.name, Rounds: result.SpreadOf(ratios)}
	if own, best := s.cpuPerRequest(), ceiling.cpuPerRequest(); own > 0 && best > 0 {
		share.ByCPU = new(best / own)
	}
	return share
}
