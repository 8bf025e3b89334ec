// Package compare decides whether a benchmark became better or worse.
//
// Machines are noisy, so each side may consist of several runs. Two sides differ only if their ranges do not overlap
// and their medians differ by more than a tolerance. A ceiling that moved points to the machine, not to the code.
package compare

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/bench/result"
)

// DefaultTolerance is how far medians may lie apart without meaning anything.
const DefaultTolerance = 0.05

// errorFloor is the share of errors below which two runs are alike: relative to none at all every error is infinitely
// many.
const errorFloor = 0.0001

// Outcome is what became of one figure.
type Outcome string

// The outcomes.
const (
	Better Outcome = "better"
	Worse  Outcome = "worse"
	Noise  Outcome = "within noise"
)

// Options of a comparison.
type Options struct {
	Tolerance    float64  // share by which medians must differ at least
	Metrics      []string // names; empty for all
	AllowInvalid bool     // compare invalid runs too, and warn
}

func (o *Options) validate() error {
	if !(o.Tolerance >= 0 && o.Tolerance < 1) {
		return fmt.Errorf("the tolerance is %v; it must be at least 0 and less than 1", o.Tolerance)
	}
	var names []string
	for _, m := range result.Metrics() {
		names = append(names, m.Name)
	}
	for _, name := range o.Metrics {
		if !slices.Contains(names, name) {
			return fmt.Errorf("there is no metric %q; there are %s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

// Comparison is what was found.
type Comparison struct {
	Kind      string   `json:"kind"`
	Version   int      `json:"version"`
	Workload  string   `json:"workload"`
	Tolerance float64  `json:"tolerance"`
	BaseRuns  int      `json:"base_runs"`
	NewRuns   int      `json:"new_runs"`
	Base      string   `json:"base"` // version of its binary
	New       string   `json:"new"`
	Rows      []Row    `json:"rows"`
	Warnings  []string `json:"warnings,omitempty"`
	Regressed bool     `json:"regressed"` // one row of what was measured is worse
}

// Row is one figure of one subject on both sides.
type Row struct {
	Subject string       `json:"subject"`
	Ceiling bool         `json:"ceiling,omitempty"` // describes the machine, and is never a regression
	Metric  string       `json:"metric"`
	Unit    string       `json:"unit"`
	Base    result.Range `json:"base"`
	New     result.Range `json:"new"`
	Change  *float64     `json:"change"` // of the medians, relative; nil where the base is zero
	Outcome Outcome      `json:"outcome"`
}

// ErrInvalid means that a run must not be compared.
var ErrInvalid = errors.New("an invalid run does not measure the server")

// Compare compares new runs with the base runs.
func Compare(base, fresh []*result.Result, o Options) (*Comparison, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	c := &Comparison{Kind: "deputy.bench.comparison", Version: 1, Tolerance: o.Tolerance}
	before, err := c.side("base", base, o.AllowInvalid)
	if err != nil {
		return nil, err
	}
	after, err := c.side("new", fresh, o.AllowInvalid)
	if err != nil {
		return nil, err
	}
	if err := result.Comparable(before, after); err != nil {
		return nil, fmt.Errorf("these runs can't be compared: %w", err)
	}
	for _, difference := range result.Differences(before, after) {
		c.warn("base and new differ in %s", difference)
	}
	c.Workload, c.BaseRuns, c.NewRuns = before.Workload, before.Runs, after.Runs
	c.Base, c.New = before.Environment.Version, after.Environment.Version
	if c.BaseRuns == 1 || c.NewRuns == 1 {
		c.warn("one run on a side shows no range: noise beyond the tolerance looks like a change; take three or more of each")
	}
	for _, s := range before.WithTotal() {
		if other := after.Subject(s.Name); other != nil {
			c.subject(&s, other, o.Metrics, before.ChoseRate())
		} else {
			c.warn("%q is on the base side alone", s.Name)
		}
	}
	for _, s := range after.WithTotal() {
		if before.Subject(s.Name) == nil {
			c.warn("%q is on the new side alone", s.Name)
		}
	}
	if len(c.Rows) == 0 {
		return nil, errors.New("no subject has such a figure on both sides")
	}
	return c, nil
}

func (c *Comparison) warn(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

func (c *Comparison) side(name string, runs []*result.Result, allowInvalid bool) (*result.Result, error) {
	sum, err := result.Combine(runs...)
	if err != nil {
		return nil, fmt.Errorf("the %s side: %w", name, err)
	}
	if !sum.Verdict.Valid {
		reasons := strings.Join(sum.Verdict.Reasons, "; ")
		if !allowInvalid {
			return nil, fmt.Errorf("the %s side: %w: %s (repeat it, or --allow-invalid)", name, ErrInvalid, reasons)
		}
		c.warn("the %s side is INVALID: %s", name, reasons)
	}
	return sum, nil
}

func (c *Comparison) subject(before, after *result.Subject, only []string, choseRate bool) {
	name, ceiling := before.Name, before.Role == result.RoleCeiling
	// A faster server gets more load from a search. Its latency and cost at that load are no regression.
	otherLoad := choseRate && math.Abs(after.Rate-before.Rate) > c.Tolerance*before.Rate
	if otherLoad {
		c.warn("%q ran at different rates, so its latency and cost are not compared", name)
	}
	for _, m := range result.Metrics() {
		row := Row{
			Subject: name, Ceiling: ceiling, Metric: m.Name, Unit: m.Unit,
			Base: result.RangeIn(before.Figures(), m.Of), New: result.RangeIn(after.Figures(), m.Of),
		}
		meaningful := m.Name == "rate" || !ceiling && (m.Name == "errors" || !otherLoad)
		if !meaningful || row.Base.Count == 0 || row.New.Count == 0 || len(only) > 0 && !slices.Contains(only, m.Name) {
			continue
		}
		floor := 0.0
		if m.Name == "errors" {
			floor = errorFloor
		}
		row.Outcome = Judge(row.Base, row.New, m.Higher, c.Tolerance, floor)
		if row.Base.Median != 0 {
			row.Change = new(row.New.Median/row.Base.Median - 1)
		}
		c.Rows = append(c.Rows, row)
		switch {
		case ceiling && row.Outcome != Noise:
			c.warn("%q became %s: the machine changed between the sides, so trust shares and not rates", name, row.Outcome)
		case !ceiling && row.Outcome == Worse:
			c.Regressed = true
		}
	}
}

// Judge reports a change if the ranges do not overlap and the medians differ by more than both tolerance and floor.
func Judge(base, fresh result.Range, higherIsBetter bool, tolerance, floor float64) Outcome {
	difference := fresh.Median - base.Median
	overlap := fresh.Min <= base.Max && base.Min <= fresh.Max
	if overlap || math.Abs(difference) <= tolerance*math.Abs(base.Median) || math.Abs(difference) <= floor {
		return Noise
	}
	if (difference > 0) == higherIsBetter {
		return Better
	}
	return Worse
}
