package api

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

func TestIdleConnectionsOfStrangersCloseFirst(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	server := n.api.Server()
	serve, entered, leave := server.http.Handler, make(chan struct{}), make(chan struct{})
	server.http.Handler = func(ctx *fasthttp.RequestCtx) {
		if string(ctx.Path()) == "/busy" {
			close(entered)
			<-leave
		}
		serve(ctx)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	dial := func(text string) net.Conn {
		c, err := net.Dial("tcp", listener.Addr().String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
		_, err = io.WriteString(c, text)
		require.NoError(t, err)
		return c
	}
	request := func(path, header string) string { return "HEAD " + path + " HTTP/1.1\r\nHost: x\r\n" + header + "\r\n" }
	answered := func(c net.Conn) {
		t.Helper()
		text := make([]byte, 4<<10)
		n, err := c.Read(text)
		require.NoError(t, err)
		require.Contains(t, string(text[:n]), "HTTP/1.1 ")
	}
	busy := dial(request("/busy", ""))
	<-entered
	caller := dial(request("/api/v1/agents", "Authorization: SSWS "+n.root+"\r\n"))
	answered(caller)
	stranger := dial(request("/openapi.json", ""))
	answered(stranger)
	mute := dial("")
	in := func(of peerKind, want int) {
		t.Helper()
		require.Eventually(t, func() bool {
			server.conns.mu.Lock()
			defer server.conns.mu.Unlock()
			return server.conns.spared[of].Len() == want
		}, time.Minute, time.Millisecond)
	}
	in(silentPeer, 1)
	in(anonymousPeer, 2)
	in(knownPeer, 1)

	for _, order := range []struct{ silent, strangers, known, told int }{{0, 2, 1, 1}, {0, 1, 1, 2}, {0, 0, 1, 3}, {0, 0, 0, 4}} {
		server.CloseIdle(1)
		server.conns.mu.Lock()
		told := server.conns.told.Len() + 4 - len(server.conns.open) // those that have gone were told
		require.Equal(t, order.told, told)
		server.conns.mu.Unlock()
		in(silentPeer, order.silent)
		in(anonymousPeer, order.strangers)
		in(knownPeer, order.known)
	}
	gone := func(c net.Conn) {
		t.Helper()
		ended := make(chan error, 1)
		go func() {
			_, err := c.Read(make([]byte, 1))
			ended <- err
		}()
		require.Eventually(t, func() bool {
			server.CloseIdle(4) // again, as one that had just been answered was not waiting yet
			select {
			case err := <-ended:
				return err == io.EOF
			default:
				return false
			}
		}, time.Minute, time.Millisecond)
	}
	gone(mute)
	gone(stranger)
	gone(caller)
	close(leave)
	answered(busy)

	require.NoError(t, server.ShutdownWithContext(t.Context()))
	require.NoError(t, <-served)
}
