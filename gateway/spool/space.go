package spool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/deputy-id/deputy/internal/callrecord"
)

// recycledFile is a segment while it is cleared. Its old frames must never appear under its new name.
const recycledFile = "recycled"

// free returns the allocated bytes that new calls may use. One spare segment is kept for the calls that retire copies.
func (s *Spool) free() int {
	free := (len(s.spares)-1)*(s.segmentSize-segmentHeader-maxCall) - s.reserved
	if s.active != nil {
		free += max(s.active.size-s.active.written-maxCall, 0)
	}
	return free
}

// allocate adds segments until need bytes are free. It stays one segment below the limit, because a restart begins a new one.
func (s *Spool) allocate(need int) error {
	for s.free() < need {
		if s.size+2*int64(s.segmentSize) > s.options.MaxBytes {
			return ErrFull
		}
		if err := s.grow(); err != nil {
			return fmt.Errorf("allocating space for the spool: %w", err)
		}
	}
	return nil
}

// grow adds a spare segment.
func (s *Spool) grow() error {
	g := s.nextSegment()
	err := os.WriteFile(g.path, nil, 0o600)
	if err == nil {
		err = s.withFile(g.path, s.fill)
	}
	if err != nil {
		return errors.Join(err, remove(g.path))
	}
	s.spares, s.size = append(s.spares, g), s.size+int64(g.size)
	return nil
}

// nextSegment chooses a name that sorts last, and that no other process uses.
func (s *Spool) nextSegment() *segment {
	s.number++
	name := fmt.Sprintf("%016x-%s%s", s.number, s.instance, segmentSuffix)
	return &segment{path: filepath.Join(s.options.Dir, name), size: s.segmentSize, written: segmentHeader, uploaded: segmentHeader}
}

// fill writes zeros. Small pieces keep the page cache's folios small, and so the later writes cheap.
func (s *Spool) fill(f file) error {
	zeros := make([]byte, 16<<10)
	for at := 0; at < s.segmentSize; at += len(zeros) {
		if _, err := f.WriteAt(zeros[:min(len(zeros), s.segmentSize-at)], int64(at)); err != nil {
			return err
		}
	}
	return nil
}

// retire removes the oldest segment, which a node has completely. Its open calls and orphans reach the disk again first.
func (s *Spool) retire(g *segment) error {
	if err := s.carry(g); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return err
	}
	s.syncing.Lock()
	defer s.syncing.Unlock()
	recycled := filepath.Join(s.options.Dir, recycledFile)
	// If a power cut brought this segment back without the next one, its finished calls would look open.
	if err := errors.Join(unlessMissing(os.Rename(g.path, recycled)), s.lock.Sync()); err != nil {
		return err
	}
	s.mu.Lock()
	reuse := g.size == s.segmentSize && s.free() < 2*s.segmentSize && s.size <= s.options.MaxBytes
	s.mu.Unlock()
	// Reuse keeps the space on a full disk, and spares calls the wait for an allocation.
	reuse = reuse && s.withFile(recycled, func(f file) error { return errors.Join(s.fill(f), f.Sync()) }) == nil

	s.mu.Lock()
	defer s.mu.Unlock()
	s.segments = s.segments[1:]
	if spare := s.nextSegment(); reuse && os.Rename(recycled, spare.path) == nil {
		s.spares = append(s.spares, spare)
		return nil
	}
	s.size -= int64(g.size)
	return remove(recycled)
}

// carry copies a segment's open calls and orphans to the end of the log.
func (s *Spool) carry(g *segment) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.flush(); err != nil {
		return err
	}
	now := s.orNow(0)
	for c := range s.held {
		switch {
		case c.segment != g:
		case c.Type == callrecord.TypeOpen:
			s.queue = append(s.queue, c)
		case now < c.Time.Add(orphanLifetime):
			c.Type = callrecord.TypeOrphan
			s.queue = append(s.queue, c)
		default:
			delete(s.held, c)
		}
	}
	err := s.flush()
	s.queue = s.queue[:0] // the next attempt finds the remaining calls again
	return err
}
