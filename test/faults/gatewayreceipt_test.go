package faults

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
)

// transit is how late the tool may notice bytes or a close that a gateway has sent in time.
const transit = time.Second

// stopCounts show what a run has covered.
type stopCounts map[string]int64

const (
	underFaults    = "stops under faults"
	leaseExpired   = "gateways named as lease-expired"
	callsEnded     = "calls ended by receipts"
	callsCancelled = "calls asked to cancel"
	callsUnknown   = "calls unknown"
)

func (c stopCounts) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprint(c[name], " ", name))
	}
	return strings.Join(parts, ", ")
}

// gatewayPart is a receipt's statement about one gateway, with the agent's calls there.
type gatewayPart struct {
	*stopTrial
	fault   processFault
	fenced  bool // one of its processes has acknowledged
	claimed wire.CallCounts
	calls   []*toolCall // the first was open before the stop
}

// judge compares a receipt with the observations of the agent and the tool.
func (s *site) judge(t *testing.T, r *stopTrial, o *outage, counts stopCounts) {
	require.NoError(t, r.err)
	require.NotNil(t, r.receipt)
	require.True(t, r.receipt.Complete, r.receipt.Summary)
	require.WithinRange(t, r.deadline(), r.began, r.returned.Add(2*time.Millisecond), "the time in the receipt")
	var sum wire.CallCounts
	for _, g := range s.gateways {
		p := r.partOf(t, g, o.faultOf(g))
		awaitEnded(t, requestWait, p.calls...)
		p.requireNoLateCall(t, counts)
		p.requireNoOverclaim(t, counts)
		switch {
		case !p.fenced:
			counts[leaseExpired]++
		case p.fault != faultKill:
			require.Positive(t, p.claimed.Ended, "the receipt misses %s: %+v", p.calls[0], r.receipt)
		case r.began.After(o.began):
			require.Positive(t, p.claimed.Unknown, "the receipt hides %s: %+v", p.calls[0], r.receipt)
		}
		addCounts(&sum, p.claimed)
	}
	require.Equal(t, sum, r.receipt.CallCounts)
	counts[callsEnded] += sum.Ended
	counts[callsCancelled] += sum.AskedToCancel
	counts[callsUnknown] += sum.Unknown
	if r.returned.After(o.began) && r.began.Before(o.ended) {
		counts[underFaults]++
		counts["stops of kind "+string(r.agent.kind)]++
		counts["with a node "+string(o.nodeFault)]++
		counts["with a gateway "+string(o.gatewayFault)]++
		if o.hitsLeader {
			counts["with a faulty leader"]++
		}
	}
}

// deadline is the end of the millisecond in the receipt.
func (r *stopTrial) deadline() time.Time { return time.UnixMilli(int64(r.receipt.NoCallsAfter) + 1) }

func addCounts(sum *wire.CallCounts, more wire.CallCounts) {
	sum.Ended += more.Ended
	sum.AskedToCancel += more.AskedToCancel
	sum.Unknown += more.Unknown
}

func (r *stopTrial) partOf(t *testing.T, g *gateway, fault processFault) *gatewayPart {
	p, named := &gatewayPart{stopTrial: r, fault: fault}, false
	for _, entry := range r.receipt.Gateways {
		if entry.Name == g.id {
			named, p.fenced = true, p.fenced || entry.State == "fenced"
			addCounts(&p.claimed, entry.CallCounts)
		}
	}
	require.True(t, named, "the receipt omits %s: %+v", g.id, r.receipt)
	if !p.fenced {
		require.Contains(t, r.receipt.Summary, g.id)
	}
	p.calls = slices.DeleteFunc(slices.Concat(r.streams, r.probes), func(c *toolCall) bool { return c.gateway != g })
	return p
}

func (p *gatewayPart) requireNoLateCall(t *testing.T, counts stopCounts) {
	deadline := p.deadline()
	for _, c := range p.calls {
		f := c.seen()
		if f.sent.After(deadline) {
			counts["calls attempted after the receipt"]++
			require.Zero(t, f.runs, "accepted after %s: %s", deadline, c)
		}
		if !f.arrived.After(deadline) {
			continue
		}
		require.Zero(t, f.progress, "answered after %s: %s", deadline, c)
		if p.fault == faultPause && !p.fenced {
			counts["calls sent late by a named, paused gateway"]++
		} else {
			counts["calls in transit at the receipt"]++
			require.Less(t, f.arrived.Sub(deadline), transit, "%s", c)
		}
	}
}

func (p *gatewayPart) requireNoOverclaim(t *testing.T, counts stopCounts) {
	var observed wire.CallCounts
	eventually(t, 2*transit, "the tool to observe what the receipt claims", func() error {
		observed = wire.CallCounts{}
		for _, c := range p.calls {
			f := c.seen()
			if !f.closed.IsZero() && f.closed.Before(p.returned.Add(transit)) {
				observed.Ended++
			}
			if f.cancelled {
				observed.AskedToCancel++
			}
			if p.fault == faultKill && f.err != nil { // the process may have died between its record and the request
				observed.Unknown++
			}
		}
		return errorUnless(p.claimed.Ended <= observed.Ended && p.claimed.AskedToCancel <= observed.AskedToCancel && p.claimed.Unknown <= observed.Unknown,
			"claimed %+v, observed %+v in %q", p.claimed, observed, p.calls)
	})
	for _, c := range p.calls {
		if f := c.seen(); f.runs > 0 {
			counts["calls ended inside the tool"]++
			require.Equal(t, 1, f.runs, "%s", c)
			require.True(t, !p.fenced || f.closed.Before(p.returned.Add(transit)), "open after the acknowledgement: %s", c)
			requireVisiblyCut(t, c)
		}
	}
}

// requireVisiblyCut checks that the agent cannot take a truncated response for a complete one.
func requireVisiblyCut(t *testing.T, c *toolCall) {
	t.Helper()
	f := c.seen()
	explained := c.protocol != plainGET && (strings.Contains(f.last, `"error"`) || strings.Contains(f.last, `"isError":true`))
	require.True(t, f.err != nil || f.status >= 400 || explained, "the response looks complete: %s", c)
}
