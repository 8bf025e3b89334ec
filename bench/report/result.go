package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/bench/result"
)

// Table writes a result for a terminal.
func Table(w io.Writer, r *result.Result) error {
	return slices.Concat(alerts(r), Document{{Kind: "line", Text: title(r)}}, introduction(r), figures(r)).WriteText(w)
}

// Markdown writes one chapter for each result, under headings of the given level.
func Markdown(w io.Writer, level int, results ...*result.Result) error {
	_, err := io.WriteString(w, join(results, func(r *result.Result) string {
		body := slices.Concat(alerts(r), introduction(r), figures(r))
		return strings.Repeat("#", level) + " " + escapeMarkdown(title(r)) + "\n" + body.markdown()
	}, "\n"))
	return err
}

func title(r *result.Result) string {
	load := string(r.Load.Model) + " loop"
	switch {
	case r.Load.Model == result.Closed:
	case r.SLO != nil && r.SLO.Highest != nil:
		load = "the highest rate within " + r.SLO.Text
	case r.Load.From > 0:
		load += fmt.Sprintf(", %s to %s/s", Count(r.Load.From), Count(r.Load.Rate))
	case r.Load.Rate > 0:
		load += fmt.Sprintf(" at %s/s", Count(r.Load.Rate))
	}
	policy := r.Environment.Policy()
	return r.Workload + ", " + load + choose(policy == result.OrdinaryScheduling, "", ", scheduled as "+policy)
}

// alerts lists what went wrong. It precedes all figures, because a server that refuses requests looks fast.
func alerts(r *result.Result) (d Document) {
	for _, s := range r.Subjects {
		if c := s.Counts; c.Failed+c.Skipped > 0 {
			d.add("alert", fmt.Sprintf("FAILURES: %s: %s of %s requests (%d failed, including %d wrong answers; %d not sent)",
				s.Name, Percent(c.ErrorShare()), Count(float64(c.Offered)), c.Failed, s.Wrong(), c.Skipped))
		}
	}
	if !r.Verdict.Valid {
		d.add("alert", verdict(r))
	}
	if r.SLO != nil && !r.SLO.Met {
		d.add("alert", "MISSED: "+r.SLO.Text)
	}
	if r.Interrupted {
		d.add("alert", "INTERRUPTED: the figures cover only a part of the run")
	}
	return d
}

func verdict(r *result.Result) string {
	return choose(r.Verdict.Valid, "valid", "INVALID: "+strings.Join(r.Verdict.Reasons, "; "))
}

// introduction contains the command, the load and the errors.
func introduction(r *result.Result) (d Document) {
	if len(r.Command) > 0 {
		d.add("code", join(r.Command, shellQuote, " "))
	}
	l := &r.Load
	d.Line("%s", choose(l.Model == result.Open,
		"Open loop: requests are due at a set rate, and latency counts from the due time.",
		"Closed loop: each connection waits for its answer. This measures throughput and hides queueing."))
	d.Line("%d connections, %s of warm-up, %s measured; rounds: %d, runs: %d.",
		l.Connections, seconds(l.WarmUp), seconds(l.Seconds), max(1, l.Rounds), max(1, r.Runs))
	if e := r.Exchange; e != nil {
		d.Line("Request %d bytes, response %d bytes with a body of %d.", e.Request, e.Response, e.Body)
	}
	t := d.Table("Errors", 2, "Subject", "Kind", "Count", "Share of offered")
	for _, s := range r.Subjects {
		for _, kind := range slices.Sorted(maps.Keys(s.Errors)) {
			t.Row(s.Name, kind, s.Errors[kind], Percent(float64(s.Errors[kind])/float64(max(1, s.Counts.Offered))))
		}
		if s.WarmUp != nil {
			for _, kind := range slices.Sorted(maps.Keys(s.WarmUp.Errors)) {
				t.Row(s.Name+", warm-up", kind, s.WarmUp.Errors[kind], none)
			}
		}
	}
	return d
}

// figures contains the tables and the environment. It repeats the verdict, because readers often copy only the end.
func figures(r *result.Result) (d Document) {
	d.requests("Subject", r.WithTotal())
	d.requests("Node", r.ByNode)
	d.rates(r)
	d.objectives(r)
	d.nodes(r)
	d.runs(r)
	for _, note := range r.Notes {
		d.Line("Note: %s.", note)
	}
	d.Environment(&r.Environment)
	if g := r.Generator; g != nil {
		d.Line("The generator used %s of its CPUs%s.", Percent(g.CPU), choose(g.Bound, " and was the bottleneck", ""))
	}
	d.Line("Started %s, took %s.", r.Started.UTC().Format("2006-01-02 15:04:05 UTC"), seconds(r.Seconds))
	d.add(choose(r.Verdict.Valid, "line", "alert"), verdict(r))
	return d
}

// Environment adds the build and the machine.
func (d *Document) Environment(e *result.Environment) {
	d.Line("Deputy %s, commit %s; %s, %d CPUs, kernel %s, %s %s, GOMAXPROCS=%d.",
		e.Version, cmp.Or(e.Commit, "unknown"), e.CPU, e.CPUs, e.Kernel, e.Go, e.OS, e.GOMAXPROCS)
	if e.Pinned {
		d.Line("Servers on CPUs %v, generator on CPUs %v.", e.ServerCPUs, e.GeneratorCPUs)
	}
	if f := e.Fsync; f != nil {
		d.Line("fsync: p50 %s, p99 %s, max %s (%d appends of %d bytes, %s).", Latency(f.P50), Latency(f.P99), Latency(f.Max), f.Count, f.Bytes, f.Where)
	}
}

func (d *Document) requests(by string, subjects []result.Subject) {
	counts := d.Table("Requests", 1, by, "Failed", "Wrong answers", "Skipped", "Late", "Offered", "Sent", "Completed")
	latency := d.Table("Latency", 1, by, "Req/s", "p50", "p90", "p99", "p99.9", "p99.99", "Max", "Service p99", "Lag p99")
	p99 := func(l result.Distribution) string { return percentile(l.P99) }
	for _, s := range subjects {
		if c := s.Counts; c.Offered > 0 {
			counts.Row(s.Name, c.Failed, s.Wrong(), c.Skipped, c.Late, c.Offered, c.Sent, c.Completed)
		}
		if l := s.Latency; l != nil {
			latency.Row(s.Name, s.Rate, percentile(l.P50), percentile(l.P90), percentile(l.P99), percentile(l.P999),
				percentile(l.P9999), percentile(l.Max), optional(s.Service, p99), optional(s.Lag, p99))
		}
	}
}

func (d *Document) rates(r *result.Result) {
	cost := d.Table("Rates and cost", 1, "Subject", "Req/s", "Rounds, p25–p75", "Server CPU", "CPU/req", "Allocs/req", "Generator CPU", "Warm-up/s")
	shares := d.Table("Share of the ceilings", 2, "Subject", "Of", "Share", "Rounds, p25–p75", "By CPU time", "Target", "Met")
	for _, s := range r.WithTotal() {
		rounds := optional(s.Rounds, func(s result.Spread) string { return Quartiles(s, Count) })
		warmUp := optional(s.WarmUp, func(w result.WarmUp) string { return Count(w.Rate) })
		cost.Row(s.Name, s.Rate, rounds, optional(s.Server, Percent), optional(s.CPUPer, Latency),
			optional(s.Allocs, Count), optional(s.Generate, Percent), warmUp)
		for _, share := range s.Shares {
			shares.Row(s.Name, share.Of, Ratio(share.Rounds.Median), Quartiles(share.Rounds, Ratio),
				optional(share.ByCPU, Ratio), optional(share.Target, Ratio), optional(share.Met, Met))
		}
	}
}

func (d *Document) objectives(r *result.Result) {
	steps := d.Table("Steps", 0, "Offered/s", "Errors", "Seconds", "Completed/s", "p50", "p99", "p99.9", "Service level")
	for _, s := range r.Load.Steps {
		outcome := choose(s.Valid, Met(s.Met), "INVALID") + choose(s.Reason == "", "", ": "+s.Reason)
		steps.Row(s.Rate, Percent(s.ErrorRate), s.Seconds, s.Completed, percentile(s.Latency.P50), percentile(s.Latency.P99), percentile(s.Latency.P999), outcome)
	}
	if r.SLO == nil {
		return
	}
	t := d.Table("Service level", 1, "Objective", "Measured", "Met")
	for _, o := range r.SLO.Objectives {
		t.Row(o.Text, choose(o.Failed, "failed requests", inUnit(o.Measured, o.Unit)), Met(o.Met))
	}
	d.Line("Service level %s: %s.", r.SLO.Text, Met(r.SLO.Met))
	if r.SLO.Highest != nil {
		d.Line("The highest rate that met it: %s/s.", Count(*r.SLO.Highest))
	}
}

func (d *Document) nodes(r *result.Result) {
	t := d.Table("Node metrics", 1, "Node", "Requests", "CPU", "Idle cores", "CPU/req", "Allocs/req", "RSS", "Peak RSS")
	for _, n := range r.Nodes {
		name := n.Name + choose(n.Subject == "", "", " ("+n.Subject+")") + choose(n.Leader, ", leader", "")
		t.Row(name, n.Requests, seconds(n.CPU), optional(n.IdleCPU, Ratio), optional(n.PerOp, Latency), optional(n.AllocsPer, Count), Bytes(n.RSS), Bytes(n.PeakRSS))
	}
	t = d.Table("Node events", 5, "At", "Node", "Event", "Duration", "Detail")
	for _, f := range r.Faults {
		t.Row(seconds(f.T), f.Node, f.What, optional(f.End, func(end float64) string { return Latency(1e6 * (end - f.T)) }), f.Detail)
	}
}

func (d *Document) runs(r *result.Result) {
	t := d.Table("Single runs: median (min–max)", 1, "Subject", "Runs")
	for _, m := range result.Metrics() {
		t.Head = append(t.Head, m.Name)
	}
	for _, s := range r.WithTotal() {
		if len(s.Runs) > 1 {
			row := []any{s.Name, len(s.Runs)}
			for _, m := range result.Metrics() {
				row = append(row, formatRange(result.RangeIn(s.Runs, m.Of), m.Unit))
			}
			t.Row(row...)
		}
	}
}
