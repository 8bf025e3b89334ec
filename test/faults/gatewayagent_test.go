package faults

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

type protocol string

const (
	plainGET   protocol = "GET"
	plainPOST  protocol = "POST" // with an Idempotency-Key, which lets Go's transport repeat it
	emptyPOST  protocol = "POST without a body"
	currentMCP protocol = "2026-07-28"
	earlierMCP protocol = "2025-11-25"
)

var streamProtocols = []protocol{plainGET, currentMCP, earlierMCP}

// toolCall is one request of an agent to a gateway. A retry is another toolCall with the same key.
type toolCall struct {
	agent     *subject
	gateway   *gateway
	protocol  protocol
	behaviour toolBehaviour
	key       string

	mu    sync.Mutex
	facts callFacts
}

// callFacts are the observations at both ends of a call, by one clock.
type callFacts struct {
	// At the agent.
	sent, progress, ended time.Time // progress: the tool's latest event
	status                int
	last                  string // the last line that was not empty
	err                   error

	// Inside the tool.
	runs            int
	id              string // from the gateway
	arrived, closed time.Time
	cancelled       bool
}

func (c *toolCall) note(change func(*callFacts)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.facts)
}

func (c *toolCall) seen() (facts callFacts) {
	c.note(func(f *callFacts) { facts = *f })
	return facts
}

func (c *toolCall) String() string {
	const clock = "15:04:05.000"
	f := c.seen()
	return fmt.Sprintf("%s call %s of %s at %s: sent %s, arrived %s, closed %s, ended %s with %d %q, error %v", c.protocol, f.id, c.agent.agent.ID,
		c.gateway.id, f.sent.Format(clock), f.arrived.Format(clock), f.closed.Format(clock), f.ended.Format(clock), f.status, f.last, f.err)
}

// perform makes the call and reads the response to its end.
func (c *toolCall) perform(ctx context.Context, tool *recorder) {
	name := rand.Text()
	tool.calls.Store(name, c)
	response, err := c.request(ctx, name)
	defer c.note(func(f *callFacts) { f.ended, f.err = time.Now(), err })
	if err != nil {
		return
	}
	defer response.Body.Close()
	c.note(func(f *callFacts) { f.status = response.StatusCode })
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if line := lines.Text(); line != "" {
			c.note(func(f *callFacts) {
				if f.last = line; strings.Contains(line, "notifications/progress") {
					f.progress = time.Now()
				}
			})
		}
	}
	err = lines.Err()
}

func (c *toolCall) request(ctx context.Context, name string) (*http.Response, error) {
	const (
		call       = `{"jsonrpc":"2.0","id":%[1]q,"method":"tools/call","params":{"name":"work","arguments":{"call":%[1]q},"_meta":{"progressToken":1%s}}}`
		meta       = `,"io.modelcontextprotocol/protocolVersion":"` + currentMCP + `","io.modelcontextprotocol/clientCapabilities":{}`
		initialize = `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"` + string(earlierMCP) + `","capabilities":{}}}`
	)
	version := []string{string(c.protocol)}
	switch c.protocol {
	case plainGET:
		return c.send(ctx, "GET /http/"+name, "", http.Header{})
	case plainPOST:
		return c.send(ctx, "POST /http/"+name, `{"amount":1}`, http.Header{"Idempotency-Key": {c.key}})
	case emptyPOST:
		return c.send(ctx, "POST /http/"+name, "", http.Header{"Idempotency-Key": {c.key}})
	case currentMCP:
		return c.send(ctx, "POST /mcp", fmt.Sprintf(call, name, meta),
			http.Header{"Mcp-Protocol-Version": version, "Mcp-Method": {"tools/call"}, "Mcp-Name": {"work"}})
	}
	response, err := c.send(ctx, "POST /mcp", initialize, http.Header{})
	if err != nil || response.StatusCode != http.StatusOK {
		return response, err
	}
	response.Body.Close()
	return c.send(ctx, "POST /mcp", fmt.Sprintf(call, name, ""),
		http.Header{"Mcp-Protocol-Version": version, "Mcp-Session-Id": response.Header["Mcp-Session-Id"]})
}

// send uses a new connection, because Go repeats a request only on a reused one.
func (c *toolCall) send(ctx context.Context, operation, body string, header http.Header) (*http.Response, error) {
	method, path, _ := strings.Cut(operation, " ")
	request, err := http.NewRequestWithContext(ctx, method, c.gateway.url()+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header = header
	header.Set("Authorization", "Bearer "+c.agent.token)
	header.Set("Accept", "application/json, text/event-stream")
	header.Set("Content-Type", "application/json")
	c.note(func(f *callFacts) { f.sent = time.Now() })
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
}

// stream starts a call that the tool never finishes.
func (s *site) stream(t *testing.T, agent *subject, g *gateway, p protocol) *toolCall {
	c := &toolCall{agent: agent, gateway: g, protocol: p}
	go c.perform(t.Context(), s.tool)
	return c
}

// streams starts n streams, spread over the gateways and protocols.
func (s *site) streams(t *testing.T, agent *subject, n int) (calls []*toolCall) {
	first := s.random.IntN(3)
	for i := range n {
		calls = append(calls, s.stream(t, agent, s.gateways[i%3], streamProtocols[(first+i+i/3)%3]))
	}
	return calls
}

// awaitOpen waits for each stream's first event, and replaces those that have ended. A short lease can lapse on a busy machine.
func (s *site) awaitOpen(t *testing.T, calls []*toolCall) {
	t.Helper()
	eventually(t, requestWait, "the streams to open", func() (err error) {
		for i, c := range calls {
			f := c.seen()
			if !f.ended.IsZero() {
				calls[i] = s.stream(t, c.agent, c.gateway, c.protocol)
			}
			if !f.ended.IsZero() || f.progress.IsZero() {
				err = fmt.Errorf("%s", c)
			}
		}
		return err
	})
}

// awaitEnded waits until the calls have ended at the agent and inside the tool.
func awaitEnded(t *testing.T, limit time.Duration, calls ...*toolCall) {
	t.Helper()
	for _, c := range calls {
		eventually(t, limit, "a call to end", func() error {
			f := c.seen()
			return errorUnless(!f.ended.IsZero() && (f.runs == 0 || !f.closed.IsZero()), "%s", c)
		})
	}
}

// requireFlowing checks that a stream is open and has delivered an event since the given time.
func requireFlowing(t *testing.T, c *toolCall, since time.Time) {
	t.Helper()
	eventually(t, requestWait, "another agent's stream to continue", func() error {
		if !c.seen().ended.IsZero() {
			return final(fmt.Errorf("it was lost: %s", c))
		}
		return errorUnless(c.seen().progress.After(since), "%s", c)
	})
}
