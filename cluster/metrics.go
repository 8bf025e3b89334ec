package cluster

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/internal/metricset"
)

// Values of the label "reason" of refused connections.
const (
	rejectedBusy      = "busy"
	rejectedHandshake = "handshake"
	rejectedNonMember = "stranger"
)

// Values of the label "outcome" of proposals.
const (
	proposalApplied = "applied"
	proposalRefused = "refused" // nothing happened
	proposalUnknown = "unknown"
)

// Values of the label "queue" of deny messages that were dropped. Values of "event" are in deny.go.
const (
	denyQueueIn    = "in"
	denyQueueOut   = "out"
	denyQueueRelay = "relay"
)

// metrics of one node. Every series is there from boot, so that an alert on a rate sees the first event.
type metrics struct {
	metricset.Set
	rejected  *prometheus.CounterVec
	proposals *prometheus.CounterVec
	entries   prometheus.Counter
	latency   prometheus.Histogram
	stalls    prometheus.Counter

	denies       *prometheus.CounterVec
	denyOverflow *prometheus.CounterVec
}

func newMetrics(n *Node) *metrics {
	m := new(metrics)
	m.rejected = m.Counters("deputy_cluster_rejected_connections_total", "Connections to the cluster port that were refused, by reason.",
		"reason", rejectedBusy, rejectedHandshake, rejectedNonMember)
	m.proposals = m.Counters("deputy_cluster_proposals_total", "Commands proposed at this node, by outcome.",
		"outcome", proposalApplied, proposalRefused, proposalUnknown)
	m.entries = m.Counter("deputy_cluster_entries_total", "Log entries that this node proposed; commands that wait at the same time share one.")
	m.latency = m.Histogram("deputy_cluster_propose_seconds", "Time from proposing a command to its having been applied at this node, the leader.",
		prometheus.ExponentialBuckets(0.0005, 2, 15)) // 0.5 ms to 8 s
	m.stalls = m.Counter("deputy_cluster_disk_stalls_total", "Writes to the log that failed or took too long.")
	m.denies = m.Counters("deputy_cluster_deny_messages_total", "Deny messages of gossip, by what became of them; sent, relayed and unsent count datagrams.",
		"event", denySent, denyRelayed, denyUnsent, denyReceived, denyAccepted, denyDuplicate, denyMalformed, denyStale, denyNonMember, denyForged)
	m.denyOverflow = m.Counters("deputy_cluster_deny_overflow_total", "Deny messages that were dropped because a queue was full.",
		"queue", denyQueueIn, denyQueueOut, denyQueueRelay)
	m.addState(n)
	return m
}

func (m *metrics) proposed(err error, seconds float64) {
	switch {
	case err == nil:
		m.proposals.WithLabelValues(proposalApplied).Inc()
		m.latency.Observe(seconds)
	case errors.Is(err, ErrOutcomeUnknown):
		m.proposals.WithLabelValues(proposalUnknown).Inc()
	default:
		m.proposals.WithLabelValues(proposalRefused).Inc()
	}
}

// addState adds gauges that read the whole node at each scrape, so New registers the metrics last.
func (m *metrics) addState(n *Node) {
	gauge := func(name, help string, value func() uint64) {
		m.Gauge("deputy_cluster_"+name, help, func() float64 { return float64(value()) })
	}
	gauge("term", "Raft term.", func() uint64 { return n.Stats().Term })
	gauge("last_index", "Index of the last entry in this node's log.", func() uint64 { return n.Stats().LastIndex })
	gauge("commit_index", "Index up to which this node knows entries to be committed.", func() uint64 { return n.Stats().CommitIndex })
	gauge("applied_index", "Index up to which this node's state machine has applied entries.", func() uint64 { return n.o.Applied.Applied() })
	gauge("members", "Members in the replicated table.", func() uint64 { return uint64(len(n.roster.members())) })
	gauge("members_alive", "Members that gossip reports as alive, this node included.", func() uint64 { return uint64(len(n.gossip.alive())) })
	gauge("proposals_in_flight", "Commands that wait to be applied.", func() uint64 { return uint64(len(n.proposals)) })
	gauge("connections", "Open connections to and from other nodes.", func() uint64 { return uint64(n.port.conns.len()) })
	m.Flag("deputy_cluster_is_leader", "1 on the leader.", n.IsLeader)
	m.Flag("deputy_cluster_has_leader", "1 while this node knows a leader.", func() bool { return n.Stats().Leader != "" })
	for label, count := range map[string]func() float64{
		SuffrageVoter:    func() float64 { return float64(n.Stats().Voters) },
		SuffrageNonvoter: func() float64 { return float64(n.Stats().Nonvoters) },
	} {
		m.Add(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "deputy_cluster_servers", Help: "Servers in the Raft configuration, by suffrage.", ConstLabels: prometheus.Labels{"suffrage": label},
		}, count))
	}
}
