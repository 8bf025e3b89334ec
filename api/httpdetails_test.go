package api

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// dial connects to a server of the node's own on loopback and sends a text.
func (n *node) dial(text string) net.Conn {
	n.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(n.t, err)
	server := n.api.Server()
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	conn, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(n.t, err)
	n.t.Cleanup(func() {
		_ = conn.Close()
		require.NoError(n.t, server.ShutdownWithContext(context.Background()))
		require.NoError(n.t, <-served)
	})
	require.NoError(n.t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	_, err = io.WriteString(conn, text)
	require.NoError(n.t, err)
	return conn
}

// A client takes whatever comes for the answer to its next request.
func TestConnectionWithoutARequestIsClosedWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1, func(o *Options) { o.Limits.ReadTimeout = 100 * time.Millisecond }).nodes[0]
	got, err := io.ReadAll(n.dial(""))
	require.NoError(t, err)
	require.Empty(t, string(got))
	for _, half := range []string{"POST /oauth2/tok", "POST /oauth2/token HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nhalf"} {
		response, err := http.ReadResponse(bufio.NewReader(n.dial(half)), nil)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, http.StatusRequestTimeout, response.StatusCode)
		require.True(t, response.Close)
	}
}

func TestBodyThatCouldHelpNothingIsNotAskedFor(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, func(o *Options) { o.Limits = Limits{RequestsPerSecond: 1, Burst: 2} })
	n := g.nodes[0]
	g.addToken(t, "dpt_auditor", identity.APIToken{Name: "a", Roles: []identity.Role{identity.RoleAuditor}})
	const json, form = "Content-Type: application/json", "Content-Type: application/x-www-form-urlencoded"
	for name, c := range map[string]struct {
		line, headers string
		length        int
		status        int
	}{
		"too large":          {"POST /oauth2/token", form, wire.MaxBodyBytes + 1, 413},
		"another media type": {"POST /oauth2/token", json, 5, 415},
		"compressed":         {"POST /oauth2/token", form + "\r\nContent-Encoding: gzip", 5, 415},
		"no such path":       {"POST /oauth2/tokens", form, 5, 404},
		"no such method":     {"PUT /oauth2/token", form, 5, 405},
		"no API token":       {"POST /api/v1/agents", json, 5, 401},
		"a wrong API token":  {"POST /api/v1/agents", json + "\r\nAuthorization: SSWS dpt_wrong", 5, 401},
		"another role":       {"POST /api/v1/agents", json + "\r\nAuthorization: SSWS dpt_auditor", 5, 403},
		"a backup by nobody": {"POST " + SnapshotPath, "Content-Type: application/octet-stream", 1 << 30, 401},
		"good so far":        {"POST /api/v1/agents", json + "\r\nAuthorization: SSWS " + n.root, 2, 100},
	} {
		g.advance(10 * time.Second)
		conn := n.dial(fmt.Sprintf("%s HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n%s\r\nContent-Length: %d\r\n\r\n", c.line, c.headers, c.length))
		reader := bufio.NewReader(conn)
		response, err := http.ReadResponse(reader, nil)
		require.NoError(t, err, name)
		_, err = io.ReadAll(response.Body)
		require.NoError(t, err, name)
		require.NoError(t, response.Body.Close())
		require.Equal(t, c.status, response.StatusCode, name)
		if c.status != http.StatusContinue {
			require.NotEmpty(t, response.Header.Get(wire.HeaderRequestID), name)
			continue
		}
		_, err = io.WriteString(conn, "{}")
		require.NoError(t, err)
		response, err = http.ReadResponse(reader, nil)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, 400, response.StatusCode, "the agent has no name")
		require.Equal(t, "1", response.Header.Get(wire.HeaderRateRemaining), "it is charged once")
	}
}

// Proxies may speak HTTP/1.0 to what stands behind them, and pass chunks on as if they were the body.
func TestClientOfHTTP10GetsNoChunks(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	ask := func(method, path string) (*http.Response, *bufio.Reader) {
		reader := bufio.NewReader(n.dial(method + " " + path + " HTTP/1.0\r\nAuthorization: SSWS " + n.root + "\r\n\r\n"))
		response, err := http.ReadResponse(reader, &http.Request{Method: http.MethodHead}) // which leaves the body to the reader
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, 200, response.StatusCode)
		require.Empty(t, response.TransferEncoding)
		return response, reader
	}
	response, body := ask("GET", SnapshotPath)
	require.True(t, response.Close)
	backup, err := io.ReadAll(body)
	require.NoError(t, err)
	info, err := fsm.InspectBackup(bytes.NewReader(backup))
	require.NoError(t, err)
	require.Equal(t, 1, info.APITokens)
	_, body = ask("HEAD", SnapshotPath)
	rest, err := io.ReadAll(body)
	require.NoError(t, err)
	require.Empty(t, rest)

	_, body = ask("GET", "/api/v1/revocations/stream")
	line, err := body.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "event: open\n", line)

	for i := range 40 {
		agent := strings.Replace(articleAgent, "support-triage-agent", fmt.Sprint("large-", i), 1)
		n.agentWithSecret(strings.Replace(agent, "Classifies", strings.Repeat("x", 800)+" Classifies", 1))
	}
	response, body = ask("GET", "/api/v1/agents")
	large, err := io.ReadAll(body)
	require.NoError(t, err)
	require.Equal(t, response.Header.Get("Content-Length"), fmt.Sprint(len(large)))
	require.Greater(t, len(large), smallAnswer/2)
}
