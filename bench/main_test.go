package bench

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/test/testbinary"
)

// workshop makes the binary that runs start their processes with.
var workshop testbinary.Workshop

func TestMain(m *testing.M) { os.Exit(workshop.Run(m.Run)) }

func deputy(t *testing.T) string {
	t.Helper()
	path, err := workshop.Binary()
	require.NoError(t, err)
	return path
}

func get(path string) []byte {
	return fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: test.invalid\r\n\r\n", path)
}

// serve answers with the handler on a loopback port until the test ends.
func serve(t *testing.T, handler fasthttp.RequestHandler) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &fasthttp.Server{Handler: handler, CloseOnShutdown: true, Logger: log.New(io.Discard, "", 0)}
	done := make(chan error, 1)
	go func() { done <- server.Serve(listener) }()
	t.Cleanup(func() {
		require.NoError(t, server.Shutdown())
		require.NoError(t, <-done)
	})
	return listener.Addr().String()
}

func host(t *testing.T) Host { return Host{Binary: deputy(t), Stderr: t.Output()} }

// testServers starts count nodes, or one in memory for 0.
func testServers(t *testing.T, count int) *servers {
	t.Helper()
	s, err := startServers(t.Context(), setup{Host: host(t), folder: t.TempDir(), count: count})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.close()) })
	return s
}

// proxied puts a proxy before the first node. It may change each response.
func proxied(t *testing.T, s *servers, change fasthttp.RequestHandler) Remote {
	t.Helper()
	node := &fasthttp.HostClient{Addr: s.nodes[0].Address}
	api, err := s.clientOf("http://" + serve(t, func(ctx *fasthttp.RequestCtx) {
		if err := node.Do(&ctx.Request, &ctx.Response); err != nil {
			ctx.SetStatusCode(fasthttp.StatusBadGateway)
		}
		change(ctx)
	}))
	require.NoError(t, err)
	return Remote{Client: api, Token: s.Token}
}

func requireNothingLeft(t *testing.T, s *servers) {
	t.Helper()
	for _, path := range []string{agentsPath, applicationsPath, principalsPath, delegationsPath} {
		var page []any
		_, err := s.Client.Do(t.Context(), &client.Request{Method: http.MethodGet, Path: path}, &page)
		require.NoError(t, err)
		require.Empty(t, page, path)
	}
}

func requireNoFailures(t *testing.T, subjects []result.Subject) {
	t.Helper()
	for _, s := range subjects {
		require.Positive(t, s.Rate, s.Name)
		require.Zero(t, s.Counts.Failed+s.Counts.Skipped, "%s: %v", s.Name, s.Errors)
	}
}
