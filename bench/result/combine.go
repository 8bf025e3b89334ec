package result

import (
	"errors"
	"fmt"
	"slices"
)

// Combine merges runs of the same benchmark. It adds counts, merges histograms, takes the medians of rates and shares,
// and keeps each run's Figures. It drops time series, faults and nodes. One invalid run makes the result invalid.
func Combine(results ...*Result) (*Result, error) {
	switch len(results) {
	case 0:
		return nil, errors.New("there is no run")
	case 1:
		return results[0], nil
	}
	first := results[0]
	sum := &Result{
		Kind: Kind, Version: Version, Command: first.Command, Started: first.Started, Environment: first.Environment,
		Workload: first.Workload, About: first.About, Load: first.Load, Exchange: first.Exchange,
		SLO: combineSLO(results), Verdict: Verdict{Valid: true},
	}
	sum.Load.Steps = nil
	subjects := make([][]Subject, len(first.WithTotal()))
	for i, r := range results {
		if err := Comparable(first, r); err != nil {
			return nil, fmt.Errorf("run %d does not repeat the first: %w", i+1, err)
		}
		sum.addRun(i+1, r)
		for j, s := range first.WithTotal() {
			part := r.Subject(s.Name)
			if part == nil {
				return nil, fmt.Errorf("run %d has no subject %q", i+1, s.Name)
			}
			subjects[j] = append(subjects[j], *part)
		}
	}
	for _, parts := range subjects {
		s, err := combineSubject(parts)
		if err != nil {
			return nil, fmt.Errorf("subject %q: %w", s.Name, err)
		}
		sum.Subjects = append(sum.Subjects, s)
	}
	if first.Total != nil {
		sum.Total, sum.Subjects = &sum.Subjects[0], sum.Subjects[1:]
	}
	return sum, nil
}

func (r *Result) addRun(number int, run *Result) {
	r.Runs += max(1, run.Runs)
	r.Seconds += run.Seconds
	r.Interrupted = r.Interrupted || run.Interrupted
	r.Verdict.Valid = r.Verdict.Valid && run.Verdict.Valid
	if run.Started.Before(r.Started) {
		r.Started = run.Started
	}
	for _, reason := range run.Verdict.Reasons {
		r.Verdict.Reasons = append(r.Verdict.Reasons, fmt.Sprintf("run %d: %s", number, reason))
	}
	for _, difference := range Differences(r, run) {
		r.Notes = append(r.Notes, fmt.Sprintf("run %d differs from the first in %s", number, difference))
	}
	for _, note := range run.Notes {
		if !slices.Contains(r.Notes, note) {
			r.Notes = append(r.Notes, note)
		}
	}
}

func combineSubject(parts []Subject) (Subject, error) {
	sum := Subject{
		Name: parts[0].Name, Role: parts[0].Role, Ceiling: parts[0].Ceiling, Errors: map[string]int64{},
		CPUPer:   medianIn(parts, func(s *Subject) *float64 { return s.CPUPer }),
		Allocs:   medianIn(parts, func(s *Subject) *float64 { return s.Allocs }),
		Server:   medianIn(parts, func(s *Subject) *float64 { return s.Server }),
		Generate: medianIn(parts, func(s *Subject) *float64 { return s.Generate }),
	}
	var latency, service, lag []*Distribution
	shares := map[string][]Share{}
	for _, part := range parts {
		sum.Runs = append(sum.Runs, part.Figures()...)
		sum.Seconds += part.Seconds
		sum.Bound = sum.Bound || part.Bound
		c, p := &sum.Counts, &part.Counts
		c.Offered, c.Sent, c.Completed = c.Offered+p.Offered, c.Sent+p.Sent, c.Completed+p.Completed
		c.Failed, c.Late, c.Skipped = c.Failed+p.Failed, c.Late+p.Late, c.Skipped+p.Skipped
		latency, service, lag = append(latency, part.Latency), append(service, part.Service), append(lag, part.Lag)
		for kind, n := range part.Errors {
			sum.Errors[kind] += n
		}
		for _, share := range part.Shares {
			shares[share.Of] = append(shares[share.Of], share)
		}
	}
	sum.Rate = RangeIn(sum.Runs, func(f *Figures) *float64 { return &f.Rate }).Median
	for _, share := range parts[0].Shares {
		var medians []float64
		for _, run := range shares[share.Of] {
			medians = append(medians, run.Rounds.Median)
		}
		share.Rounds, share.ByCPU = SpreadOf(medians), medianIn(shares[share.Of], func(s *Share) *float64 { return s.ByCPU })
		if share.Met != nil && share.Target != nil {
			share.Met = new(share.Rounds.Median >= *share.Target)
		}
		sum.Shares = append(sum.Shares, share)
	}
	var errs [3]error
	sum.Latency, errs[0] = merge(latency)
	sum.Service, errs[1] = merge(service)
	sum.Lag, errs[2] = merge(lag)
	return sum, errors.Join(errs[:]...)
}

// combineSLO counts an objective as met if most runs met it. It returns nil if the runs have different objectives.
func combineSLO(results []*Result) *SLO {
	var all []SLO
	for _, r := range results {
		if r.SLO == nil || !slices.EqualFunc(r.SLO.Objectives, results[0].SLO.Objectives, func(a, b Objective) bool { return a.Text == b.Text }) {
			return nil
		}
		all = append(all, *r.SLO)
	}
	sum := &SLO{Text: all[0].Text, Met: true, Highest: medianIn(all, func(s *SLO) *float64 { return s.Highest })}
	for i, o := range all[0].Objectives {
		missed := slices.DeleteFunc(slices.Clone(all), func(s SLO) bool { return s.Objectives[i].Met })
		o.Met = 2*len(missed) < len(all)
		o.Failed = !o.Met && slices.ContainsFunc(missed, func(s SLO) bool { return s.Objectives[i].Failed })
		o.Measured = RangeIn(all, func(s *SLO) *float64 { return &s.Objectives[i].Measured }).Median
		sum.Objectives, sum.Met = append(sum.Objectives, o), sum.Met && o.Met
	}
	return sum
}

func medianIn[T any](items []T, of func(*T) *float64) *float64 {
	if r := RangeIn(items, of); r.Count > 0 {
		return &r.Median
	}
	return nil
}

// ChoseRate reports whether an open-loop run derived its rate from the server's capacity, as a search does.
func (r *Result) ChoseRate() bool {
	return r.Load.Model == Open && (r.Load.Rate == 0 || len(r.Load.Steps) > 0 || r.SLO != nil && r.SLO.Highest != nil)
}

// Comparable returns an error if the results come from different workloads or different offered loads.
func Comparable(a, b *Result) error {
	switch {
	case a.Workload != b.Workload:
		return fmt.Errorf("the workloads are %q and %q", a.Workload, b.Workload)
	case a.offered() != b.offered():
		return fmt.Errorf("the loads are %s and %s; repeat one run with the other's load", a.offered(), b.offered())
	}
	return nil
}

func (r *Result) offered() string {
	l := &r.Load
	switch {
	case l.Model == Closed:
		return "a closed loop"
	case r.ChoseRate():
		return "an open loop that finds its rate"
	case l.From > 0:
		return fmt.Sprintf("a ramp from %g/s to %g/s", l.From, l.Rate)
	}
	return fmt.Sprintf("an open loop at %g/s", l.Rate)
}

// Differences lists the circumstances, other than the code, that may explain different figures.
func Differences(a, b *Result) []string {
	var list []string
	add := func(what string, x, y any) {
		if x != y {
			list = append(list, fmt.Sprintf("%s: %v, and %v", what, x, y))
		}
	}
	e, f := &a.Environment, &b.Environment
	add("CPU", e.CPU, f.CPU)
	add("CPUs", e.CPUs, f.CPUs)
	add("kernel", e.Kernel, f.Kernel)
	add("system", e.OS, f.OS)
	add("Go", e.Go, f.Go)
	add("GOMAXPROCS", e.GOMAXPROCS, f.GOMAXPROCS)
	add("server CPUs", len(e.ServerCPUs), len(f.ServerCPUs))
	add("generator CPUs", len(e.GeneratorCPUs), len(f.GeneratorCPUs))
	add("pinned", e.Pinned, f.Pinned)
	add("scheduling", e.Policy(), f.Policy())
	add("connections", a.Load.Connections, b.Load.Connections)
	add("measured seconds", a.Load.Seconds, b.Load.Seconds)
	add("rounds", a.Load.Rounds, b.Load.Rounds)
	return list
}

// Group groups the runs that repeat each other, in the order of their first appearance.
func Group(results []*Result) (groups [][]*Result) {
	for _, r := range results {
		if i := slices.IndexFunc(groups, func(g []*Result) bool { return repeats(g[0], r) }); i >= 0 {
			groups[i] = append(groups[i], r)
		} else {
			groups = append(groups, []*Result{r})
		}
	}
	return groups
}

func repeats(a, b *Result) bool {
	sameSLO := a.SLO == b.SLO || a.SLO != nil && b.SLO != nil && a.SLO.Text == b.SLO.Text
	return sameSLO && Comparable(a, b) == nil && a.Load.Connections == b.Load.Connections &&
		a.Environment.Policy() == b.Environment.Policy() &&
		slices.EqualFunc(a.Subjects, b.Subjects, func(x, y Subject) bool { return x.Name == y.Name })
}
