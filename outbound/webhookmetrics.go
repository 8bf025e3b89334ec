package outbound

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/internal/metricset"
)

// Values of the label "result" of deliveries.
const (
	resultDelivered = "delivered"
	resultExpired   = "expired" // its time was over
	resultGone      = "gone"    // the target answered 410
	resultDropped   = "dropped" // the target was taken out of the configuration
	resultRefused   = "refused" // the queue was full
)

// webhookMetrics are those of Webhooks.
type webhookMetrics struct {
	metricset.Set
	attempts, deliveries *prometheus.CounterVec
}

func newWebhookMetrics(queued func() float64) *webhookMetrics {
	m := new(webhookMetrics)
	m.attempts = m.Counters("deputy_webhook_attempts_total", "Attempts to deliver to webhooks, by what came of them.",
		"outcome", outcomeOK)
	m.deliveries = m.Counters("deputy_webhook_deliveries_total", "Deliveries to webhooks that are done with, by how they ended.",
		"result", resultDelivered, resultExpired, resultGone, resultDropped, resultRefused)
	for _, kind := range kinds() {
		m.attempts.WithLabelValues(string(kind))
	}
	m.Gauge("deputy_webhook_queued", "Deliveries to webhooks that wait or are under way.", queued)
	return m
}

func (m *webhookMetrics) attempt(err error) {
	outcome := outcomeOK
	if err != nil {
		outcome = string(kindOf(err))
	}
	m.attempts.WithLabelValues(outcome).Inc()
}

func (m *webhookMetrics) results(result string, n int) {
	m.deliveries.WithLabelValues(result).Add(float64(n))
}
