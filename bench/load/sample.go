package load

import (
	"cmp"
	"runtime"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/deputy-id/deputy/bench/result"
)

const (
	// MaxLatency is the longest latency that a histogram holds. With three significant digits, one takes about 150 kB.
	MaxLatency = time.Minute
	// maxPoints bounds a series; a longer run has wider points.
	maxPoints = 600
)

// Sample is the outcome of one run.
type Sample struct {
	Operations   []*Tally // as in the plan
	Elapsed      time.Duration
	Timeout      time.Duration // as in the plan
	GeneratorCPU time.Duration
}

func newSample(p *Plan, length time.Duration, open bool) *Sample {
	s := &Sample{Timeout: p.Timeout}
	for _, op := range p.Operations {
		t := NewTally(op.Name)
		if open {
			t.service, t.Lag = newHistogram(3), newHistogram(3)
		}
		if len(p.Nodes) > 1 {
			for _, node := range p.Nodes {
				t.nodes = append(t.nodes, NewTally(node.Name))
			}
		}
		t.width = time.Second * (1 + (length-1)/(maxPoints*time.Second))
		for range 1 + (length-1)/t.width {
			// Two digits are enough for a chart, and take a sixth of the memory.
			t.series = append(t.series, &Tally{Errors: map[Failure]int64{}, Latency: newHistogram(2)})
		}
		s.Operations = append(s.Operations, t)
	}
	return s
}

// Total returns all operations as one.
func (s *Sample) Total() *Tally {
	total := NewTally("total")
	for _, t := range s.Operations {
		total.Add(t)
	}
	return total
}

// GeneratorShare returns the share of its CPUs that this process used during the run.
func (s *Sample) GeneratorShare() float64 {
	return s.GeneratorCPU.Seconds() / max(s.Elapsed, 1).Seconds() / float64(runtime.GOMAXPROCS(0))
}

// Tally records the outcomes of a group of requests. Record and Skip are safe for concurrent use; read it only afterwards.
type Tally struct {
	result.Counts
	Name    string
	Missed  int64 // skipped although a connection was free
	Errors  map[Failure]int64
	Latency *hdrhistogram.Histogram // nanoseconds since the request was due
	Lag     *hdrhistogram.Histogram // open load: the generator's own delay

	lock    sync.Mutex
	service *hdrhistogram.Histogram // open load: since the request was sent
	nodes   []*Tally                // empty with a single node
	series  []*Tally                // by due time, so that a stall shows when clients felt it
	width   time.Duration           // of one point of the series
}

// NewTally returns an empty tally.
func NewTally(name string) *Tally {
	return &Tally{Name: name, Errors: map[Failure]int64{}, Latency: newHistogram(3)}
}

func newHistogram(digits int) *hdrhistogram.Histogram {
	return hdrhistogram.New(int64(time.Microsecond), int64(MaxLatency), digits)
}

func observe(h *hdrhistogram.Histogram, d time.Duration) {
	if h != nil {
		_ = h.RecordValue(int64(min(max(d, time.Microsecond), MaxLatency))) // a clamped value always fits
	}
}

// outcome is one finished or skipped request.
type outcome struct {
	node                  int
	due                   time.Duration // since the start of the run
	latency, waited, lag  time.Duration // latency includes the time waited for a connection
	failure               Failure
	late, skipped, missed bool
}

// Record counts a request that was made without a generator.
func (t *Tally) Record(latency time.Duration, failure Failure) {
	t.record(&outcome{latency: latency, failure: failure})
}

// Skip counts a request that was never sent.
func (t *Tally) Skip() { t.record(&outcome{skipped: true}) }

func (t *Tally) record(o *outcome) {
	t.lock.Lock()
	defer t.lock.Unlock()
	t.count(o)
	if t.nodes != nil {
		t.nodes[o.node].count(o)
	}
	if t.series != nil {
		t.series[min(int(o.due/t.width), len(t.series)-1)].count(o)
	}
}

func (t *Tally) count(o *outcome) {
	t.Offered++
	if o.missed {
		t.Missed++
	}
	if o.skipped {
		t.Skipped++
		return
	}
	t.Sent++
	if o.late {
		t.Late++
	}
	observe(t.Lag, o.lag)
	if o.failure == "" {
		t.Completed++
		observe(t.service, o.latency-o.waited)
	} else {
		t.Failed++
		t.Errors[o.failure]++
	}
	// Quick refusals would flatter the distribution. Leaving out timeouts would hide its tail.
	if o.failure == "" || o.failure == result.ErrorTimeout {
		observe(t.Latency, o.latency)
	}
}

// Reject turns a completed request into a failed one, because a later check found the node's response wrong.
func (t *Tally) Reject(node int, failure Failure) {
	t.Completed--
	t.Failed++
	t.Errors[failure]++
	if t.nodes != nil {
		t.nodes[node].Reject(node, failure)
	}
}

// Add adds a tally of the same nodes, without its series.
func (t *Tally) Add(other *Tally) {
	addCounts(&t.Counts, other.Counts)
	t.Missed += other.Missed
	for kind, n := range other.Errors {
		t.Errors[kind] += n
	}
	t.Latency.Merge(other.Latency)
	t.service, t.Lag = merged(t.service, other.service), merged(t.Lag, other.Lag)
	for i, node := range other.nodes {
		if i == len(t.nodes) {
			t.nodes = append(t.nodes, NewTally(node.Name))
		}
		t.nodes[i].Add(node)
	}
}

// merged adds one optional histogram to another.
func merged(sum, h *hdrhistogram.Histogram) *hdrhistogram.Histogram {
	if h != nil {
		sum = cmp.Or(sum, newHistogram(3))
		sum.Merge(h)
	}
	return sum
}

func addCounts(sum *result.Counts, c result.Counts) {
	sum.Offered += c.Offered
	sum.Sent += c.Sent
	sum.Completed += c.Completed
	sum.Failed += c.Failed
	sum.Late += c.Late
	sum.Skipped += c.Skipped
}

// Rate returns the completed requests per second.
func (t *Tally) Rate(elapsed time.Duration) float64 {
	return float64(t.Completed) / max(elapsed, 1).Seconds()
}

// ErrorShare returns the share of the offered requests that failed or were skipped.
func (t *Tally) ErrorShare() float64 { return t.share(t.Failed + t.Skipped) }

func (t *Tally) share(n int64) float64 { return float64(n) / float64(max(t.Offered, 1)) }

// Subject converts the tally for a result.
func (t *Tally) Subject(elapsed time.Duration) result.Subject {
	return result.Subject{
		Name: t.Name, Role: result.RoleMeasured, Seconds: elapsed.Seconds(), Counts: t.Counts, Errors: t.Errors, Rate: t.Rate(elapsed),
		Latency: distribution(t.Latency), Service: distribution(t.service), Lag: distribution(t.Lag), Series: t.points(0, elapsed),
	}
}

// ByNode returns a subject for each node, if there are several.
func (t *Tally) ByNode(elapsed time.Duration) (nodes []result.Subject) {
	for _, n := range t.nodes {
		nodes = append(nodes, n.Subject(elapsed))
	}
	return nodes
}

// WarmUp converts the tally of a warm-up for a result.
func (t *Tally) WarmUp(elapsed time.Duration) *result.WarmUp {
	return &result.WarmUp{
		Seconds: elapsed.Seconds(), Completed: t.Completed, Rate: t.Rate(elapsed), Errors: t.Errors, Series: t.points(-elapsed, elapsed),
	}
}

func (t *Tally) points(shift, elapsed time.Duration) (points []result.Point) {
	for i, p := range t.series {
		if at := time.Duration(i) * t.width; at < elapsed { // an interrupted run ends early
			l := p.Summary()
			points = append(points, result.Point{
				T: (at + shift).Seconds(), Offered: p.Offered, Completed: p.Completed, Errors: p.Failed, P50: l.P50, P99: l.P99, Max: l.Max,
			})
		}
	}
	return points
}

func distribution(h *hdrhistogram.Histogram) *result.Distribution {
	if h == nil {
		return nil
	}
	d, err := result.NewDistribution(h)
	if err != nil {
		panic("BUG: encoding a histogram in memory failed: " + err.Error())
	}
	return d
}

// Latency summarizes a distribution in microseconds.
type Latency struct {
	P50  float64 `json:"p50_us"`
	P90  float64 `json:"p90_us"`
	P99  float64 `json:"p99_us"`
	P999 float64 `json:"p999_us"`
	Max  float64 `json:"max_us"`
	Mean float64 `json:"mean_us"`
}

// Summary summarizes the latencies.
func (t *Tally) Summary() Latency {
	return Latency{P50: t.at(50), P90: t.at(90), P99: t.at(99), P999: t.at(99.9), Max: t.at(100), Mean: t.Latency.Mean() / 1e3}
}

func (t *Tally) at(percentile float64) float64 {
	return float64(t.Latency.ValueAtPercentile(percentile)) / 1e3
}
