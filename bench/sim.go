package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/cluster"
)

// SimOptions describe the simulated clusters. The same seed gives the same figures on any machine.
type SimOptions struct {
	Nodes       []int
	Duration    time.Duration // virtual, of each
	Latency     time.Duration // one way, on average
	Loss        float64       // share of datagrams that never arrive; TCP repeats
	Revocations float64       // a second, in the whole cluster
	Commit      time.Duration // of one log entry: a round trip and an fsync
	Seed        uint64
}

// Defaults and bounds of SimOptions.
const (
	DefaultSimDuration    = 60 * time.Second
	DefaultSimLatency     = 500 * time.Microsecond
	DefaultSimLoss        = 0.001
	DefaultSimRevocations = 1.0
	DefaultSimCommit      = 3 * time.Millisecond

	maxSimNodes    = 5000
	maxSimDuration = time.Hour
	maxSimEvents   = 2_000_000_000
)

// DefaultSimNodes are the sizes that are simulated.
func DefaultSimNodes() []int { return []int{10, 100, 1000} }

func (o *SimOptions) check() error {
	if len(o.Nodes) == 0 {
		o.Nodes = DefaultSimNodes()
	}
	err := errors.Join(
		boundOption("duration", &o.Duration, DefaultSimDuration, time.Second, maxSimDuration),
		boundOption("loss", &o.Loss, 0, 0, 0.9),
		boundOption("latency", &o.Latency, DefaultSimLatency, time.Microsecond, time.Second),
		boundOption("commit", &o.Commit, DefaultSimCommit, 0, time.Second),
		boundOption("revocations per second", &o.Revocations, DefaultSimRevocations, 0, 1000),
	)
	for _, n := range o.Nodes {
		err = errors.Join(err, boundOption("the number of nodes", &n, 0, 2, maxSimNodes))
		if float64(n)*o.Duration.Seconds()*(60+4*o.Revocations) > maxSimEvents {
			err = errors.Join(err, fmt.Errorf("%d nodes for %s are too much to simulate; ask for less time", n, o.Duration))
		}
	}
	return err
}

// SimReport is what clusters of several sizes cost.
type SimReport struct {
	Seconds     float64   `json:"seconds"`
	LatencyMS   float64   `json:"latency_ms"`
	Loss        float64   `json:"loss"`
	Revocations float64   `json:"revocations_per_second"`
	CommitMS    float64   `json:"commit_ms"`
	Clusters    []SimCost `json:"clusters"`
}

// SimCost is one cluster. Rates are per second.
type SimCost struct {
	Nodes     int       `json:"nodes"`
	Questions SimRate   `json:"lease_questions"` // at the leader
	Ticks     SimRate   `json:"ticks"`           // entries of the log
	Answer    Quantiles `json:"lease_answer"`    // from a node's question until it has applied the tick
	Appends   SimRate   `json:"appends"`         // raft's requests that the leader sends to all
	Gossip    SimRate   `json:"gossip_per_node"` // datagrams that a node sends, on average
	// Liveness is modelled by memberlist's documented parameters, not simulated.
	Liveness float64   `json:"liveness_per_node"`
	Messages float64   `json:"messages_per_node"` // all that a node that does not lead sends and receives
	Bytes    float64   `json:"bytes_per_node"`    // the same
	Leader   float64   `json:"messages_leader"`
	LeaderB  float64   `json:"bytes_leader"`
	Reach    Quantiles `json:"reach"`     // of one revocation, until one node has it
	ReachAll Quantiles `json:"reach_all"` // until the last node that gossip reaches has it
	Missed   float64   `json:"missed"`    // share of nodes that gossip did not reach: the log does
}

// SimRate is a simulated figure and the one that a formula gives.
type SimRate struct {
	Simulated float64 `json:"simulated"`
	Formula   float64 `json:"formula"`
}

// Quantiles are in milliseconds.
type Quantiles struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

// Bytes of messages on the wire, headers of IP and TCP or UDP and encryption included. They are rounded sums: of what TLS
// adds (22 + 40 of TCP/IP), of raft's and this project's framing, and of memberlist's encryption (35 + 28 of UDP/IP).
const (
	leaseQuestionBytes = 170
	leaseAnswerBytes   = 150
	appendBytes        = 260 // a request with no entry; its answer is as long as a lease's
	tickBytes          = 60  // of the entry
	datagramBytes      = 63
	denyPayloadBytes   = 60 // a handle and its expiry
	nodeIDBytes        = 12
	probeBytes         = datagramBytes + 60 // a ping, or its answer
	memberStateBytes   = 110                // of a member in memberlist's exchange of states
	pushPullInterval   = 30 * time.Second
	pushPullThreshold  = 32
)

// Simulate runs each cluster.
func Simulate(ctx context.Context, o SimOptions) (*SimReport, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	r := &SimReport{
		Seconds: o.Duration.Seconds(), LatencyMS: milliseconds(o.Latency), Loss: o.Loss, Revocations: o.Revocations, CommitMS: milliseconds(o.Commit),
	}
	times := func() *hdrhistogram.Histogram { return hdrhistogram.New(1, int64(maxSimDuration), 3) }
	for _, n := range o.Nodes {
		s := &simulation{
			SimOptions: &o, Figures: cluster.FiguresOf(n), size: n, random: rand.New(rand.NewPCG(o.Seed, 1)),
			busyTill: make([]time.Duration, n), answer: times(), reach: times(), reachAll: times(),
		}
		if err := s.run(ctx); err != nil {
			return nil, fmt.Errorf("simulating %d nodes: %w", n, err)
		}
		r.Clusters = append(r.Clusters, s.cost())
	}
	return r, nil
}

// cost puts the simulated rates beside the formulas, which docs/bench.md explains.
func (s *simulation) cost() SimCost {
	seconds, nodes, others, fanout := s.Duration.Seconds(), float64(s.size), float64(s.size-1), float64(s.DenyFanout)
	questions, round := nodes/s.LeaseRenewal.Seconds(), (s.TickGather + s.Commit).Seconds()
	ticks := 1 / (round + math.Exp(-questions*round)*(1/questions+s.TickGather.Seconds()))
	appends := others * (1/(1.5*s.CommitTimeout.Seconds()) + ticks/2 + 1/(1.5*s.Heartbeat.Seconds()))
	relayed := (1 - math.Pow(s.Loss, fanout+1)) * min(fanout, others-1)
	c := SimCost{
		Nodes:     s.size,
		Questions: SimRate{s.questions / seconds, questions},
		Ticks:     SimRate{s.ticks / seconds, ticks},
		Appends:   SimRate{s.appends / seconds, appends},
		Gossip:    SimRate{s.datagrams / seconds / nodes, s.Revocations * others * (1 + relayed) / nodes},
		Liveness:  4 / s.GossipProbe.Seconds(), // a node probes and is probed: a ping and an answer each
		Answer:    quantiles(s.answer), Reach: quantiles(s.reach), ReachAll: quantiles(s.reachAll),
	}
	if s.denies > 0 {
		c.Missed = 1 - float64(s.reach.TotalCount())/(s.denies*others)
	}
	// A node starts one state exchange per interval and answers another. The interval grows as memberlist's pushPullScale.
	states := 4 / (pushPullInterval.Seconds() * max(1, math.Ceil(math.Log2(nodes/pushPullThreshold))+1))
	denies, denyBytes := 2*c.Gossip.Simulated, float64(datagramBytes+s.DenyFixed+nodeIDBytes+denyPayloadBytes)
	traffic := func(questions, appends, entries float64) (messages, bytes float64) {
		return 2*questions + 2*appends + denies + c.Liveness + states,
			questions*(leaseQuestionBytes+leaseAnswerBytes) + appends*(appendBytes+leaseAnswerBytes) + entries*tickBytes +
				denies*denyBytes + c.Liveness*probeBytes + states*nodes*memberStateBytes
	}
	c.Messages, c.Bytes = traffic(c.Questions.Simulated/nodes, c.Appends.Simulated/others, c.Ticks.Simulated)
	c.Leader, c.LeaderB = traffic(c.Questions.Simulated, c.Appends.Simulated, c.Ticks.Simulated*others)
	return c
}

func quantiles(h *hdrhistogram.Histogram) Quantiles {
	return Quantiles{float64(h.ValueAtPercentile(50)) / 1e6, float64(h.ValueAtPercentile(99)) / 1e6, float64(h.Max()) / 1e6}
}

func (q Quantiles) String() string { return fmt.Sprintf("%.1f / %.1f / %.1f", q.P50, q.P99, q.Max) }
func (r SimRate) String() string   { return report.Count(r.Simulated) + " / " + report.Count(r.Formula) }

// WriteTable writes the report for a terminal.
func (r *SimReport) WriteTable(w io.Writer) error {
	var d report.Document
	d.Line("%.0f virtual seconds; one-way latency %.2f ms, datagram loss %s, commit %.1f ms, revocations %.3g/s",
		r.Seconds, r.LatencyMS, report.Percent(r.Loss), r.CommitMS, r.Revocations)
	rates := d.Table("Per second: simulated / by the formula in docs/bench.md", 0,
		"Nodes", "Lease requests", "Ticks", "Leader appends", "Node denies", "Node messages", "Node KB", "Leader messages", "Leader KB")
	times := d.Table("Milliseconds: p50 / p99 / max", 0, "Nodes", "Lease renewal", "Revocation at a node", "At all nodes", "Missed by gossip")
	for _, c := range r.Clusters {
		rates.Row(c.Nodes, c.Questions, c.Ticks, c.Appends, c.Gossip, c.Messages, c.Bytes/1e3, c.Leader, c.LeaderB/1e3)
		times.Row(c.Nodes, c.Answer, c.Reach, c.ReachAll, report.Percent(c.Missed))
	}
	d.Line("Messages and bytes count both directions. Liveness traffic is calculated from memberlist's parameters.")
	return d.WriteText(w)
}
