package spool

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/deputy-id/deputy/internal/callrecord"
)

// maxSync is how long calls continue during one fsync. A stalled disk would otherwise widen what a power cut can lose.
const maxSync = 10 * time.Second

// flush writes the queue. Records that it cannot write stay queued. The caller holds mu.
func (s *Spool) flush() error {
	for len(s.queue) > 0 {
		if !s.fits(0, s.queue[0]) {
			if err := s.rotate(); err != nil {
				return s.fail(err)
			}
		}
		n := 0
		for s.buffer = s.buffer[:0]; n < len(s.queue) && s.fits(len(s.buffer), s.queue[n]); n++ {
			s.encode(s.queue[n])
		}
		if _, err := s.file.WriteAt(s.buffer, int64(s.active.written)); err != nil {
			return s.fail(err)
		}
		s.active.written += len(s.buffer)
		for _, c := range s.queue[:n] {
			c.segment = s.active
			if c.Type == callrecord.TypeOutcome {
				s.reserved -= c.reserved
				c.reserved = 0
			}
		}
		s.queue = slices.Delete(s.queue, 0, n)
	}
	return nil
}

func (s *Spool) fits(buffered int, c *call) bool {
	return s.active != nil && s.active.written+buffered+c.maxSize() <= s.active.size
}

// encode adds the call's frame to the buffer, after its session if the active segment lacks it.
func (s *Spool) encode(c *call) {
	c.Session = 0
	if of := c.session; of != nil {
		if start := len(s.buffer); of.segment != s.active {
			of.segment, of.position = s.active, s.active.written+start
			s.buffer = append(beginFrame(s.buffer), of.item...)
			endFrame(s.buffer[start:], of.position)
		}
		c.Session = uint64(of.position)
	}
	start := len(s.buffer)
	s.buffer = c.Append(beginFrame(s.buffer))
	endFrame(s.buffer[start:], s.active.written+start)
}

// fail refuses new calls. It gives up the active segment, whose end is now uncertain.
func (s *Spool) fail(err error) error {
	s.seal()
	s.failed = fmt.Errorf("writing the spool: %w", err)
	return s.failed
}

// seal ends writing to the active segment.
func (s *Spool) seal() {
	if s.active != nil {
		_ = s.file.Close() // the next fsync reports lost writes
		s.active, s.file = nil, nil
		clear(s.sessions)
	}
}

// maintain syncs, and accepts new calls again once the disk works and has space.
func (s *Spool) maintain() error {
	if err := s.sync(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.full != nil {
		s.full = s.allocate(2 * maxCall)
	}
	return s.full
}

// sync brings all records to the disk. Calls do not wait for it.
func (s *Spool) sync() error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	ends, err := s.unsynced()
	if err != nil || len(ends) == 0 {
		return err
	}
	stalled := time.AfterFunc(maxSync, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		_ = s.fail(fmt.Errorf("an fsync has taken more than %v", maxSync))
	})
	named := true
	for g := range ends {
		err = cmp.Or(err, s.withFile(g.path, file.Sync))
		named = named && g.synced > 0
	}
	if !named {
		err = cmp.Or(err, s.lock.Sync())
	}
	stalled.Stop()

	s.mu.Lock()
	defer s.mu.Unlock()
	for g, end := range ends {
		g.synced = end // a second fsync proves nothing after a failure; the upload finds lost frames by their checksums
	}
	if err != nil {
		return s.fail(err)
	}
	if s.active != nil {
		s.failed = nil
	}
	return nil
}

// unsynced writes the queue, and returns the end of each segment that needs an fsync.
// After a failure, it begins a new segment, whose fsync tests the disk.
func (s *Spool) unsynced() (map[*segment]int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil && s.active == nil {
		if err := s.rotate(); err != nil {
			return nil, s.fail(err)
		}
	}
	if err := s.flush(); err != nil {
		return nil, err
	}
	ends := map[*segment]int{}
	for _, g := range s.segments {
		if g.synced < g.written {
			ends[g] = g.written
		}
	}
	return ends, nil
}

// rotate continues in an empty segment.
func (s *Spool) rotate() error {
	s.seal()
	if last := len(s.segments) - 1; last >= 0 && s.segments[last].written == segmentHeader {
		// A failure left this segment empty. Repeated failures must not use up the spool. The copy has no sessions.
		empty := *s.segments[last]
		empty.synced = 0
		s.segments, s.spares = s.segments[:last], slices.Insert(s.spares, 0, &empty)
	}
	if len(s.spares) == 0 {
		if err := s.grow(); err != nil {
			return err
		}
	}
	next := s.spares[0]
	f, err := s.options.openFile(next.path)
	if errors.Is(err, os.ErrNotExist) {
		s.spares, s.size = s.spares[1:], s.size-int64(next.size)
	}
	if err != nil {
		return err
	}
	if err := writeHeader(f, segmentHeader); err != nil {
		return errors.Join(err, f.Close())
	}
	s.active, s.file, s.spares, s.segments = next, f, s.spares[1:], append(s.segments, next)
	return nil
}
