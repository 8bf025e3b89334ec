package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
)

const (
	showEvery = 250 * time.Millisecond
	maxSteps  = 24
	// closeEnough ends a search. It is the ratio of the lowest missed rate to the highest met rate.
	closeEnough = 1.05
)

// Drive offers one of the DriveWorkloads and returns how the nodes handled it.
func Drive(ctx context.Context, o DriveOptions) (*result.Result, error) {
	o.setDefaults()
	workload, err := workloadNamed(o.Workload)
	if err != nil {
		return nil, err
	}
	if err := o.validate(workload); err != nil {
		return nil, err
	}
	d := &drive{o: o, workload: workload, fault: workload.fault}
	if o.Stall > 0 {
		d.fault = (*drive).stallNode
	}
	return setup{Host: o.Host, remote: o.Remote, count: o.OwnNodes, folder: o.Folder, secure: o.TLS, pinned: o.Self && o.Pin}.run(ctx, d.run)
}

// drive is the state of one Drive.
type drive struct {
	*testbed
	o        DriveOptions
	workload *DriveWorkload
	plan     load.Plan // the workload adds its operations
	watcher  *watcher  // of the revoke workload
	sender   *load.Generator
	exchange *result.Exchange
	idle     []*usage
	warm     *load.Sample

	fault  func(*drive, context.Context) error // runs beside the measured load; may be nil
	began  time.Time
	events []result.Fault
}

func (d *drive) run(ctx context.Context, b *testbed) (_ *result.Result, err error) {
	d.testbed = b
	d.idle = b.measureIdle(ctx, d.o.shape().Length)
	d.plan = load.Plan{Nodes: b.nodes, Connections: d.o.Connections, Timeout: d.o.Timeout, LateAfter: d.o.LateAfter, Backlog: d.o.Backlog}
	if err := d.workload.prepare(d, ctx); err != nil {
		return nil, err
	}
	if d.sender, err = b.generator(d.plan); err != nil {
		return nil, err
	}
	if !d.workload.once { // a probe would use up a token
		if d.exchange, err = b.probe(ctx, d.plan.Operations[0]); err != nil {
			return nil, err
		}
	}
	if d.o.beforeLoad != nil {
		d.o.beforeLoad()
	}
	if d.o.WarmUp > 0 {
		if d.warm, err = d.offer(ctx, "warm-up", d.o.warmUpShape()); err != nil {
			return nil, err
		}
	}
	if d.o.Search {
		return d.search(ctx)
	}
	r, _, err := d.measure(ctx, "measuring", d.o.shape())
	return r, err
}

// offer runs the generator once and shows its progress.
func (d *drive) offer(ctx context.Context, phase string, shape load.Shape) (*load.Sample, error) {
	if d.Progress != nil {
		defer background(ctx, func(ctx context.Context) { d.show(ctx, phase, shape) })()
	}
	if d.o.Closed {
		return d.sender.RunClosed(ctx, shape.Length)
	}
	return d.sender.RunOpen(ctx, shape)
}

// background runs work in a goroutine. The returned function cancels it and waits for it.
func background(ctx context.Context, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() { work(ctx) })
	return func() {
		cancel()
		group.Wait()
	}
}

func (d *drive) show(ctx context.Context, phase string, shape load.Shape) {
	start := time.Now()
	then, cpu, completed := start, load.SelfCPU(), int64(0)
	for load.Pause(ctx, showEvery) == nil {
		counts, now, used := d.sender.Progress(), time.Now(), load.SelfCPU()
		period := load.Sample{Elapsed: now.Sub(then), GeneratorCPU: used - cpu}
		tick := report.Tick{
			Phase: phase, Subject: d.o.Workload, Elapsed: now.Sub(start), Total: shape.Length, Errors: counts.Failed, Skipped: counts.Skipped,
			Rate: float64(counts.Completed-completed) / period.Elapsed.Seconds(), Generator: period.GeneratorShare(),
		}
		if !d.o.Closed {
			tick.Offered = shape.From + (shape.To-shape.From)*min(1, tick.Elapsed.Seconds()/shape.Length.Seconds())
		}
		d.Progress.Show(tick)
		then, cpu, completed = now, used, counts.Completed
	}
}

// measure offers one load. Every figure of its result, including the nodes' costs, covers only that load.
func (d *drive) measure(ctx context.Context, phase string, shape load.Shape) (*result.Result, *load.Sample, error) {
	d.evidence = new(evidence)
	before := d.scrape(ctx)
	d.began = time.Now()
	var faultErr error
	stopFault := background(ctx, func(ctx context.Context) {
		if d.fault == nil {
			return
		}
		if err := d.fault(d, ctx); !errors.Is(err, context.Canceled) { // the end of the load cancels it
			faultErr = err
		}
	})
	sample, err := d.offer(ctx, phase, shape)
	stopFault()
	if sample == nil || faultErr != nil {
		return nil, nil, errors.Join(err, faultErr)
	}
	used := d.usageSince(ctx, before)
	verified, verifyErr := d.verifyEvidence(context.WithoutCancel(ctx), sample)

	r := d.describe(sample, shape)
	r.Nodes = nodeCosts(d.idle, used)
	if len(used) >= len(d.nodes) {
		addCost(cmp.Or(r.Total, &r.Subjects[0]), d.idle, used)
	}
	if d.watcher != nil {
		r.Subjects = append(r.Subjects, d.watcher.finish())
	}
	d.judge(r, sample)
	if verifyErr != nil {
		r.Verdict.Reasons = append(r.Verdict.Reasons, "the responses could not be verified: "+verifyErr.Error())
	}
	if verified > 0 {
		note(r, "%d responses from the whole run were verified afterwards: their signatures with the published keys, and their claims against the requests", verified)
	}
	if len(r.Nodes) < len(d.Ops) {
		note(r, "the metrics of some nodes could not be read")
	}
	return r, sample, err
}

// describe converts a sample into a result with one subject per operation.
func (d *drive) describe(sample *load.Sample, shape load.Shape) *result.Result {
	share := sample.GeneratorShare()
	r := &result.Result{
		Workload: d.workload.Name, About: d.workload.About, Exchange: d.exchange, Faults: d.events,
		Load:      result.Load{Model: result.Closed, Connections: d.o.Connections, Seconds: shape.Length.Seconds(), WarmUp: d.o.WarmUp.Seconds()},
		Generator: &result.Generator{CPU: share, Bound: share >= busy},
	}
	if d.o.Closed {
		note(r, "closed loop: the %d connections wait for their responses, so the latencies hide how a stall delays other clients", d.o.Connections)
	} else {
		r.Load.Model, r.Load.Arrival = result.Open, "constant"
		r.Load.Rate, r.Load.LateAfter = shape.To, float64(d.o.LateAfter.Microseconds())
	}
	if shape.From != shape.To {
		r.Load.From = shape.From
	}
	total := sample.Total()
	r.ByNode = total.ByNode(sample.Elapsed)
	if len(sample.Operations) > 1 {
		r.Total = new(total.Subject(sample.Elapsed))
	}
	for i, t := range sample.Operations {
		s := t.Subject(sample.Elapsed)
		s.Generate, s.Bound = &share, r.Generator.Bound
		if d.warm != nil {
			s.WarmUp = d.warm.Operations[i].WarmUp(d.warm.Elapsed)
		}
		if t.Skipped > t.Missed {
			note(r, "%s: %d requests were never sent, because their node's share of --backlog was full or the run ended", t.Name, t.Skipped-t.Missed)
		}
		r.Subjects = append(r.Subjects, s)
	}
	return r
}

// judge fills in the verdict and the SLO. A run with too many failures is invalid and meets no SLO.
func (d *drive) judge(r *result.Result, sample *load.Sample) {
	failures := excessFailures(r.Subjects, d.allowedErrors())
	r.Verdict.Reasons = append(failures, generatorFaults(sample, d.o.MaxLag)...)
	if d.o.SLO != nil {
		r.SLO = d.o.SLO.Evaluate(sample)
		r.SLO.Met = r.SLO.Met && len(failures) == 0
	}
}

// allowedErrors is the share of requests that a valid run may lose. An SLO on errors can raise it.
func (d *drive) allowedErrors() float64 {
	allowed := maxErrorShare
	if d.fault != nil {
		allowed = maxFaultErrorShare
	}
	for _, o := range cmp.Or(d.o.SLO, new(load.SLO)).Objectives {
		if o.Measure == load.MeasureErrors {
			allowed = max(allowed, o.Limit)
		}
	}
	return allowed
}

// search finds the highest rate that meets the SLO. It doubles or halves the rate until the outcome changes, and then
// bisects. It returns the result of the best step, or of the first if none met the SLO.
func (d *drive) search(ctx context.Context) (best *result.Result, err error) {
	var steps []result.Step
	var met, missed result.Step // the highest and the lowest
	for rate := d.o.Rate; len(steps) < cmp.Or(d.o.maxSteps, maxSteps); {
		r, sample, stepErr := d.measure(ctx, fmt.Sprintf("step %d", len(steps)+1), load.Constant(rate, d.o.Step))
		if best, err = cmp.Or(best, r), stepErr; err != nil {
			break
		}
		step := d.stepOf(r, sample)
		steps = append(steps, step)
		if slices.ContainsFunc(r.Subjects, func(s result.Subject) bool { return s.Wrong() > 0 }) {
			best = r // a better step must not hide wrong responses
			break
		}
		if step.Met && step.Valid {
			met, best, r.SLO.Highest = step, r, new(rate)
		} else {
			missed = step
		}
		rate = (met.Rate + missed.Rate) / 2
		if missed.Rate == 0 {
			rate = 2 * met.Rate
		}
		if rate < 1 || rate > load.MaxRate || missed.Rate > 0 && missed.Rate <= closeEnough*met.Rate {
			break
		}
	}
	if best == nil {
		return nil, err
	}
	best.Load.Steps = steps
	if missed.Rate > 0 && !missed.Valid {
		best.Verdict.Reasons = append(best.Verdict.Reasons,
			fmt.Sprintf("the search ended at %.0f/s, and the servers may do more: %s", missed.Rate, missed.Reason))
	}
	return best, err
}

// stepOf summarizes one step. Failures make it a miss; only the generator's faults make it invalid.
func (d *drive) stepOf(r *result.Result, sample *load.Sample) result.Step {
	total := sample.Total()
	s := total.Subject(sample.Elapsed)
	reasons := slices.Clone(r.Verdict.Reasons)
	for _, o := range r.SLO.Objectives {
		if !o.Met {
			reasons = append(reasons, o.Text)
		}
	}
	step := result.Step{
		Rate: r.Load.Rate, Seconds: s.Seconds, Completed: s.Rate, ErrorRate: total.ErrorShare(), Latency: *s.Latency,
		Met: r.SLO.Met, Valid: len(generatorFaults(sample, d.o.MaxLag)) == 0, Reason: strings.Join(reasons, "; "),
	}
	outcome := "met"
	if step.Reason != "" {
		outcome = "missed: " + step.Reason
	}
	d.Progress.Event("%.0f/s: errors %s, p99 %s: %s", step.Rate, report.Percent(step.ErrorRate), report.Latency(step.Latency.P99), outcome)
	return step
}
