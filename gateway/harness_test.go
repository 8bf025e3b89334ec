package gateway_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway"
	"github.com/deputy-id/deputy/test/testbinary"
	"github.com/deputy-id/deputy/test/testcluster"
	"github.com/deputy-id/deputy/test/testgateway"
)

const patience = 30 * time.Second

var workshop testbinary.Workshop

func TestMain(m *testing.M) { os.Exit(workshop.Run(m.Run)) }

// site is a cluster with the application crm, and a tool that records what it receives.
type site struct {
	cluster *testcluster.Cluster
	admin   *client.Client
	tool    *httptest.Server
	agents  atomic.Int64

	mu       sync.Mutex
	received []*http.Request
	handler  http.HandlerFunc
}

func newSite(t *testing.T) *site {
	s := &site{cluster: testcluster.New(t, 1)}
	s.admin, s.tool = s.cluster.Client(), httptest.NewServer(s)
	t.Cleanup(s.tool.Close)
	_, err := s.admin.CreateApplication(t.Context(), map[string]any{"name": "crm", "audience": "https://crm.example.com", "scopes": []string{"crm.read", "crm.pay"}}, false)
	require.NoError(t, err)
	return s
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.received = append(s.received, r)
	handler := s.handler
	s.mu.Unlock()
	if handler != nil {
		handler(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s %s %s", r.Method, r.RequestURI, body)
}

// serve replaces the tool's behaviour, and forgets earlier requests. nil: the tool echoes the request.
func (s *site) serve(handler http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handler, s.received = handler, nil
}

func (s *site) requests() []*http.Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.received)
}

func (s *site) config(t *testing.T, settings string) gateway.Config {
	return testgateway.Config(t, s.cluster, settings+fmt.Sprintf(`
name: g1
routes:
  - &crm
    path: /crm
    kind: http
    upstream: %[1]s/v1
    application: crm
    operations:
      GET /contacts/{id}: crm.read
      PUT /contacts/{id}: crm.read
      GET /contacts/export: crm.pay
      GET /files/{path...}: crm.read
      POST /payments: {scope: crm.pay, tool: pay}
  - {<<: *crm, path: /crm/trial, mode: report-only}
  - {path: /mcp, kind: mcp, upstream: "%[1]s/mcp", application: crm, tools: {read: crm.read, pay: crm.pay}}
`, s.tool.URL))
}

// agent is a new agent with one session.
type agent struct {
	name, token string
	http        *http.Client
}

func (s *site) agent(t *testing.T, scopes ...string) *agent {
	name := fmt.Sprintf("agent-%d", s.agents.Add(1))
	_, err := s.admin.CreateAgent(t.Context(), map[string]any{
		"profile": map[string]string{"name": name, "agent_type": "autonomous"}, "default_scopes": scopes, "applications": []string{"crm"},
	}, false)
	require.NoError(t, err)
	session, err := s.admin.CreateSession(t.Context(), wire.SessionRequest{AgentID: name}, nil)
	require.NoError(t, err)
	return &agent{name, session.AccessToken, &http.Client{
		Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (s *site) kill(t *testing.T, a *agent) *wire.Receipt {
	kill, err := s.admin.KillAgent(t.Context(), a.name, wire.KillRequest{}, false, client.Fenced(patience))
	require.NoError(t, err)
	require.True(t, kill.Receipt.Complete)
	return kill.Receipt
}

// records waits for n records of a call, and returns them as "decision outcome reason".
func (s *site) records(t *testing.T, response *http.Response, n int) (lines []string) {
	var page *client.AuditPage
	require.Eventually(t, func() bool {
		var err error
		page, err = s.admin.Audit(t.Context(), client.AuditFilter{RequestID: response.Header.Get(wire.HeaderRequestID), OldestFirst: true}, client.List{})
		return err == nil && len(page.Items) >= n
	}, patience, 50*time.Millisecond)
	for _, r := range page.Items {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(r.Decision, " ", r.Outcome, " ", r.Reason)))
	}
	return lines
}

func (a *agent) send(method, address, body string, headers ...string) (*http.Response, error) {
	request, err := http.NewRequest(method, address, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if a.token != "" {
		request.Header.Set("Authorization", "Bearer "+a.token)
	}
	request.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	return a.http.Do(request)
}

// open returns a response that has begun.
func (a *agent) open(t *testing.T, address string) *http.Response {
	response, err := a.send("GET", address, "")
	require.NoError(t, err)
	t.Cleanup(func() { response.Body.Close() })
	require.Equal(t, 200, response.StatusCode)
	return response
}

// expect sends "METHOD address [body]", and checks the status.
func (a *agent) expect(t *testing.T, status int, line string, headers ...string) (*http.Response, string) {
	t.Helper()
	parts := append(strings.SplitN(line, " ", 3), "")
	response, err := a.send(parts[0], parts[1], parts[2], headers...)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, status, response.StatusCode, "%.200s: %.500s", line, text)
	return response, string(text)
}

// stream sends a first part, and the rest when finish closes.
func stream(contentType, first string, finish <-chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", contentType)
		io.WriteString(w, first)
		http.NewResponseController(w).Flush()
		select {
		case <-finish:
			io.WriteString(w, "rest")
		case <-r.Context().Done():
		}
	}
}

func writeFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
