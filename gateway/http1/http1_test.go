package http1

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// pair returns a pool, one of its connections, and the server's end of that connection.
func pair(t *testing.T) (*Pool, *Conn, net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	pool := NewPool(&url.URL{Scheme: "http", Host: listener.Addr().String()}, nil, time.Minute)
	conn, err := pool.Get(t.Context())
	require.NoError(t, err)
	server, err := Listener{listener}.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { pool.Close(); conn.Close(); server.Close(); listener.Close() })
	return pool, conn, server
}

func TestAServerMayRespondWhileItReadsALargeRequest(t *testing.T) {
	pool, conn, server := pair(t)
	body := make([]byte, 16<<20) // more than the socket buffers hold
	rand.Read(body)
	go func() {
		if request, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
			io.WriteString(server, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\n")
			io.Copy(server, request.Body)
		}
		server.Close()
	}()
	request, _ := http.NewRequest("POST", "http://tool/", bytes.NewReader(body))
	response, err := conn.RoundTrip(request)
	require.NoError(t, err)
	echo, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.True(t, bytes.Equal(body, echo))
	require.True(t, pool.Finish(conn, false))
}

func TestAConnectionIsUnusableAfterExtraBytesOrAClose(t *testing.T) {
	for _, disturb := range []func(net.Conn){func(c net.Conn) { io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n") }, func(c net.Conn) { c.Close() }} {
		_, conn, server := pair(t)
		require.True(t, conn.usable())
		disturb(server)
		require.Eventually(t, func() bool { return !conn.usable() }, time.Minute, time.Millisecond)
	}
}

func TestASocketReportsDeadlinesAndAborts(t *testing.T) {
	_, _, server := pair(t)
	require.NoError(t, server.SetWriteDeadline(time.Now().Add(10*time.Millisecond)))
	_, err := server.Write(make([]byte, 32<<20))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)

	_, conn, server := pair(t)
	conn.Abort()
	_, err = server.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET, "a reset discards unsent bytes")
}
