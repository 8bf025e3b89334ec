package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/internal/metricset"
)

// Values of the label "outcome" of fences.
const (
	fenceDone    = "done"
	fenceOpen    = "open"    // the caller went before every member was settled
	fenceRefused = "refused" // by a node that doesn't lead
)

type fenceMetrics struct {
	metricset.Set
	fences  *prometheus.CounterVec
	members *prometheus.CounterVec
	took    prometheus.Histogram
}

func newFenceMetrics() *fenceMetrics {
	m := new(fenceMetrics)
	m.fences = m.Counters("deputy_cluster_fences_total", "Fences that were raised at this node, by outcome.",
		"outcome", fenceDone, fenceOpen, fenceRefused)
	m.members = m.Counters("deputy_cluster_fence_members_total", "Members in the reports of fences raised at this node, by state.",
		"state", string(FenceAcknowledged), string(FenceExpired), string(FenceWaiting))
	m.took = m.Histogram("deputy_cluster_fence_seconds", "Time from raising a fence until every member had acknowledged it or could hold no older lease.",
		prometheus.ExponentialBuckets(0.001, 2, 17)) // 1 ms to 66 s: a minute is the longest lease
	return m
}

func (m *fenceMetrics) raised(r FenceReport, err error) {
	switch {
	case err != nil:
		m.fences.WithLabelValues(fenceRefused).Inc()
	case r.Done:
		m.fences.WithLabelValues(fenceDone).Inc()
		m.took.Observe(r.Took.Seconds())
	default:
		m.fences.WithLabelValues(fenceOpen).Inc()
	}
	for _, n := range r.Nodes {
		m.members.WithLabelValues(string(n.State)).Inc()
	}
}

// Describe and Collect let the owner register the fences with its other metrics.
func (f *Fences) Describe(ch chan<- *prometheus.Desc) { f.metrics.Describe(ch) }

// Collect is part of prometheus.Collector.
func (f *Fences) Collect(ch chan<- prometheus.Metric) { f.metrics.Collect(ch) }
