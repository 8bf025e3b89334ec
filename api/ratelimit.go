package api

import (
	"hash/maphash"
	"sync"
	"time"
)

const (
	limiterShards = 64
	// shardBuckets bounds a shard; 64 × 4096 callers at once is a quarter of a million, in about 16 MB.
	shardBuckets = 4096
	// evictionScan is how many buckets a full shard looks at for one that is of no more use.
	evictionScan = 16
)

// limiter holds a token bucket for each caller, in bounded memory. Callers are known by a keyed hash: two that
// collide share a bucket, and no caller can choose to collide.
type limiter struct {
	rate   float64 // requests per second
	burst  float64
	seed   maphash.Seed
	shards [limiterShards]limiterShard
}

type limiterShard struct {
	mu      sync.Mutex
	buckets map[uint64]bucket
	_       [40]byte // keeps neighbours off one cache line
}

type bucket struct {
	tokens float64
	at     time.Time
}

// newLimiter returns nil, which limits nothing, for a rate of 0.
func newLimiter(perSecond, burst int) *limiter {
	if perSecond <= 0 {
		return nil
	}
	if burst <= 0 {
		burst = 2 * perSecond
	}
	l := &limiter{rate: float64(perSecond), burst: float64(burst), seed: maphash.MakeSeed()}
	for i := range l.shards {
		l.shards[i].buckets = map[uint64]bucket{}
	}
	return l
}

// take spends one request of the caller's. It answers how many are left, and, where there was none, how long
// until there is one again.
func (l *limiter) take(caller uint64, now time.Time) (left float64, wait time.Duration) {
	s := &l.shards[caller%limiterShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	b, ok := s.buckets[caller]
	if !ok {
		if len(s.buckets) >= shardBuckets {
			l.evict(s, now)
		}
		b = bucket{tokens: l.burst, at: now}
	}
	b = l.refill(b, now)
	if b.tokens < 1 {
		s.buckets[caller] = b
		return b.tokens, time.Duration((1 - b.tokens) / l.rate * float64(time.Second))
	}
	b.tokens--
	s.buckets[caller] = b
	return b.tokens, 0
}

func (l *limiter) refill(b bucket, now time.Time) bucket {
	if passed := now.Sub(b.at).Seconds(); passed > 0 {
		b.tokens = min(l.burst, b.tokens+passed*l.rate)
		b.at = now
	}
	return b
}

// evict makes room: of a handful of buckets in random order, the fullest goes, as it has the least to forget.
func (l *limiter) evict(s *limiterShard, now time.Time) {
	var victim uint64
	fullest, seen := -1.0, 0
	for key, b := range s.buckets {
		if tokens := l.refill(b, now).tokens; tokens > fullest {
			victim, fullest = key, tokens
		}
		if seen++; seen >= evictionScan || fullest >= l.burst {
			break
		}
	}
	delete(s.buckets, victim)
}

// key tells callers apart: by kind and id, or by address.
func (l *limiter) key(c *Call) uint64 {
	var h maphash.Hash
	h.SetSeed(l.seed)
	switch {
	case c.payer != "":
		_, _ = h.WriteString(c.payer)
		return h.Sum64()
	case c.caller.Token != nil:
		_ = h.WriteByte('t')
	case c.caller.Agent != nil:
		_ = h.WriteByte('a')
	case c.caller.Application != nil:
		_ = h.WriteByte('p')
	case c.caller.User != nil:
		_ = h.WriteByte('u')
	default:
		_ = h.WriteByte('i')
		address := c.source.As16()
		// An IPv6 client has a whole /64 to itself.
		part := address[:]
		if c.source.Is6() && !c.source.Is4In6() {
			part = address[:8]
		}
		_, _ = h.Write(part)
	}
	_, _ = h.WriteString(c.caller.ID())
	return h.Sum64()
}
