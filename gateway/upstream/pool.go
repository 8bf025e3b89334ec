package upstream

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	maxIdleConns = 512
	// maxIdleTime is below the keep-alive time of common servers: 2 s for gunicorn, 5 s for Node.js and uvicorn. A request that
	// crosses the server's close would fail, and the gateway may not repeat it.
	maxIdleTime = 1500 * time.Millisecond
)

// pool keeps idle connections to one tool.
type pool struct {
	o       *Options
	address string

	mu     sync.Mutex
	idle   []*conn     // oldest first
	sweep  *time.Timer // nil while no sweep is scheduled
	closed bool
}

func newPool(o *Options) *pool {
	return &pool{o: o, address: net.JoinHostPort(o.URL.Hostname(), cmp.Or(o.URL.Port(), o.URL.Scheme))}
}

func (p *pool) get(ctx context.Context) (*conn, error) {
	for c := p.pop(); c != nil; c = p.pop() {
		if time.Since(c.idle) < maxIdleTime && c.usable() {
			return c, nil
		}
		c.close()
	}
	return p.dial(ctx)
}

func (p *pool) pop() *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	c := p.idle[last]
	p.idle = slices.Delete(p.idle, last, last+1)
	return c
}

func (p *pool) dial(ctx context.Context) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.o.ConnectTimeout)
	defer cancel()
	stream, err := new(net.Dialer).DialContext(ctx, "tcp", p.address)
	if err != nil {
		return nil, err
	}
	tcp := stream.(*net.TCPConn)
	if p.o.URL.Scheme == "https" {
		config := &tls.Config{MinVersion: tls.VersionTLS12}
		if p.o.TLS != nil {
			config = p.o.TLS().Clone()
		}
		config.ServerName = p.o.URL.Hostname()
		secure := tls.Client(tcp, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = tcp.Close()
			return nil, err
		}
		stream = secure
	}
	c := newConn(tcp, stream)
	c.idle = time.Now()
	return c, nil
}

// put keeps a connection whose last response was read completely.
func (p *pool) put(c *conn) {
	if c.sent.Swap(false) { // an unused connection stays as old as the tool sees it
		c.idle = time.Now()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) == maxIdleConns {
		c.close()
		return
	}
	p.idle = append(p.idle, c)
	if p.sweep == nil {
		p.sweep = time.AfterFunc(maxIdleTime, p.closeOld)
	}
}

func (p *pool) closeOld() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = slices.DeleteFunc(p.idle, func(c *conn) bool {
		old := p.closed || time.Since(c.idle) >= maxIdleTime
		if old {
			c.close()
		}
		return old
	})
	if p.sweep = nil; len(p.idle) > 0 {
		p.sweep = time.AfterFunc(maxIdleTime, p.closeOld)
	}
}

func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.closeOld()
}
