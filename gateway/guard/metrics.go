package guard

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/metricset"
)

type metrics struct {
	calls, refused, reported *prometheus.CounterVec
	duration                 *prometheus.HistogramVec
}

func newMetrics(r prometheus.Registerer, g *Guard) (*metrics, error) {
	var set metricset.Set
	counters := func(name, help, label string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"route", label})
		set.Add(c)
		return c
	}
	m := &metrics{
		calls:    counters("deputy_gateway_calls_total", "Admitted calls that have ended.", "outcome"),
		refused:  counters("deputy_gateway_refusals_total", "Requests that did not reach a tool.", "reason"),
		reported: counters("deputy_gateway_would_refuse_total", "Calls that a report-only route would refuse in enforce mode.", "reason"),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "deputy_gateway_call_duration_seconds", Help: "Duration of admitted calls, including the tool's time.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 11),
		}, []string{"route"}),
	}
	set.Add(m.duration)
	set.Flag("deputy_gateway_ready", "1 while the gateway admits calls, as /readyz reports.", func() bool { return g.Err() == nil })
	return m, set.Register(r)
}

// Count adds a refusal to the metrics and returns it. Authenticate and Admit count their own.
func (r *Route) Count(refusal *Refusal) *Refusal {
	r.guard.metrics.refused.WithLabelValues(r.label, string(refusal.Code)).Inc()
	return refusal
}

func (r *Route) countCall(outcome identity.Code, took time.Duration) {
	r.duration.Observe(took.Seconds())
	if outcome == "" {
		r.succeeded.Inc()
		return
	}
	r.guard.metrics.calls.WithLabelValues(r.label, string(outcome)).Inc()
}
