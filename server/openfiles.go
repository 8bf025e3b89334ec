package server

import (
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

const (
	// keptFiles of those that the process may open are for the log, snapshots, the audit log and other nodes: half of all, and
	// no more than this.
	keptFiles = 1024
	// mostConnections is a little less than fasthttp has workers for. It refuses what comes beyond that, where waiting is better.
	mostConnections = 255 << 10
	// opsShare is the part of what is kept that operators' connections may take.
	opsShare = 4

	// acceptPause is how long a full port waits before it has another look for connections to close.
	acceptPause = 10 * time.Millisecond
	// closedAtOnce bounds how many are told to go at each look, which takes a lock that every new connection needs.
	closedAtOnce = 256
	// fullNotice is how often the log says that a port is full.
	fullNotice = time.Minute
)

// connectionLimits shares out what the process may have open. Without a known limit there is capacity for mostConnections.
func connectionLimits(files int) (public, ops int) {
	if files <= 0 {
		return mostConnections, keptFiles / opsShare
	}
	kept := min(files/2, keptFiles)
	return min(files-kept, mostConnections), max(1, kept/opsShare)
}

// boundedPort accepts a connection only while there is capacity for one more. The others wait in the kernel's queue. So they can't
// take the files that the log needs, whose failure would end the process.
type boundedPort struct {
	net.Listener
	name      string
	most      int
	closeIdle func(n int) // nil: none is closed for another
	logger    *slog.Logger

	open   atomic.Int64
	left   chan struct{} // one has closed
	closed chan struct{}
	once   sync.Once
	noted  time.Time // of Accept
}

func newBoundedPort(l net.Listener, name string, most int, logger *slog.Logger) *boundedPort {
	return &boundedPort{Listener: l, name: name, most: most, logger: logger, left: make(chan struct{}, 1), closed: make(chan struct{})}
}

func (p *boundedPort) expose(r prometheus.Registerer) {
	factory := promauto.With(r)
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "deputy_public_connections", Help: "Open connections at the public port.",
	}, func() float64 { return float64(p.open.Load()) })
	factory.NewGauge(prometheus.GaugeOpts{
		Name: "deputy_public_connections_limit", Help: "Connections that the public port may have open. It follows from the process's limit of open files.",
	}).Set(float64(p.most))
}

// Accept waits for capacity, then for a connection. To be out of files is no reason to end: others on this machine may have them.
func (p *boundedPort) Accept() (net.Conn, error) {
	for {
		if err := p.awaitCapacity(); err != nil {
			return nil, err
		}
		conn, err := p.Listener.Accept()
		if err == nil {
			p.open.Add(1)
			if tcp, ok := conn.(*net.TCPConn); ok {
				return &boundedConn{TCPConn: tcp, port: p}, nil
			}
			return nil, errors.Join(errors.New("BUG: a bounded port is for TCP"), conn.Close())
		}
		if !isExhausted(err) {
			return nil, err
		}
		p.note(err)
		if p.closeIdle != nil {
			p.closeIdle(1)
		}
		if err := p.pause(); err != nil {
			return nil, err
		}
	}
}

// awaitCapacity has ever more idle connections closed until there is capacity: some that are told to go are busy.
func (p *boundedPort) awaitCapacity() error {
	for n := 1; p.open.Load() >= int64(p.most); n = min(2*n, p.most, closedAtOnce) {
		p.note(nil)
		if p.closeIdle != nil {
			p.closeIdle(n)
		}
		if err := p.pause(); err != nil {
			return err
		}
	}
	return nil
}

// pause ends early where a connection closes.
func (p *boundedPort) pause() error {
	timer := time.NewTimer(acceptPause)
	defer timer.Stop()
	select {
	case <-p.left:
	case <-timer.C:
	case <-p.closed:
		return net.ErrClosed
	}
	return nil
}

func (p *boundedPort) note(err error) {
	if now := time.Now(); now.Sub(p.noted) >= fullNotice {
		p.noted = now
		facts := []any{"port", p.name, "open", p.open.Load(), "limit", p.most}
		if err != nil {
			facts = append(facts, "error", err)
		}
		p.logger.Warn("no more connections can be open: new ones wait, and idle ones are closed for them; raise the limit of open files (LimitNOFILE, ulimit -n)", facts...)
	}
}

// Close ends a wait for capacity as well.
func (p *boundedPort) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.Listener.Close()
}

// isExhausted reports whether a connection could not be accepted for want of something that will be there again.
func isExhausted(err error) bool {
	for _, want := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM} {
		if errors.Is(err, want) {
			return true
		}
	}
	return false
}

// boundedConn gives its place back when it is closed.
type boundedConn struct {
	*net.TCPConn
	port *boundedPort
	once sync.Once
}

func (c *boundedConn) Close() error {
	err := c.TCPConn.Close()
	c.once.Do(func() {
		c.port.open.Add(-1)
		select {
		case c.port.left <- struct{}{}:
		default:
		}
	})
	return err
}
