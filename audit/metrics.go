package audit

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/internal/metricset"
)

// metrics of one log. Every series is there from the start, so that an alert on a rate sees the first event.
type metrics struct {
	metricset.Set
	records      []prometheus.Counter // by class
	own          prometheus.Counter
	refused      prometheus.Counter
	dropped      prometheus.Counter
	writeSeconds prometheus.Histogram
	batch        prometheus.Histogram
	syncSeconds  prometheus.Histogram
	unsealed     prometheus.Counter
}

func newMetrics() *metrics {
	m := new(metrics)
	m.own = m.Counter("deputy_audit_own_records_total", "Records that the audit log wrote about itself, except for headers and checkpoints.")
	m.refused = m.Counter("deputy_audit_refused_total", "Audit records that could not be written; their requests were refused.")
	m.dropped = m.Counter("deputy_audit_dropped_total", "Audit records that were dropped because the queue was full.")
	m.writeSeconds = m.Histogram("deputy_audit_write_seconds", "Time of one write to the audit log.",
		prometheus.ExponentialBuckets(0.00001, 4, 10)) // 10 µs to 2.6 s
	m.batch = m.Histogram("deputy_audit_batch_records", "Audit records that were written in one batch.",
		prometheus.ExponentialBuckets(1, 4, 8)) // 1 to 16,384
	m.syncSeconds = m.Histogram("deputy_audit_sync_seconds", "Time of one sync of the audit log.",
		prometheus.ExponentialBuckets(0.0001, 4, 9)) // 0.1 ms to 6.5 s
	m.unsealed = m.Counter("deputy_audit_seal_failures_total", "Times that the head of the audit log could not be sealed; it is tried again each second.")
	byKind := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "deputy_audit_records_total", Help: "Audit records that were written, by kind and decision.",
	}, []string{"kind", "decision"})
	m.Add(byKind)
	for _, k := range Kinds() {
		for _, d := range []Decision{Allowed, Denied} {
			m.records = append(m.records, byKind.WithLabelValues(string(k), string(d)))
		}
	}
	return m
}

// committed counts the first n records of an arena.
func (m *metrics) committed(a *arena, n int) {
	if n == 0 {
		return
	}
	m.batch.Observe(float64(n))
	for _, c := range a.classes[:n] {
		if c == ownClass {
			m.own.Inc()
		} else {
			m.records[c].Inc()
		}
	}
}

// register adds what is read from the log when it is asked for.
func (m *metrics) register(l *Log, r prometheus.Registerer) error {
	m.Flag("deputy_audit_failing", "1 while the audit log can't be written.", func() bool { return l.Failing() != nil })
	m.Gauge("deputy_audit_queue_records", "Audit records that wait to be written.", func() float64 { return float64(l.queue.len()) })
	m.Gauge("deputy_audit_unsynced_seconds", "Age of the oldest audit record that a power cut could lose.", func() float64 {
		return l.syncer.unsynced(time.Now()).Seconds()
	})
	m.Gauge("deputy_audit_sequence", "Number of the newest audit record.", func() float64 {
		last, _ := l.catalog.last()
		return float64(last)
	})
	m.Gauge("deputy_audit_checkpoint_sequence", "Number of the newest audit record with a signature over it.", func() float64 {
		c, _ := l.checkpoints.latest()
		return float64(c.Through)
	})
	m.Gauge("deputy_audit_sealed_sequence", "Number of the record to which the head of the audit log is sealed.", func() float64 {
		return float64(l.sealer.through())
	})
	m.Gauge("deputy_audit_segments", "Files of the audit log.", func() float64 { return float64(len(l.catalog.all())) })
	m.Gauge("deputy_audit_bytes", "Size of the audit log.", func() float64 { return float64(bytesOf(l.catalog.all())) })
	m.Add(newSinkCollector(l))
	return m.Register(r)
}

// sinkCollector reads where the sinks stand.
type sinkCollector struct {
	log                                   *Log
	lagRecords, lagSeconds, lost, failing *prometheus.Desc
	failures                              *prometheus.Desc
}

func newSinkCollector(l *Log) *sinkCollector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"sink"}, nil)
	}
	return &sinkCollector{
		log:        l,
		lagRecords: desc("deputy_audit_sink_lag_records", "Audit records that a sink has not got yet."),
		lagSeconds: desc("deputy_audit_sink_lag_seconds", "Age of the oldest of them."),
		lost:       desc("deputy_audit_sink_lost_total", "Audit records that were removed before a sink got them."),
		failures:   desc("deputy_audit_sink_failures_total", "Deliveries that a sink didn't take; they are repeated."),
		failing:    desc("deputy_audit_sink_failing", "1 while a sink takes nothing."),
	}
}

// Describe implements prometheus.Collector.
func (c *sinkCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.lagRecords, c.lagSeconds, c.lost, c.failures, c.failing} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *sinkCollector) Collect(ch chan<- prometheus.Metric) {
	for _, s := range c.log.Sinks() {
		failing := 0.0
		if s.Err != nil {
			failing = 1
		}
		ch <- prometheus.MustNewConstMetric(c.lagRecords, prometheus.GaugeValue, float64(s.Behind), s.Name)
		ch <- prometheus.MustNewConstMetric(c.lagSeconds, prometheus.GaugeValue, s.Lag.Seconds(), s.Name)
		ch <- prometheus.MustNewConstMetric(c.lost, prometheus.CounterValue, float64(s.Lost), s.Name)
		ch <- prometheus.MustNewConstMetric(c.failures, prometheus.CounterValue, float64(s.Failures), s.Name)
		ch <- prometheus.MustNewConstMetric(c.failing, prometheus.GaugeValue, failing, s.Name)
	}
}
