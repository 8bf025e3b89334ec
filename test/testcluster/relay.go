package testcluster

import (
	"context"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// NewLink puts a link in front of a node in another process. It returns the addresses that the node must advertise.
func NewLink(t testing.TB, clusterTo, gossipTo string) (l *Link, cluster, gossip string) {
	t.Helper()
	l = newLink(t, clusterTo, gossipTo)
	t.Cleanup(l.close)
	return l, l.cluster.Addr().String(), l.streams.Addr().String()
}

// NewRelay returns a link between one client and several TCP servers, with an address for each server.
// Lose makes it break connections in place of that share of the responses.
func NewRelay(t testing.TB, servers ...string) (l *Link, addresses []string) {
	t.Helper()
	l = &Link{}
	l.open.unshut()
	l.ctx, l.cancel = context.WithCancel(context.Background())
	t.Cleanup(func() {
		l.cancel()
		l.running.Wait()
	})
	for _, server := range servers {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		context.AfterFunc(l.ctx, func() { listener.Close() })
		l.running.Go(func() { l.accept(lossyListener{listener, l}, server) })
		addresses = append(addresses, listener.Addr().String())
	}
	return l, addresses
}

type lossyListener struct {
	net.Listener
	link *Link
}

func (l lossyListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return lossyConn{conn, l.link}, err
}

type lossyConn struct {
	net.Conn
	link *Link
}

func (c lossyConn) Write(p []byte) (int, error) {
	if rand.Int64N(100) < c.link.losing.Load() {
		c.Close()
	}
	return c.Conn.Write(p)
}

func (c lossyConn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }
