package result

import "slices"

// Figures summarize one subject in one run. Comparisons use them.
type Figures struct {
	Rate   float64  `json:"rate"`
	Errors float64  `json:"error_share"` // see Counts.ErrorShare
	P50    *float64 `json:"p50_us,omitempty"`
	P99    *float64 `json:"p99_us,omitempty"`
	P999   *float64 `json:"p999_us,omitempty"`
	Share  *float64 `json:"share,omitempty"` // the median of the first of Subject.Shares
	CPUPer *float64 `json:"server_cpu_us_per_request,omitempty"`
	Allocs *float64 `json:"server_allocs_per_request,omitempty"`
}

// Figures returns the figures of each of the subject's runs. There is at least one.
func (s *Subject) Figures() []Figures {
	if len(s.Runs) > 0 {
		return s.Runs
	}
	f := Figures{Rate: s.Rate, Errors: s.Counts.ErrorShare(), CPUPer: s.CPUPer, Allocs: s.Allocs}
	if s.Latency != nil && s.Latency.Count > 0 {
		f.P50, f.P99, f.P999 = &s.Latency.P50, &s.Latency.P99, &s.Latency.P999
	}
	if len(s.Shares) > 0 {
		f.Share = &s.Shares[0].Rounds.Median
	}
	return []Figures{f}
}

// Metric describes one field of Figures.
type Metric struct {
	Name, Unit string
	Higher     bool // a higher value is better
	Of         func(*Figures) *float64
}

// Metrics returns all metrics in the order of reports.
func Metrics() []Metric {
	return []Metric{
		{"errors", "share", false, func(f *Figures) *float64 { return &f.Errors }},
		{"rate", "per second", true, func(f *Figures) *float64 { return &f.Rate }},
		{"p50", "us", false, func(f *Figures) *float64 { return f.P50 }},
		{"p99", "us", false, func(f *Figures) *float64 { return f.P99 }},
		{"p99.9", "us", false, func(f *Figures) *float64 { return f.P999 }},
		{"share", "ratio", true, func(f *Figures) *float64 { return f.Share }},
		{"cpu", "us", false, func(f *Figures) *float64 { return f.CPUPer }},
		{"allocs", "count", false, func(f *Figures) *float64 { return f.Allocs }},
	}
}

// Median returns the median, or 0 if there are no values.
func Median(values []float64) float64 { return SpreadOf(values).Median }

// SpreadOf returns the exact quartiles of a few rates or ratios. Latencies belong in a Distribution.
func SpreadOf(values []float64) Spread {
	if len(values) == 0 {
		return Spread{}
	}
	sorted, last := slices.Sorted(slices.Values(values)), len(values)-1
	return Spread{Median: (sorted[last/2] + sorted[last-last/2]) / 2, Low: sorted[last/4], High: sorted[last-last/4]}
}

// Range is a median with the smallest and the largest value.
type Range struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
	Count  int     `json:"count"`
}

// RangeIn returns the range of one figure. It skips the items that lack the figure.
func RangeIn[T any](items []T, of func(*T) *float64) Range {
	var values []float64
	for i := range items {
		if v := of(&items[i]); v != nil {
			values = append(values, *v)
		}
	}
	if len(values) == 0 {
		return Range{}
	}
	return Range{Median: Median(values), Min: slices.Min(values), Max: slices.Max(values), Count: len(values)}
}
