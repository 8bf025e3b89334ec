package bench

import (
	"io"
	"maps"
	"slices"

	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
)

// ScaleReport describes the cost of a full store.
type ScaleReport struct {
	Environment  result.Environment `json:"environment"`
	Objects      []Objects          `json:"objects"`
	HeapBytes    uint64             `json:"heap_bytes"` // live
	Batch        int                `json:"batch"`
	SnapshotCall struct {
		Median float64 `json:"median_ms"`
		Max    float64 `json:"max_ms"`
	} `json:"snapshot_call"` // blocks Apply
	PersistMillis float64            `json:"persist_ms"` // does not block Apply
	RestoreMillis float64            `json:"restore_ms"`
	SnapshotBytes int64              `json:"snapshot_bytes"`
	Mint          []MintAtSize       `json:"mint"`
	Introspect    []IntrospectAtSize `json:"introspect"`
	LookUp        LookUp             `json:"revoked"`
	Needed        int64              `json:"memory_needed"`
	Rounds        int                `json:"rounds"`
	RoundMillis   int64              `json:"round_ms"`
}

// Objects describes the cost of one kind of object.
type Objects struct {
	Kind    string  `json:"kind"`
	Count   int     `json:"count"`
	Bytes   float64 `json:"bytes_each"` // of live heap
	LogSize float64 `json:"log_bytes_each"`
	Rate    float64 `json:"applies_per_sec"` // without a disk
}

// FullToEmpty compares an operation's rate with a full and with an empty store.
type FullToEmpty struct {
	Full   result.Spread `json:"full"`
	Empty  result.Spread `json:"empty"`
	Ratio  result.Spread `json:"ratio"`
	Target float64       `json:"target"` // 0: none
	Met    bool          `json:"met"`
}

// MintAtSize compares mints per second of CPU time.
type MintAtSize struct {
	Session string  `json:"session"`
	Picked  string  `json:"picked"`        // how agents are chosen
	Garbage float64 `json:"garbage_bytes"` // per mint
	GCNanos float64 `json:"gc_ns"`         // per mint with the full store; the ratio includes it
	FullToEmpty
}

// IntrospectAtSize compares verifications per second of CPU time.
type IntrospectAtSize struct {
	Tokens string  `json:"tokens"` // seen before, or not
	Nanos  float64 `json:"set_ns"` // that the revocations add to each
	FullToEmpty
}

// LookUp is the time that the revocation set takes for the handles of a valid token.
type LookUp struct {
	Handles int           `json:"handles"`
	Full    result.Spread `json:"full_ns"`
	Empty   result.Spread `json:"empty_ns"`
	Target  float64       `json:"target_ns"`
	Met     bool          `json:"met"`
}

// Met reports whether all targets are met.
func (r *ScaleReport) Met() bool {
	return r.LookUp.Met && !slices.ContainsFunc(r.Mint, func(m MintAtSize) bool { return !m.Met }) &&
		!slices.ContainsFunc(r.Introspect, func(i IntrospectAtSize) bool { return !i.Met })
}

// WriteTable writes the report for a terminal.
func (r *ScaleReport) WriteTable(w io.Writer) error {
	var d report.Document
	d.Environment(&r.Environment)
	d.Line("One state machine without a disk; %d objects per command; %d alternating rounds of %d ms.", r.Batch, r.Rounds, r.RoundMillis)
	t := d.Table("Objects", 1, "Kind", "Count", "Heap bytes each", "Log bytes each", "Applies/s")
	for _, o := range r.Objects {
		t.Row(o.Kind, o.Count, o.Bytes, o.LogSize, o.Rate)
	}
	d.Line("Live heap: %s.", report.Bytes(int64(r.HeapBytes)))
	d.Line("Snapshot of %s: call %s (median), %s (max); writing %.0f ms; restoring %.0f ms.", report.Bytes(r.SnapshotBytes),
		report.Latency(1e3*r.SnapshotCall.Median), report.Latency(1e3*r.SnapshotCall.Max), r.PersistMillis, r.RestoreMillis)
	l := r.LookUp
	d.Line("Lookup of %d handles: %.0f ns (p25–p75 %s), %.0f ns in an empty set; target %.0f ns: %s.",
		l.Handles, l.Full.Median, report.Quartiles(l.Full, report.Count), l.Empty.Median, l.Target, report.Met(l.Met))
	t = speedTable(&d, "Mint: read the view, decide, sign", "Garbage bytes", "GC ns")
	for _, m := range r.Mint {
		m.row(t, m.Session+", agents "+m.Picked, m.Garbage, m.GCNanos)
	}
	t = speedTable(&d, "Verify: parse, cache or signature, revocation set", "Added ns")
	for _, i := range r.Introspect {
		i.row(t, "tokens "+i.Tokens, i.Nanos)
	}
	return d.WriteText(w)
}

func speedTable(d *report.Document, title string, more ...string) *report.Block {
	return d.Table(title, 1, append([]string{"Case", "Full/s", "Empty/s", "Ratio", "p25–p75", "Target"}, more...)...)
}

func (c *FullToEmpty) row(t *report.Block, name string, more ...any) {
	target := "none"
	if c.Target > 0 {
		target = report.Ratio(c.Target) + ": " + report.Met(c.Met)
	}
	t.Row(append([]any{name, c.Full.Median, c.Empty.Median, report.Ratio(c.Ratio.Median), report.Quartiles(c.Ratio, report.Ratio), target}, more...)...)
}

// WriteTable writes the report for a terminal.
func (r *LoadReport) WriteTable(w io.Writer) error {
	var d report.Document
	d.Environment(&r.Environment)
	d.Line("%s: %d objects per request, %d concurrent requests", r.Load, r.Batch, r.Concurrency)
	refused := d.Table("Refused", 2, "Kind", "Code", "Count")
	t := d.Table("Loaded", 1, "Kind", "Created", "Existing", "Seconds", "Created/s", "Request p50", "p99", "Max")
	for _, s := range r.Stages {
		for _, code := range slices.Sorted(maps.Keys(s.Refused)) {
			refused.Row(s.Kind, code, s.Refused[code])
		}
		t.Row(s.Kind, s.Created, s.Existing, s.Seconds, s.Rate, report.Latency(s.Latency.P50), report.Latency(s.Latency.P99), report.Latency(s.Latency.Max))
	}
	return d.WriteText(w)
}
