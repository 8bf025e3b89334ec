package faults

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const approvalWorkers = 16

func TestEachApprovalAllowsOneCall(t *testing.T) {
	needsFaults(t)
	s := newSite(t)
	s.full = os.Getenv("DEPUTY_APPROVAL_FAULTS") == "full"
	var agents []*subject // before the fence, so that every node knows them
	for i := range approvalWorkers {
		agents = append(agents, newSubject(t, s.admin, s.ledger, stopSession, fmt.Sprint("asker-", i), s.admin))
	}
	_, err := s.admin.CreatePolicy(within(t, requestWait), wire.PolicyRequest{
		ID: "ask", Text: `@approval("required") forbid (principal, action == Action::"CallTool", resource) unless { context.approval };`,
	}, client.Fenced(25*time.Second))
	require.NoError(t, err)

	load := &approvalLoad{site: s, ctx: within(t, 10*time.Minute)}
	failures := make(chan error, approvalWorkers)
	for i, agent := range agents {
		go func() { failures <- load.work(agent, i) }()
	}
	for _, g := range s.gateways {
		g.link.Lose(5)
	}
	kills := s.size(1, 8)
	for round := range kills {
		load.awaitApproved(t, (round+1)*s.size(30, 120), failures)
		victim := s.leader(t)
		if round%2 == 1 {
			victim = s.nodes[(slices.Index(s.nodes, victim)+1)%3]
		}
		victim.kill(t)
		s.leader(t) // the other two must agree on one
		victim.launch(t)
		s.awaitHealthy(t)
	}
	load.awaitApproved(t, s.size(60, 1000), failures)
	load.done.Store(true)
	for range approvalWorkers {
		require.NoError(t, <-failures)
	}
	t.Logf("== %d nodes killed, %d of them leaders; %s", kills, (kills+1)/2, load.verify(t))
}

// approvalLoad is agents that need an approval for each call, and their approver.
type approvalLoad struct {
	site     *site
	ctx      context.Context
	done     atomic.Bool
	approved atomic.Int64

	decided  sync.Map // approval's id → *decidedCall
	named    sync.Map // the id of each approval that a gateway has named
	statuses sync.Map // call's id → the HTTP status at the agent
}

// decidedCall is one content, which an agent sends several times. The tool counts all its runs in toolCall.
type decidedCall struct {
	toolCall
	name string
	want identity.ApprovalStatus
}

func (l *approvalLoad) awaitApproved(t *testing.T, n int, failures <-chan error) {
	eventually(t, 2*time.Minute, "approvals", func() error {
		if len(failures) > 0 {
			return final(<-failures)
		}
		return errorUnless(l.approved.Load() >= int64(n), "%d of %d", l.approved.Load(), n)
	})
}

func (l *approvalLoad) work(agent *subject, turn int) error {
	for ; !l.done.Load(); turn++ {
		c := &decidedCall{name: rand.Text(), want: identity.ApprovalConsumed}
		c.agent, c.protocol, c.behaviour = agent, []protocol{plainPOST, currentMCP, earlierMCP}[turn%3], toolResponds
		switch turn % 10 {
		case 0:
			c.want = identity.ApprovalDenied
		case 1:
			c.want = wire.ApprovalExpired // stopped after the approval
		case 2:
			c.behaviour = toolLosesResponse
		}
		if err := l.decideAndRace(c); err != nil {
			return err
		}
	}
	return l.endSession(agent)
}

// decideAndRace requests an approval and decides it. The agent then sends the call to two gateways at once.
func (l *approvalLoad) decideAndRace(c *decidedCall) error {
	l.site.tool.calls.Store(c.name, &c.toolCall)
	at := mathrand.IntN(3)
	id, err := l.send(c, at)
	if err != nil || id == "" {
		return cmp.Or(err, errors.New("a new call got no approval: "+c.seen().last))
	}
	l.decided.Store(id, c)
	decide := l.site.admin.Approve
	if c.want == identity.ApprovalDenied {
		decide = l.site.admin.Deny
	}
	err = l.retry(func() error {
		if _, err := decide(l.ctx, id, ""); identity.CodeOf(err) != identity.CodeConflict { // an earlier attempt has decided
			return err
		}
		return nil
	})
	if c.want == wire.ApprovalExpired {
		err = errors.Join(err, l.endSession(c.agent))
	}
	var rival sync.WaitGroup
	var rivalErr error
	rival.Go(func() { _, rivalErr = l.send(c, at+1) })
	_, ownErr := l.send(c, at)
	rival.Wait()
	switch c.want {
	case identity.ApprovalConsumed:
		l.approved.Add(1)
	case wire.ApprovalExpired:
		err = errors.Join(err, l.startSession(c.agent))
	}
	return errors.Join(err, ownErr, rivalErr)
}

var approvalInRefusal = regexp.MustCompile(`"approval_id":"(\w+)"`)

// send repeats a call after each 503, and returns the approval that the response names.
func (l *approvalLoad) send(c *decidedCall, at int) (approval string, err error) {
	err = l.retry(func() error {
		attempt := &toolCall{agent: c.agent, gateway: l.site.gateways[at%3], protocol: c.protocol, key: rand.Text()}
		response, err := attempt.request(l.ctx, c.name)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		c.note(func(f *callFacts) { f.last = string(body) })
		l.statuses.Store(response.Header.Get(wire.HeaderRequestID), response.StatusCode)
		if found := approvalInRefusal.FindSubmatch(body); found != nil {
			approval = string(found[1])
			l.named.Store(approval, true)
		}
		return errorUnless(response.StatusCode != http.StatusServiceUnavailable, "%s", body)
	})
	return approval, err
}

// endSession also stops the approvals that the losers of the races have requested.
func (l *approvalLoad) endSession(agent *subject) error {
	return l.retry(func() error {
		_, err := l.site.admin.Do(l.ctx, &client.Request{Method: http.MethodDelete, Path: "/api/v1/sessions/" + agent.session}, nil)
		return err
	})
}

func (l *approvalLoad) startSession(agent *subject) error {
	return l.retry(func() error {
		token, err := l.site.admin.MintToken(l.ctx, agent.agent, client.TokenOptions{})
		if err == nil {
			agent.token, agent.session = token.AccessToken, token.SessionID
		}
		return err
	})
}

func (l *approvalLoad) retry(attempt func() error) error {
	for deadline := time.Now().Add(time.Minute); ; pass(50 * time.Millisecond) {
		if err := attempt(); err == nil || l.ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// verify compares the cluster's approvals with what the agents and the tool have seen.
func (l *approvalLoad) verify(t *testing.T) (summary string) {
	ends, runs := map[identity.ApprovalStatus]int{}, 0
	for list := (client.List{Limit: 200}); ; {
		page, err := l.site.admin.Approvals(within(t, requestWait), client.ApprovalFilter{}, list)
		require.NoError(t, err)
		for _, a := range page.Items {
			ends[a.Status]++
			runs += l.verifyOne(t, &a)
			l.named.Delete(a.ID)
		}
		if list.After = page.Next; list.After == "" {
			break
		}
	}
	for id := range l.named.Range {
		t.Errorf("approval %s has disappeared", id)
	}
	used := ends[identity.ApprovalConsumed]
	require.Positive(t, runs)
	return fmt.Sprintf("%d approvals used: %d ran once, 0 twice, %d got a 503 instead; %d denied, %d stopped, 0 unexplained",
		used, runs, used-runs, ends[identity.ApprovalDenied], ends[wire.ApprovalExpired])
}

func (l *approvalLoad) verifyOne(t *testing.T, a *wire.Approval) (runs int) {
	require.Regexp(t, "used by call_|^Denied by tok_|^Stopped because session", a.Explanation)
	require.Empty(t, a.Arguments)
	found, ok := l.decided.Load(a.ID)
	if !ok {
		require.True(t, a.Stopped, a.Explanation)
		return 0
	}
	c := found.(*decidedCall)
	require.Equal(t, c.want, a.Status, a.Explanation)
	atTool := c.seen()
	switch status, _ := l.statuses.Load(a.UsedFor); {
	case atTool.runs > 0:
		require.Equal(t, 1, atTool.runs, a.Explanation)
		require.Equal(t, atTool.id, a.UsedFor)
	case a.Status == identity.ApprovalConsumed:
		require.Equal(t, http.StatusServiceUnavailable, status, "the agent must learn that the tool was not called: %s", a.Explanation)
	}
	return atTool.runs
}
