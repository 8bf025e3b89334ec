// Package metricset groups the metrics of one component, so that a registry takes and releases all of them or none.
package metricset

import (
	"fmt"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Set is a prometheus.Collector. The zero value is empty. Add all metrics before Register.
type Set struct {
	collectors []prometheus.Collector
	unregister func() // nil before Register
}

// Add adds a collector.
func (s *Set) Add(c prometheus.Collector) { s.collectors = append(s.collectors, c) }

// Counter adds a counter without labels.
func (s *Set) Counter(name, help string) prometheus.Counter {
	c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	s.Add(c)
	return c
}

// Counters adds a counter with one label. A series for each value exists at once, so an alert on a rate sees the first event.
func (s *Set) Counters(name, help, label string, values ...string) *prometheus.CounterVec {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	for _, value := range values {
		c.WithLabelValues(value)
	}
	s.Add(c)
	return c
}

// Histogram adds a histogram without labels.
func (s *Set) Histogram(name, help string, buckets []float64) prometheus.Histogram {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	s.Add(h)
	return h
}

// Gauge adds a gauge that calls value at each scrape.
func (s *Set) Gauge(name, help string, value func() float64) {
	s.Add(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

// Flag adds a gauge that is 1 while holds returns true.
func (s *Set) Flag(name, help string, holds func() bool) {
	s.Gauge(name, help, func() float64 {
		if holds() {
			return 1
		}
		return 0
	})
}

// Register publishes the set. A nil registerer publishes nothing.
func (s *Set) Register(r prometheus.Registerer) error {
	if r == nil {
		return nil
	}
	if err := r.Register(s); err != nil {
		return fmt.Errorf("registering metrics: %w", err)
	}
	s.unregister = sync.OnceFunc(func() { r.Unregister(s) }) // a second call would remove a successor's set
	return nil
}

// Unregister frees the names for another node of the same process.
func (s *Set) Unregister() {
	if s.unregister != nil {
		s.unregister()
	}
}

// Describe implements prometheus.Collector.
func (s *Set) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range s.collectors {
		c.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (s *Set) Collect(ch chan<- prometheus.Metric) {
	for _, c := range s.collectors {
		c.Collect(ch)
	}
}
