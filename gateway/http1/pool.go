package http1

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/url"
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

// Pool keeps idle connections to one server.
type Pool struct {
	url     *url.URL
	tls     func() *tls.Config
	timeout time.Duration
	address string

	mu     sync.Mutex
	idle   []*Conn     // oldest first
	sweep  *time.Timer // nil while no sweep is scheduled
	closed bool
}

// NewPool connects to the host of an http or https address. With a nil config, TLS uses the system's authorities.
func NewPool(u *url.URL, config func() *tls.Config, connectTimeout time.Duration) *Pool {
	return &Pool{url: u, tls: config, timeout: connectTimeout, address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme))}
}

// Get returns an idle connection or a new one.
func (p *Pool) Get(ctx context.Context) (*Conn, error) {
	for c := p.pop(); c != nil; c = p.pop() {
		if !c.Stale() && c.usable() {
			return c, nil
		}
		c.Close()
	}
	return p.dial(ctx)
}

func (p *Pool) pop() *Conn {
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

func (p *Pool) dial(ctx context.Context) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	stream, err := new(net.Dialer).DialContext(ctx, "tcp", p.address)
	if err != nil {
		return nil, err
	}
	tcp := stream.(*net.TCPConn)
	stream = Socket(tcp)
	if p.url.Scheme == "https" {
		config := &tls.Config{MinVersion: tls.VersionTLS12}
		if p.tls != nil {
			config = p.tls().Clone()
		}
		config.ServerName = p.url.Hostname()
		secure := tls.Client(stream, config)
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

// Finish ends an exchange, and reports whether the kernel has taken the whole request. With reusable, which requires a
// completely read response, the connection returns to the pool.
func (p *Pool) Finish(c *Conn, reusable bool) (sent bool) {
	if reusable = reusable && c.sent.Load(); !reusable {
		c.Abort()
	}
	c.writing.Wait()
	sent = c.sent.Swap(false)
	if reusable {
		c.idle = time.Now()
		p.Put(c)
	}
	return sent
}

// Put returns an unused connection.
func (p *Pool) Put(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) == maxIdleConns {
		c.Close()
		return
	}
	p.idle = append(p.idle, c)
	if p.sweep == nil {
		p.sweep = time.AfterFunc(maxIdleTime, p.closeOld)
	}
}

func (p *Pool) closeOld() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = slices.DeleteFunc(p.idle, func(c *Conn) bool {
		old := p.closed || c.Stale()
		if old {
			c.Close()
		}
		return old
	})
	if p.sweep = nil; len(p.idle) > 0 {
		p.sweep = time.AfterFunc(maxIdleTime, p.closeOld)
	}
}

// Close closes the idle connections, and those that return later.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.closeOld()
}

// Exchange lets the caller write one request and read its whole response. Do not mix it with Get, because its deadline stays set.
func (p *Pool) Exchange(ctx context.Context, timeout time.Duration, write func(*bufio.Writer) error, read func(*bufio.Reader) (keepAlive bool, err error)) error {
	c, err := p.Get(ctx)
	if err != nil {
		return err
	}
	disarm := context.AfterFunc(ctx, c.Abort)
	keepAlive := false
	if err = cmp.Or(c.tcp.SetDeadline(time.Now().Add(timeout)), write(c.writer), c.writer.Flush()); err == nil {
		c.sent.Store(true)
		keepAlive, err = read(c.reader)
	}
	p.Finish(c, disarm() && err == nil && keepAlive)
	return err
}
