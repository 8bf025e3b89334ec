package api

import (
	linked "container/list"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
)

// peerKind is what is known of who is at the other end of a connection.
type peerKind int

const (
	silentPeer    peerKind = iota // nothing has come from there
	anonymousPeer                 // the first request was anonymous
	knownPeer                     // the first request was that of a caller who has proved to be one
	peerKinds
)

// connections are those that are open and not hijacked. Where there are too many, those go first of whose other end the least
// is known, and of them the oldest.
type connections struct {
	mu     sync.Mutex
	open   map[net.Conn]*connection
	spared [peerKinds]linked.List // of net.Conn, the oldest first: not told to go since all were
	told   linked.List            // to go; those that were busy have not noticed
	mute   atomic.Int64           // how many are silent
}

type connection struct {
	of   peerKind
	in   *linked.List
	node *linked.Element
}

func (s *connections) put(c net.Conn, k *connection, in *linked.List) {
	if k.in != nil {
		k.in.Remove(k.node)
	}
	k.in, k.node = in, in.PushBack(c)
}

// track follows the state of a connection. It is called for every request.
func (s *connections) track(c net.Conn, state fasthttp.ConnState) {
	if state == fasthttp.StateIdle || state == fasthttp.StateActive && s.mute.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.open[c]
	switch {
	case state == fasthttp.StateNew:
		k = &connection{}
		s.open[c] = k
		s.put(c, k, &s.spared[silentPeer])
		s.mute.Add(1)
		return
	case k == nil:
		return
	case k.of == silentPeer:
		s.mute.Add(-1)
	}
	if state != fasthttp.StateActive {
		k.in.Remove(k.node)
		delete(s.open, c)
	} else if k.of == silentPeer {
		k.of = anonymousPeer
		s.put(c, k, &s.spared[anonymousPeer])
	}
}

// meet notes that the caller at the other end has proved to be one.
func (s *connections) meet(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.open[c]; k != nil {
		k.of = knownPeer
		s.put(c, k, &s.spared[knownPeer])
	}
}

// isSilent reports whether nothing has come from the other end of an open connection.
func (s *connections) isSilent(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.open[c]
	return k != nil && k.of == silentPeer
}

// closeIdle closes up to n connections that wait for a request. The server does not know which ones wait: a deadline for reading ends
// those, and a request that is being served does not notice. So fewer may go than were told to.
func (s *connections) closeIdle(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range min(n, len(s.open)) {
		c := s.next()
		_ = c.SetReadDeadline(time.Unix(1, 0)) // fails only on one that is closed
		s.put(c, s.open[c], &s.told)
	}
}

// next is the connection to be missed the least. Once all were told to go, those that are left have their turn again.
func (s *connections) next() net.Conn {
	for {
		for of := range s.spared {
			if first := s.spared[of].Front(); first != nil {
				return first.Value.(net.Conn)
			}
		}
		for first := s.told.Front(); first != nil; first = s.told.Front() {
			c := first.Value.(net.Conn)
			s.put(c, s.open[c], &s.spared[s.open[c].of])
		}
	}
}

// hurry bounds what is still to be read. A handler that runs reads nothing, so that it is left alone.
func (s *connections) hurry(deadline time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		_ = c.SetReadDeadline(deadline) // fails only on one that is closed
	}
}
