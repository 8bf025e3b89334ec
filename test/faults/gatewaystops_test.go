package faults

import (
	"context"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

const (
	openStreams   = 100
	stopsPerRound = 28 // with a stream at each gateway; the other streams belong to a bystander
	probeEvery    = 150 * time.Millisecond
	leaseGrace    = 30 * time.Second
)

// stopTrial is one agent's stop, with all its calls.
type stopTrial struct {
	agent   *subject
	streams []*toolCall // open before the stop, one per gateway
	probes  []*toolCall // attempted around and after the stop

	began, returned time.Time
	receipt         *wire.Receipt
	err             error
}

func (s *site) newTrial(t *testing.T) *stopTrial {
	agent := s.newAgent(t)
	return &stopTrial{agent: agent, streams: s.streams(t, agent, len(s.gateways))}
}

// stop repeats the stop until it has a complete receipt.
func (r *stopTrial) stop(ctx context.Context, c *client.Client) {
	for r.began = time.Now(); ctx.Err() == nil; pass(probeEvery) {
		var result wire.Stop
		result, r.err = r.agent.stopFenced(ctx, c)
		if r.receipt, r.returned = result.Receipt, time.Now(); result.Fenced && r.receipt != nil && r.receipt.Complete {
			return
		}
	}
}

// probe attempts new calls at each gateway until it answers 401, and once more when the stop returns.
func (s *site) probe(t *testing.T, r *stopTrial, returned <-chan struct{}) {
	newest := slices.Clone(r.streams)
	for last := false; ; {
		for i, g := range s.gateways {
			if last || newest[i].seen().status != http.StatusUnauthorized {
				newest[i] = s.stream(t, r.agent, g, r.streams[i].protocol)
				r.probes = append(r.probes, newest[i])
			}
		}
		if last {
			return
		}
		select {
		case <-returned:
			last = true
		case <-time.After(probeEvery):
		}
	}
}

func (s *site) testStopLatency(t *testing.T) {
	others := s.streams(t, s.newAgent(t), openStreams-len(s.gateways))
	s.awaitOpen(t, others)
	var lastByte, receipt sample
	for i := range s.size(3, 200) {
		r := s.newTrial(t)
		s.awaitOpen(t, r.streams)
		r.stop(within(t, requestWait), s.clientFrom(t, i))
		s.judge(t, r, &outage{}, stopCounts{})
		var ended time.Time
		for _, c := range r.streams {
			ended = latest(ended, c.seen().ended)
		}
		lastByte.add(ended.Sub(r.began))
		receipt.add(r.returned.Sub(r.began))
	}
	t.Logf("== %d stops with healthy nodes: last byte p50 %s, p99 %s; receipt p50 %s, p99 %s",
		len(lastByte.all), lastByte.at(0.5), lastByte.at(0.99), receipt.at(0.5), receipt.at(0.99))
	if s.full {
		require.LessOrEqual(t, lastByte.at(0.99), 50*time.Millisecond)
	}
}

func (s *site) testStops(t *testing.T) {
	others, counts := s.streams(t, s.newAgent(t), openStreams-stopsPerRound*len(s.gateways)), stopCounts{}
	for round := 0; round < 3 || s.full && counts[underFaults] < 1000; round++ {
		require.Less(t, round, 100, "too few stops meet a fault")
		s.decideByNode(t, round/2%2 == 0)
		s.awaitOpen(t, others)
		trials := make([]*stopTrial, stopsPerRound)
		for i := range trials {
			trials[i] = s.newTrial(t)
		}
		for _, r := range trials {
			s.awaitOpen(t, r.streams)
		}
		o, limit := s.planOutage(t, round), 5*shortLease/2
		if s.full && o.nodeFault == faultKill {
			limit = 5 * shortLease // an election and a whole lease
		}
		if round%4 == 0 {
			limit = shortLease / 5 // the processes return while the fences still wait
		}
		s.stopDuring(t, trials, o, limit)
		s.awaitHealthy(t)
		for _, r := range trials {
			s.judge(t, r, o, counts)
		}
		for _, c := range others {
			if o.faultOf(c.gateway) != faultKill {
				requireFlowing(t, c, o.ended)
			}
		}
	}
	t.Logf("== no violation: %s", counts)
	if s.full {
		for _, name := range []string{leaseExpired, callsEnded, callsCancelled, callsUnknown} {
			require.Positive(t, counts[name], "the run has no %s", name)
		}
	}
}

// stopDuring starts the stops around the beginning of the outage. The outage lasts until they have returned, or for the limit.
func (s *site) stopDuring(t *testing.T, trials []*stopTrial, o *outage, limit time.Duration) {
	ctx, operator := within(t, readyWait), s.clientFrom(t, o.entry)
	operator.Observe(s.admin.Index())
	var stops sync.WaitGroup
	for _, r := range trials {
		delay, returned := time.Duration(s.random.Int64N(int64(probeEvery))), make(chan struct{})
		stops.Go(func() {
			defer close(returned)
			pass(delay)
			stops.Go(func() { s.probe(t, r, returned) })
			r.stop(ctx, operator)
		})
	}
	done := make(chan struct{})
	go func() {
		stops.Wait()
		close(done)
	}()
	pass(probeEvery / 10)
	end := o.begin(t)
	select {
	case <-done:
		pass(probeEvery) // the last probes must meet the fault
	case <-time.After(limit):
	}
	end()
	<-done
	t.Logf("%s for %s; all receipts after %s", o, o.ended.Sub(o.began).Round(time.Millisecond), time.Since(o.began).Round(time.Millisecond))
}

// beginGrace partitions an extra gateway with open streams. The returned test checks their end, so other tests can run meanwhile.
func (s *site) beginGrace(t *testing.T) func(*testing.T) {
	if !s.full {
		return func(t *testing.T) { t.Skip("it waits for 30 s; `make gateway-faults` runs it") }
	}
	g, agent := s.newGateway(t, len(s.gateways)), s.newAgent(t)
	var calls []*toolCall
	for _, p := range streamProtocols {
		calls = append(calls, s.stream(t, agent, g, p))
	}
	s.awaitOpen(t, calls)
	began := time.Now()
	g.link.Cut()
	return func(t *testing.T) {
		awaitEnded(t, 2*leaseGrace, calls...)
		for _, c := range calls {
			requireVisiblyCut(t, c)
			require.WithinRange(t, c.seen().ended, began.Add(leaseGrace), began.Add(leaseGrace+shortLease+2*transit), "%s", c)
			require.Less(t, c.seen().progress.Sub(began), shortLease+transit, "an event passed without a lease: %s", c)
		}
		t.Logf("== calls at a partitioned gateway ended after %s", calls[0].seen().ended.Sub(began).Round(time.Millisecond))
		g.link.Mend()
		eventually(t, requestWait, "the gateway to serve again", func() error {
			c := &toolCall{agent: agent, gateway: g, protocol: plainGET, behaviour: toolResponds}
			c.perform(within(t, requestWait), s.tool)
			return errorUnless(c.succeeded(), "%s", c)
		})
		require.NoError(t, g.stop(t, os.Interrupt))
	}
}
