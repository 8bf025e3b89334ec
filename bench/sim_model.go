package bench

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/tidwall/btree"

	"github.com/deputy-id/deputy/cluster"
)

// sendTime is the cost of one datagram for its sender: encryption and a system call.
const sendTime = 12 * time.Microsecond

// simulation models the leases and the gossip of one cluster in virtual time. Node 0 is the leader. A test compares
// its rates with those of the real cluster.Lease and cluster.Ticks.
type simulation struct {
	*SimOptions
	cluster.Figures
	size   int
	random *rand.Rand
	now    time.Duration
	events btree.Map[time.Duration, []func()]

	waiting  []func() // answers that wait for the next tick
	ticking  bool     // the leader gathers or commits a tick
	lastTick time.Duration
	busyTill []time.Duration // when each node has sent its queued datagrams

	questions, ticks, appends, datagrams, denies float64
	answer, reach, reachAll                      *hdrhistogram.Histogram
}

func (s *simulation) after(d time.Duration, do func()) {
	earlier, _ := s.events.Get(s.now + d)
	s.events.Set(s.now+d, append(earlier, do))
}

// again schedules new work, unless the simulated time is over by then. Work that has begun always finishes.
func (s *simulation) again(d time.Duration, do func()) {
	if s.now+d <= s.Duration {
		s.after(d, do)
	}
}

func (s *simulation) upTo(d time.Duration) time.Duration {
	return time.Duration(s.random.Int64N(int64(d)))
}

// delay draws a network delay: half of the average, plus an exponential part for queues.
func (s *simulation) delay() time.Duration {
	return time.Duration(float64(s.Latency) / 2 * (1 + s.random.ExpFloat64()))
}

func (s *simulation) run(ctx context.Context) error {
	for node := range s.size {
		s.again(s.upTo(s.LeaseRenewal), func() { s.renew(node) })
	}
	s.nextDeny()
	for s.events.Len() > 0 && ctx.Err() == nil {
		var due []func()
		s.now, due, _ = s.events.PopMin()
		for _, do := range due {
			do()
		}
	}
	s.timedAppends(s.CommitTimeout, s.Duration-s.lastTick)
	s.timedAppends(s.Heartbeat, s.Duration)
	return ctx.Err()
}

// renew is one round of cluster.Lease. A follower applies the tick when the next append reports its commit.
func (s *simulation) renew(node int) {
	s.questions++
	asked := s.now
	var there, back time.Duration
	if node > 0 {
		there, back = s.delay(), s.upTo(2*s.CommitTimeout)+s.delay()
	}
	s.after(there, func() {
		s.waiting = append(s.waiting, func() {
			recordTime(s.answer, s.now+back-asked)
			s.again(max(back, asked+s.LeaseRenewal-s.now), func() { s.renew(node) })
		})
		if !s.ticking {
			s.ticking = true
			s.again(s.TickGather, s.tick)
		}
	})
}

// tick is one round of cluster.Ticks. Its append restarts each follower's commit timer.
func (s *simulation) tick() {
	if s.ticking = len(s.waiting) > 0; !s.ticking {
		return
	}
	s.ticks++
	s.appends += float64(s.size - 1)
	s.timedAppends(s.CommitTimeout, s.now-s.lastTick)
	for _, answer := range s.waiting {
		s.after(s.Commit, answer)
	}
	s.waiting, s.lastTick = nil, s.now
	s.again(s.Commit+s.TickGather, s.tick)
}

// timedAppends counts how often one of raft's timers fires for all followers. It fires after one to two timeouts.
func (s *simulation) timedAppends(timeout, during time.Duration) {
	for range s.size - 1 {
		for t := timeout + s.upTo(timeout); t < during; t += timeout + s.upTo(timeout) {
			s.appends++
		}
	}
}

// simDeny is one revocation. Its origin sends it to all nodes, and each node relays its first copy to a few others.
type simDeny struct {
	origin         int
	sent, lastCopy time.Duration // lastCopy is relative to sent
	received       []bool
}

func (s *simulation) nextDeny() {
	pause := min(s.random.ExpFloat64()/s.Revocations, 2*s.Duration.Seconds()) // a tiny rate must not overflow
	s.again(time.Duration(pause*float64(time.Second)), func() {
		s.denies++
		d := &simDeny{origin: s.random.IntN(s.size), sent: s.now, received: make([]bool, s.size)}
		for node := range s.size {
			if node != d.origin {
				s.send(d, d.origin, node)
			}
		}
		s.after(s.DenyRepeated, func() { recordTime(s.reachAll, d.lastCopy) })
		s.nextDeny()
	})
}

func (s *simulation) send(d *simDeny, from, to int) {
	s.datagrams++
	s.busyTill[from] = max(s.busyTill[from], s.now) + sendTime
	if s.random.Float64() >= s.Loss {
		s.after(s.busyTill[from]-s.now+s.delay(), func() { s.receive(d, to) })
	}
}

func (s *simulation) receive(d *simDeny, node int) {
	if d.received[node] {
		return
	}
	d.received[node], d.lastCopy = true, s.now-d.sent
	recordTime(s.reach, d.lastCopy)
	for informed := []int{node, d.origin}; len(informed) < min(2+s.DenyFanout, s.size); {
		if to := s.random.IntN(s.size); !slices.Contains(informed, to) {
			informed = append(informed, to)
			s.send(d, node, to)
		}
	}
}

// recordTime ignores a time of zero, which means that the event never happened.
func recordTime(h *hdrhistogram.Histogram, d time.Duration) {
	if d > 0 {
		_ = h.RecordValue(int64(min(d, maxSimDuration))) // within the histogram's range
	}
}
