package result

import (
	"fmt"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// maxHistogramText bounds an encoded histogram; one of a minute at three digits has some kilobytes.
const maxHistogramText = 1 << 20

// Distribution summarizes latencies, in microseconds. The percentiles are those of Histogram and are exact
// to its three digits.
type Distribution struct {
	Count int64   `json:"count"`
	Min   float64 `json:"min_us"`
	Mean  float64 `json:"mean_us"`
	P50   float64 `json:"p50_us"`
	P90   float64 `json:"p90_us"`
	P99   float64 `json:"p99_us"`
	P999  float64 `json:"p999_us"`
	P9999 float64 `json:"p9999_us"`
	Max   float64 `json:"max_us"`

	// Histogram is the whole distribution in nanoseconds, in HdrHistogram's compressed V2 encoding as base64, which its
	// tools in all languages read.
	Histogram string `json:"histogram,omitempty"`
}

// NewDistribution summarizes a histogram of nanoseconds and keeps it.
func NewDistribution(h *hdrhistogram.Histogram) (*Distribution, error) {
	if h.TotalCount() == 0 {
		return new(Distribution), nil
	}
	text, err := h.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	if err != nil {
		return nil, fmt.Errorf("encoding a histogram: %w", err)
	}
	at := func(percentile float64) float64 { return float64(h.ValueAtPercentile(percentile)) / 1e3 }
	return &Distribution{
		Count: h.TotalCount(), Min: float64(h.Min()) / 1e3, Mean: h.Mean() / 1e3, Max: float64(h.Max()) / 1e3,
		P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), P9999: at(99.99), Histogram: string(text),
	}, nil
}

// Decode returns the histogram of nanoseconds, or nil where none was kept.
func (d *Distribution) Decode() (*hdrhistogram.Histogram, error) {
	if d == nil || d.Histogram == "" {
		return nil, nil
	}
	if len(d.Histogram) > maxHistogramText {
		return nil, fmt.Errorf("a histogram has %d bytes; at most %d are read", len(d.Histogram), maxHistogramText)
	}
	h, err := hdrhistogram.Decode([]byte(d.Histogram))
	if err != nil {
		return nil, fmt.Errorf("decoding a histogram: %w", err)
	}
	if h.TotalCount() != d.Count {
		return nil, fmt.Errorf("a histogram holds %d latencies, and its summary counts %d", h.TotalCount(), d.Count)
	}
	return h, nil
}

// merge merges distributions exactly. It returns nil if one of them has no histogram.
func merge(parts []*Distribution) (*Distribution, error) {
	var sum *hdrhistogram.Histogram
	for _, part := range parts {
		h, err := part.Decode()
		if err != nil {
			return nil, err
		}
		switch {
		case h == nil && part != nil && part.Count == 0:
		case h == nil:
			return nil, nil
		case sum == nil:
			sum = h
		default:
			if dropped := sum.Merge(h); dropped > 0 {
				return nil, fmt.Errorf("%d latencies of one run are beyond the histogram of another", dropped)
			}
		}
	}
	if sum == nil {
		return nil, nil
	}
	return NewDistribution(sum)
}
