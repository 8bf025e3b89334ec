package faults

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/client"
)

// countedLoad is agents that call the counting tool, and retry each failure at the next gateway.
type countedLoad struct {
	site     *site
	agent    *subject
	executed atomic.Int64

	mu    sync.Mutex
	calls []*toolCall
}

func (l *countedLoad) work(ctx context.Context, p protocol) {
	key, at := rand.Text(), mathrand.IntN(3)
	for ; ctx.Err() == nil; pass(20 * time.Millisecond) {
		at++
		c := &toolCall{agent: l.agent, gateway: l.site.gateways[at%3], protocol: p, key: key, behaviour: toolResponds}
		switch mathrand.IntN(10) {
		case 0:
			c.behaviour = toolLosesResponse
		case 1:
			c.behaviour = toolDropsKeepAlive
		}
		attempt, cancel := context.WithTimeout(ctx, shortLease/2)
		c.perform(attempt, l.site.tool)
		cancel()
		if c.succeeded() {
			key = rand.Text()
		}
		l.executed.Add(int64(c.seen().runs))
		l.mu.Lock()
		l.calls = append(l.calls, c)
		l.mu.Unlock()
	}
}

// succeeded reports whether the agent has received the tool's result.
func (c *toolCall) succeeded() bool {
	f := c.seen()
	return f.err == nil && f.status == http.StatusOK && (f.last == "{}" || strings.Contains(f.last, `"content":[]`))
}

func (s *site) testAtMostOnce(t *testing.T) {
	for _, byNode := range []bool{false, true} {
		s.decideByNode(t, byNode)
		load := &countedLoad{site: s, agent: s.newAgent(t)}
		ctx, cancel := context.WithCancel(t.Context())
		var workers sync.WaitGroup
		for i := range 48 {
			workers.Go(func() { load.work(ctx, []protocol{plainGET, plainPOST, emptyPOST, currentMCP}[i%4]) })
		}
		round := 0
		for ; round < s.size(1, 3) || load.executed.Load() < int64(s.size(200, 5000)); round++ {
			require.Less(t, round, 100, "too few calls reach the tool")
			s.disturb(t, s.planOutage(t, round))
		}
		cancel()
		workers.Wait()
		load.requireOnce(t, round)
	}
}

// disturb causes the outage while the gateways also lose responses of the nodes.
func (s *site) disturb(t *testing.T, o *outage) {
	for _, g := range s.gateways {
		g.link.Lose(3)
		defer g.link.Mend()
	}
	pass(shortLease / 4)
	end := o.begin(t)
	pass(time.Duration(s.size(200, 1200)) * time.Millisecond)
	end()
	s.awaitHealthy(t)
}

func (l *countedLoad) requireOnce(t *testing.T, outages int) {
	ids, behaviours, successes := map[string]*toolCall{}, map[toolBehaviour]int{}, map[protocol]int{}
	for _, c := range l.calls {
		f := c.seen()
		require.LessOrEqual(t, f.runs, 1, "the tool ran again: %s", c)
		if c.succeeded() {
			require.Equal(t, 1, f.runs, "%s", c)
			successes[c.protocol]++
		}
		if f.runs == 1 {
			require.Nil(t, ids[f.id], "two calls share an id: %s", c)
			ids[f.id] = c
			behaviours[c.behaviour]++
		}
	}
	require.Len(t, successes, 4, "each protocol has succeeded")
	require.Len(t, behaviours, 3, "each behaviour has occurred")
	eventually(t, requestWait, "a decision and an outcome for each executed call", func() error {
		pass(shortLease / 4) // each attempt reads the agent's whole trail
		return l.findRecords(t, ids)
	})
	t.Logf("== decided by node: %t; %d outages, %d attempts, %d executed once and recorded, 0 twice; %d responses lost, %d connections dropped",
		l.site.byNode, outages, len(l.calls), len(ids), behaviours[toolLosesResponse], behaviours[toolDropsKeepAlive])
}

func (l *countedLoad) findRecords(t *testing.T, ids map[string]*toolCall) error {
	decided, finished := map[string]bool{}, map[string]bool{}
	for list := (client.List{Limit: 1000}); ; {
		page, err := l.site.admin.Audit(within(t, requestWait), client.AuditFilter{Session: l.agent.session}, list)
		if err != nil {
			return err
		}
		for _, r := range page.Items {
			switch {
			case r.Kind == "proxy" && r.Decision == "allowed":
				decided[r.RequestID] = true
			case r.Kind == "tool" && r.Outcome != "":
				finished[r.RequestID] = true
				require.Equal(t, l.site.byNode, strings.Contains(r.Detail, "; decision "), "only a node's decision has a reference: %s", r.Line)
			}
		}
		if list.After = page.Next; list.After == "" {
			break
		}
	}
	for id, c := range ids {
		if !decided[id] || !finished[id] {
			return fmt.Errorf("decision %t, outcome %t: %s", decided[id], finished[id], c)
		}
	}
	return nil
}
