package stream

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
)

const (
	// maxStreams bounds the followers of one node. Each holds a connection with its buffers, some 60 kB in all.
	maxStreams = 4096
	// streamHeartbeat is how often something is sent, and how often it is looked whether the stream may go on.
	streamHeartbeat = 3 * time.Second
	// streamStall is how long a client may take in nothing before it is hung up on.
	streamStall = 10 * time.Second
)

// streams are those who follow this node's revocation set.
type streams struct {
	open *api.Quota
	most int64

	commits [2]atomic.Pointer[encodedCommit] // the latest, with names and with hashes

	count prometheus.Gauge
	ended map[string]prometheus.Counter // by reason
}

// encodedCommit is a change as all streams send it. The thousands of them send the same one at about the same time.
type encodedCommit struct {
	index uint64
	of    *revocation.Entry // the first: the rest of a large change is another one
	text  []byte
}

// commit encodes a change that the log has brought. The result is shared.
func (s *streams) commit(c *revocation.Change, hashed bool) []byte {
	if len(c.Entries) == 0 {
		return api.EncodeJSON(&wire.RevocationEvent{Index: c.Index})
	}
	latest := &s.commits[api.Bit(hashed)]
	if known := latest.Load(); known != nil && known.index == c.Index && known.of == &c.Entries[0] {
		return known.text
	}
	text := api.EncodeJSON(&wire.RevocationEvent{Index: c.Index, Entries: showEntries(c.Entries, hashed)})
	latest.Store(&encodedCommit{c.Index, &c.Entries[0], text})
	return text
}

// Why a stream ended, for the metric.
const (
	endedByClient = "client" // it has gone away, or stopped reading
	endedByNode   = string(identity.CodeNotFresh)
	endedByAccess = string(identity.CodeUnauthenticated)
)

func newStreams(registerer prometheus.Registerer, open *api.Quota, most int) (*streams, error) {
	if most <= 0 {
		most = maxStreams
	}
	s := &streams{most: int64(min(most, maxStreams)), open: open, ended: map[string]prometheus.Counter{}}
	s.count = prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: "deputy", Subsystem: "api", Name: "streams", Help: "Validators and others who follow the revocation set here.",
	})
	ended := prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "deputy", Subsystem: "api", Name: "streams_ended_total", Help: "Streams of the revocation set that ended, by the reason.",
	}, []string{"reason"})
	for _, c := range []prometheus.Collector{s.count, ended} {
		if err := registerer.Register(c); err != nil {
			return nil, fmt.Errorf("registering the metrics of streams: %w", err)
		}
	}
	for _, reason := range []string{endedByClient, endedByNode, endedByAccess, wire.EndShutdown, wire.EndBehind} {
		s.ended[reason] = ended.WithLabelValues(reason)
	}
	return s, nil
}

func (s *streams) enter(caller string) error {
	if s.open.Enter(caller, s.most) {
		s.count.Inc()
		return nil
	}
	return identity.Errorf(identity.CodeOverloaded, "too many streams of the revocation set are open here, or too many of them are this caller's").
		WithHint("follow another node")
}

func (s *streams) leave(caller, reason string) {
	s.open.Leave(caller)
	s.count.Dec()
	s.ended[reason].Inc()
}

func (a *handlers) heartbeat() time.Duration {
	return cmp.Or(a.Limits.StreamHeartbeat, streamHeartbeat)
}
