package cluster

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// maxParked bounds the wait of one request. A follower that has restarted learns the commit index from that request.
const maxParked = time.Second

// errParkedTooLong is part of every change of leader, so it is not logged as an error.
var errParkedTooLong = errors.New("leadership ended while the request was parked")

// Parking keeps an idle leader quiet. Raft sends each follower an empty AppendEntries after every CommitTimeout.
// Parking delays that request once the follower has acknowledged that the whole log is committed. The commit index
// cannot move again until the log grows, and that ends the delay.
//
// Raft sees only a slow network: every response is the follower's own and is never delayed. Heartbeats to such
// followers leave together, three times in each lease of the leader, so that it wakes once for all of them.
type Parking struct {
	leads func() bool
	done  <-chan struct{}
	beat  time.Duration
	began time.Time

	mu       sync.Mutex
	last     uint64                          // the last index that raft has begun to store
	informed map[raft.ServerID]uint64        // the term in which a follower acknowledged that last is committed
	beaten   map[raft.ServerID]time.Duration // when the last heartbeat left, since began
	grown    chan struct{}                   // closed when the log grows; nil until a request waits
}

// NewParking returns the parking of one node. Leads reports whether the node is the leader. Closing done ends all waits.
func NewParking(leaderLease time.Duration, leads func() bool, done <-chan struct{}) *Parking {
	return &Parking{
		leads: leads, done: done, beat: leaderLease / 3, began: time.Now(),
		informed: make(map[raft.ServerID]uint64), beaten: make(map[raft.ServerID]time.Duration),
	}
}

// Watch returns the log that raft must write to.
func (p *Parking) Watch(log raft.LogStore) raft.LogStore { return parkingLog{log, p} }

// Append calls send, which delivers the request and fills in the response. It waits first if the request has no news.
func (p *Parking) Append(to raft.ServerID, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse, send func() error) error {
	index := request.PrevLogEntry // 0 in a heartbeat
	if index == 0 && len(request.Entries) == 0 {
		if pause := p.untilBeat(to, request.Term); pause > 0 {
			if err := p.wait(pause, nil); err != nil {
				return err
			}
		}
	}
	if index == 0 || len(request.Entries) > 0 || request.LeaderCommitIndex != index {
		return send()
	}
	if grown := p.park(to, request.Term, index); grown != nil {
		if err := p.wait(maxParked, grown); err != nil {
			return err
		}
	}
	err := send()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && response.Success && index == p.last {
		p.informed[to] = request.Term
	} else {
		delete(p.informed, to)
	}
	return err
}

func (p *Parking) wait(limit time.Duration, grown <-chan struct{}) error {
	select {
	case <-grown:
	case <-time.After(limit):
	case <-p.done:
	}
	if !p.leads() {
		return errParkedTooLong // a late request would restart the follower's election timer
	}
	return nil
}

// untilBeat returns how long a heartbeat waits: until the first beat after the previous heartbeat. One that is late already,
// as on a busy machine, leaves at once.
func (p *Parking) untilBeat(to raft.ServerID, term uint64) (pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Since(p.began)
	if p.informed[to] == term {
		pause = max(0, p.beaten[to].Truncate(p.beat)+p.beat-now)
	}
	p.beaten[to] = now + pause
	return pause
}

// park returns the channel to wait for, or nil if the follower has something to learn.
func (p *Parking) park(to raft.ServerID, term, index uint64) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if index != p.last || p.informed[to] != term {
		return nil
	}
	if p.grown == nil {
		p.grown = make(chan struct{})
	}
	return p.grown
}

func (p *Parking) grow(last uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = last
	clear(p.informed)
	if p.grown != nil {
		close(p.grown)
		p.grown = nil
	}
}

// parkingLog releases parked requests before it writes, so that they travel while the leader waits for its disk.
type parkingLog struct {
	raft.LogStore
	parking *Parking
}

func (l parkingLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l parkingLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		l.parking.grow(entries[len(entries)-1].Index)
	}
	return l.LogStore.StoreLogs(entries)
}

// parkingTransport is raft's network transport with parking.
type parkingTransport struct {
	*raft.NetworkTransport
	parking *Parking
}

func (t *parkingTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	return t.parking.Append(id, request, response, func() error { return t.NetworkTransport.AppendEntries(id, to, request, response) })
}
