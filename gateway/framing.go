package gateway

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"sync/atomic"
)

// net/http accepts Content-Length beside Transfer-Encoding, and deletes the former before the handler runs. A proxy in front may
// have used that length (RFC 9112 section 6.1). The gateway therefore watches the bytes of each connection for both names.

const (
	lengthHeader   = "content-length:"
	encodingHeader = "transfer-encoding:"
)

type framingListener struct{ net.Listener }

func (l framingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &framingConn{Conn: conn}, nil
}

// framingConn notes a block of lines with both headers. A body with such a block only costs its connection the use of chunks.
type framingConn struct {
	net.Conn
	start            [len(encodingHeader)]byte // of the current line
	filled           int
	length, encoding bool // in the current block
	both             atomic.Bool
}

func (c *framingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for line := range bytes.Lines(p[:n]) {
		c.filled += copy(c.start[c.filled:], line)
		if line[len(line)-1] == '\n' {
			c.endLine(c.start[:c.filled])
			c.filled = 0
		}
	}
	return n, err
}

func (c *framingConn) endLine(start []byte) {
	switch {
	case string(start) == "\r\n", string(start) == "\n":
		c.length, c.encoding = false, false
	case bytes.EqualFold(start, []byte(encodingHeader)):
		c.encoding = true
	case bytes.EqualFold(start[:min(len(start), len(lengthHeader))], []byte(lengthHeader)):
		c.length = true
	}
	if c.length && c.encoding {
		c.both.Store(true)
	}
}

type connKey struct{}

func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

func hadTwoLengths(r *http.Request) bool {
	return r.Context().Value(connKey{}).(*framingConn).both.Load()
}
