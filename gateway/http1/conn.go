// Package http1 sends HTTP/1.1 requests in the caller's goroutine, each at most once.
//
// http.Transport repeats some requests by itself, and can write a request after its cancellation has returned. Its two goroutines
// per connection also add more latency than a node needs for a decision.
package http1

import (
	"bufio"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	maxResponseHead = 64 << 10
	maxInterim      = 8 // 1xx responses before the final one
	// maxDirectWrite fits into the socket buffers. A larger body is written concurrently, because a server may respond before it
	// has read everything.
	maxDirectWrite = 16 << 10
)

// Conn is one connection to a server.
type Conn struct {
	tcp    *net.TCPConn
	raw    syscall.RawConn
	limit  io.LimitedReader
	reader *bufio.Reader
	writer *bufio.Writer
	idle   time.Time // since when it is in the pool

	writing sync.WaitGroup
	sent    atomic.Bool // the kernel has the whole request
}

// newConn speaks over stream, which is tcp or a TLS connection on it.
func newConn(tcp *net.TCPConn, stream net.Conn) *Conn {
	c := &Conn{tcp: tcp, limit: io.LimitedReader{R: stream, N: math.MaxInt64}, writer: bufio.NewWriter(stream)}
	c.raw, _ = tcp.SyscallConn() // fails only for a nil connection
	c.reader = bufio.NewReader(&c.limit)
	return c
}

// Close interrupts reads and writes. No write starts after it returns.
func (c *Conn) Close() { _ = c.tcp.Close() }

// Abort also discards unsent bytes, which the kernel would deliver after a network fault has ended.
func (c *Conn) Abort() {
	_ = c.tcp.SetLinger(0) // fails only on a closed connection
	c.Close()
}

// Stale reports whether the server may be about to close the connection, because it has been unused for too long.
func (c *Conn) Stale() bool { return time.Since(c.idle) >= maxIdleTime }

// usable reports whether the server has neither closed an idle connection nor sent extra bytes, which the next agent would receive.
func (c *Conn) usable() (ok bool) {
	err := c.raw.Control(func(fd uintptr) { ok = quiet(fd) })
	return err == nil && ok && c.reader.Buffered() == 0
}

// RoundTrip sends a request once. Do not close the response's body, because that would read it to its end.
func (c *Conn) RoundTrip(request *http.Request) (*http.Response, error) {
	// After a failed write, the read reports the server's early response or the broken connection.
	if request.ContentLength > maxDirectWrite {
		c.writing.Go(func() { c.write(request) })
	} else {
		c.write(request)
	}
	c.limit.N = maxResponseHead
	for range maxInterim {
		response, err := http.ReadResponse(c.reader, request)
		if err != nil {
			return nil, err
		}
		if response.StatusCode == http.StatusSwitchingProtocols {
			break
		}
		if response.StatusCode >= http.StatusOK {
			c.limit.N = math.MaxInt64
			return response, nil
		}
	}
	return nil, errors.New("the server sent no final response")
}

func (c *Conn) write(request *http.Request) {
	if request.Write(c.writer) == nil && c.writer.Flush() == nil {
		c.sent.Store(true)
		return
	}
	_ = c.tcp.CloseWrite() // the server must not wait for the rest
}
