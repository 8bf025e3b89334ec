package load

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/deputy-id/deputy/bench/result"
)

// Measure is the quantity that an objective limits.
type Measure string

// The measures besides percentiles.
const (
	MeasureMax     Measure = "max"
	MeasureMean    Measure = "mean"
	MeasureErrors  Measure = "errors"  // failed and skipped, of what was offered
	MeasureSkipped Measure = "skipped" // of what was offered
	MeasureLate    Measure = "late"    // of what was offered
	MeasureRate    Measure = "rate"    // completed a second
)

// Objective is one part of an SLO.
type Objective struct {
	Text       string
	Measure    Measure // one of the above, or "p" and a percentile
	Percentile float64 // of "p…"
	Above      bool    // the measure must be above the limit, not below
	OrEqual    bool
	Limit      float64 // microseconds, a share of 1, or a rate
}

// SLO is what a load must not break.
type SLO struct {
	Text       string
	Objectives []Objective
}

const sloForm = `write an SLO as p99<2ms,errors<0.01% (measures: p50 to p99.999, max, mean, errors, skipped, late, rate)`

// ParseSLO reads an SLO such as "p99<2ms,errors<0.01%".
func ParseSLO(text string) (*SLO, error) {
	slo := &SLO{Text: text}
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		objective, err := parseObjective(part)
		if err != nil {
			return nil, fmt.Errorf("SLO %q: %w; %s", text, err, sloForm)
		}
		for _, other := range slo.Objectives {
			if other.Measure == objective.Measure && other.Above == objective.Above {
				return nil, fmt.Errorf("SLO %q: %s is limited twice", text, objective.Measure)
			}
		}
		slo.Objectives = append(slo.Objectives, objective)
	}
	return slo, nil
}

func parseObjective(text string) (o Objective, err error) {
	o.Text = text
	at := strings.IndexAny(text, "<>")
	if at <= 0 {
		return o, fmt.Errorf("%q has no < or > after a measure", text)
	}
	name, limit := strings.TrimSpace(text[:at]), text[at+1:]
	o.Above = text[at] == '>'
	if rest, ok := strings.CutPrefix(limit, "="); ok {
		o.OrEqual, limit = true, rest
	}
	limit = strings.TrimSpace(limit)
	o.Measure = Measure(strings.ToLower(name))
	switch o.Measure {
	case MeasureErrors, MeasureSkipped, MeasureLate:
		o.Limit, err = parseShare(limit)
	case MeasureRate:
		o.Limit, err = ParseRate(limit)
		if err == nil && !o.Above {
			err = fmt.Errorf("a rate needs a lower limit: rate>%s", limit)
		}
	case MeasureMax, MeasureMean:
		o.Limit, err = parseLatency(limit)
	default:
		if o.Percentile, err = parsePercentile(string(o.Measure)); err == nil {
			o.Limit, err = parseLatency(limit)
		}
	}
	if err != nil {
		return o, fmt.Errorf("%q: %w", text, err)
	}
	if o.Above && o.Measure != MeasureRate {
		return o, fmt.Errorf("%q: only a rate can have a lower limit", text)
	}
	return o, nil
}

// parsePercentile reads p50, p99.9, and p999 as people write that.
func parsePercentile(name string) (float64, error) {
	digits, ok := strings.CutPrefix(name, "p")
	if !ok {
		return 0, fmt.Errorf("measure %q is not known", name)
	}
	if len(digits) > 2 && strings.Trim(digits, "9") == "" { // p999 is 99.9
		digits = digits[:2] + "." + digits[2:]
	}
	percentile, err := strconv.ParseFloat(digits, 64)
	if err != nil || !(percentile > 0) || percentile >= 100 {
		return 0, fmt.Errorf("measure %q is no percentile between 0 and 100", name)
	}
	return percentile, nil
}

func parseLatency(text string) (microseconds float64, err error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration such as 2ms or 800us", text)
	}
	if d <= 0 {
		return 0, fmt.Errorf("%q: a latency is above 0", text)
	}
	return float64(d) / 1e3, nil
}

func parseShare(text string) (float64, error) {
	number, percent := strings.CutSuffix(text, "%")
	share, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if percent {
		share /= 100
	}
	if err != nil || share < 0 || share > 1 || share != share {
		return 0, fmt.Errorf("%q is not a share such as 0.01%% or 0.001", text)
	}
	return share, nil
}

// Evaluate checks all operations of a sample together against the SLO.
func (slo *SLO) Evaluate(s *Sample) *result.SLO {
	verdict, total := &result.SLO{Text: slo.Text, Met: true}, s.Total()
	for _, o := range slo.Objectives {
		r := result.Objective{Text: o.Text, Limit: o.Limit, Unit: "us"}
		switch o.Measure {
		case MeasureErrors:
			r.Measured, r.Unit = total.ErrorShare(), "share"
		case MeasureSkipped:
			r.Measured, r.Unit = total.share(total.Skipped), "share"
		case MeasureLate:
			r.Measured, r.Unit = total.share(total.Late), "share"
		case MeasureRate:
			r.Measured, r.Unit = total.Rate(s.Elapsed), "per second"
		case MeasureMean: // a request without a latency counts as a timeout
			missing := total.share(total.Offered - total.Latency.TotalCount())
			r.Measured = ((1-missing)*total.Latency.Mean() + missing*float64(s.Timeout)) / 1e3
		case MeasureMax:
			r.Measured, r.Failed = total.Percentile(100)
		default:
			r.Measured, r.Failed = total.Percentile(o.Percentile)
		}
		r.Met = !r.Failed && o.allows(r.Measured)
		verdict.Met = verdict.Met && r.Met
		verdict.Objectives = append(verdict.Objectives, r)
	}
	return verdict
}

// Percentile returns a latency percentile of all offered requests in microseconds. Failed and skipped requests rank
// as the slowest. If the percentile falls on one of them, it returns MaxLatency and true.
func (t *Tally) Percentile(percentile float64) (micros float64, failed bool) {
	const rounding = 1e-6 // 99.9 % of 1,000 must not become 999.0000000001
	rank := max(1, math.Ceil(percentile/100*float64(t.Offered)-rounding))
	if rank > float64(t.Completed) {
		return float64(MaxLatency.Microseconds()), true
	}
	return t.at(100 * rank / float64(t.Latency.TotalCount())), false
}

func (o *Objective) allows(measured float64) bool {
	if measured == o.Limit {
		return o.OrEqual
	}
	return o.Above == (measured > o.Limit)
}
