package spool

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/internal/metricset"
)

type metrics struct {
	metricset.Set
	uploaded, refused, damaged, failures prometheus.Counter
}

func newMetrics(s *Spool) *metrics {
	m := &metrics{}
	m.uploaded = m.Counter("deputy_gateway_spool_uploaded_records_total", "Call records that a node has confirmed.")
	m.refused = m.Counter("deputy_gateway_spool_refused_records_total", "Call records that a node refused. The gateway's log has them.")
	m.damaged = m.Counter("deputy_gateway_spool_damaged_bytes_total", "Unreadable bytes in the spool.")
	m.failures = m.Counter("deputy_gateway_spool_upload_failures_total", "Failed uploads. The spool repeats them.")
	m.Flag("deputy_gateway_spool_failing", "1 while the spool refuses new calls.", func() bool { return s.Err() != nil })
	m.Gauge("deputy_gateway_spool_pending_bytes", "Bytes of call records that no node has confirmed yet.", func() (pending float64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, g := range s.segments {
			pending += float64(g.written - g.uploaded)
		}
		return pending
	})
	return m
}
