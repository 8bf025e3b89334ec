package mcp_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway"
	"github.com/deputy-id/deputy/test/testgateway"
)

// scene is a gateway whose agent and server are both played by the test.
type scene struct {
	*testing.T
	files      *testgateway.Files
	agent      *testgateway.Agent
	url, token string
	config     gateway.Config
	arrivals   chan *arrival
}

// arrival is a request at the server. Its response is open until end.
type arrival struct {
	*http.Request
	body string
	w    http.ResponseWriter
	done chan struct{}
}

func newScene(t *testing.T, files *testgateway.Files) *scene {
	s := &scene{T: t, files: files, agent: files.Agent(t), arrivals: make(chan *arrival, 100)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		a := &arrival{r, string(body), w, make(chan struct{})}
		s.arrivals <- a
		select {
		case <-a.done:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	s.token = s.agent.Token(0, "files.read")
	s.config = testgateway.Config(t, files.Cluster, fmt.Sprintf(`
name: %s
limits: {body_kib: 64, buffer_mib: 1}
routes:
  - &files
    path: /mcp
    kind: mcp
    upstream: %s
    application: files
    tools: {"read*": files.read, write: files.write}
    prompts: {draft: files.write}
    resources: {"file:///docs/*": files.read, "file:///docs/hr/*": files.write, "file:///keys": files.admin}
  - {<<: *files, path: /mcp-trial, mode: report-only}`, s.agent.ID, server.URL))
	s.startGateway()
	return s
}

// startGateway moves the agent to a new gateway with the same API token.
func (s *scene) startGateway() {
	s.config.Spool.Dir = s.TempDir()
	g, _ := testgateway.Run(s.T, s.config)
	s.url = g.URL() + "/mcp"
}

func (s *scene) as(token string) *scene {
	other := *s
	other.token = token
	return &other
}

func request(id int, method, params string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":%q,"params":{%s}}`, id, method, params)
}

func result(id int, members string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"result":{%s}}`, id, members)
}

const (
	meta     = `"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28"}`
	progress = `data: {"jsonrpc":"2.0","method":"notifications/progress"}` + "\n\n"
)

func modern(method, name string, more ...string) []string {
	return append([]string{"Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", method, "Mcp-Name", name}, more...)
}

// reply is a response at the agent.
type reply struct {
	*http.Response
	t     *testing.T
	lines *bufio.Reader
}

// send posts a message, or sends GET or DELETE. The returned function waits for the response's header.
func (s *scene) send(message string, headers ...string) func(status int) *reply {
	method := http.MethodPost
	if message == http.MethodGet || message == http.MethodDelete {
		method, message = message, ""
	}
	r, err := http.NewRequestWithContext(s.Context(), method, s.url, strings.NewReader(message))
	require.NoError(s, err)
	r.Close = true
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Add(pair[0], pair[1])
	}
	if r.Header.Set("Authorization", "Bearer "+s.token); r.Header.Get("Content-Type") == "" {
		r.Header.Set("Content-Type", "application/json; charset=UTF-8")
	}
	var response *http.Response
	failure := make(chan error, 1)
	go func() {
		response, err = (&http.Client{Timeout: testgateway.Patience}).Do(r)
		failure <- err
	}()
	return func(status int) *reply {
		s.Helper()
		require.NoError(s, <-failure)
		s.Cleanup(func() { response.Body.Close() })
		require.Equal(s, status, response.StatusCode, "%.200s %v", message, headers)
		return &reply{response, s.T, bufio.NewReader(response.Body)}
	}
}

func (r *reply) rest() string {
	r.t.Helper()
	text, err := io.ReadAll(r.lines)
	require.NoError(r.t, err)
	return string(text)
}

// field returns the value of the next line with that name.
func (r *reply) field(name string) string {
	for {
		line, err := r.lines.ReadString('\n')
		require.NoError(r.t, err)
		if text, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(text)
		}
	}
}

func (s *scene) next() *arrival {
	s.Helper()
	return testgateway.Receive(s, s.arrivals)
}

func (a *arrival) end() { close(a.done) }

func (a *arrival) json(text string) *arrival {
	if a.w.Header().Set("Content-Type", "application/json"); text == "" {
		a.w.WriteHeader(http.StatusAccepted)
	}
	io.WriteString(a.w, text)
	a.end()
	return a
}

func (a *arrival) events(text string) *arrival {
	a.w.Header().Set("Content-Type", "text/event-stream")
	io.WriteString(a.w, text)
	http.NewResponseController(a.w).Flush()
	return a
}

// call returns what the server and the agent receive.
func (s *scene) call(message, response string, headers ...string) (*arrival, string) {
	s.Helper()
	wait, status := s.send(message, headers...), http.StatusOK
	if response == "" {
		status = http.StatusAccepted
	}
	return s.next().json(response), wait(status).rest()
}

// stream starts a response with events.
func (s *scene) stream(message, events string, headers ...string) (*arrival, *reply) {
	s.Helper()
	wait := s.send(message, headers...)
	return s.next().events(events), wait(http.StatusOK)
}

func (s *scene) refused(status int, text, message string, headers ...string) *reply {
	s.Helper()
	r := s.send(message, headers...)(status)
	require.Contains(s, r.rest(), text)
	require.Empty(s, s.arrivals)
	return r
}

// initialize returns the headers of the server's session s1.
func (s *scene) initialize() []string {
	wait := s.send(request(0, "initialize", ""))
	a := s.next()
	a.w.Header().Set("Mcp-Session-Id", "s1")
	a.json(result(0, ""))
	return []string{"Mcp-Session-Id", wait(200).Header.Get("Mcp-Session-Id"), "Mcp-Protocol-Version", "2025-11-25"}
}

// stopAndCancel stops the agent, which has one call that needs a cancellation, and returns that cancellation.
func (s *scene) stopAndCancel(response string, want wire.CallCounts) *arrival {
	s.Helper()
	accepted := make(chan *arrival, 1)
	go func() { accepted <- (<-s.arrivals).json(response) }()
	require.Equal(s, want, s.agent.Stop())
	return <-accepted
}

var taskID = regexp.MustCompile(`t1\.[\w.-]+`)
