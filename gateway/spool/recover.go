package spool

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/callrecord"
)

// orphanLifetime is how long the spool keeps an open call after the restart that found it. Its token's expiry does not matter,
// because a tool can continue after it.
const orphanLifetime = time.Hour

// Orphan is a call that was open when an earlier process died. Its tool may still run.
type Orphan struct {
	Handles []identity.Handle // as in Claims.Handles
	Expires identity.Instant  // later processes no longer list the call
}

// recover reads what earlier processes left. It never appends to their segments.
func (s *Spool) recover() error {
	entries, err := os.ReadDir(s.options.Dir)
	if err != nil {
		return err
	}
	calls := map[string]*call{}
	for _, entry := range entries {
		digits, _, _ := strings.Cut(entry.Name(), "-")
		number, err := strconv.ParseUint(digits, 16, 63)
		if err != nil || !strings.HasSuffix(entry.Name(), segmentSuffix) {
			continue
		}
		s.number = max(s.number, number)
		if err := s.recoverSegment(filepath.Join(s.options.Dir, entry.Name()), calls); err != nil {
			return err
		}
	}
	if err := remove(filepath.Join(s.options.Dir, recycledFile)); err != nil {
		return err
	}
	if err := s.recordInstance(); err != nil {
		return err
	}
	s.adopt(calls)
	// A full spool must open, because only its upload frees space. Err reports both failures.
	_ = s.flush()
	s.full = s.allocate(2 * maxCall)
	return nil
}

// recoverSegment applies a segment to the calls without a known outcome, and releases its unused space.
// Damaged bytes stay, so the upload reports them.
func (s *Spool) recoverSegment(path string, calls map[string]*call) error {
	if info, err := os.Stat(path); err == nil && info.Size() > maxSegment {
		return fmt.Errorf("%s is too large for a segment; move it out of the folder", path)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	format, uploaded, ok := parseHeader(content)
	used := len(bytes.TrimRight(content, "\x00"))
	switch {
	case ok && format != callrecord.Version:
		return fmt.Errorf("%s has format %d, and this version reads format %d; run the version that wrote it", path, format, callrecord.Version)
	case used <= segmentHeader:
		return remove(path)
	case !ok:
		s.reportDamage(path, 0, segmentHeader)
	}
	g := &segment{path: path, written: used}
	sessions := map[uint64]*session{}
	open := map[string]string{}
	for f := range frames(content[segmentHeader:], segmentHeader) {
		var r callrecord.Record
		switch {
		case f.item == "":
			if f.position < min(uploaded, used) {
				s.reportDamage(path, f.position, min(f.end, used)) // a node has these records, but an open call may be lost
			}
			continue
		case callrecord.TypeOf(f.item) == callrecord.TypeSession:
			sessions[uint64(f.position)] = &session{item: []byte(f.item)}
		case r.Parse(f.item) != nil || r.Type == callrecord.TypeRefused:
		case r.Type == callrecord.TypeOutcome && r.Reason != callrecord.ReasonUnknown:
			delete(open, r.ID)
			delete(calls, r.ID)
		default:
			open[r.ID] = f.item
		}
		g.written = max(g.written, f.end) // an item can end in zeros
	}
	for _, item := range open {
		c := &call{segment: g}
		_ = c.Parse(strings.Clone(item)) // parsed above; the copy lets the segment's memory go
		c.session, calls[c.ID] = sessions[c.Session], c
	}
	g.size, g.uploaded = g.written, min(max(uploaded, segmentHeader), g.written)
	s.segments, s.size = append(s.segments, g), s.size+int64(g.size)
	return os.Truncate(path, int64(g.size))
}

// adopt queues the outcome "unknown" for each open call, and lists the orphans.
func (s *Spool) adopt(calls map[string]*call) {
	now := s.orNow(0)
	for _, c := range slices.SortedFunc(maps.Values(calls), func(a, b *call) int { return cmp.Compare(a.Time, b.Time) }) {
		if c.Type == callrecord.TypeAllowed || c.Type == callrecord.TypeOpen {
			c.end(now, callrecord.ReasonUnknown)
			s.queue = append(s.queue, c)
		}
		var facts callrecord.Session
		if expires := c.Time.Add(orphanLifetime); now < expires && c.session != nil && facts.Parse(string(c.session.item)) == nil {
			s.held[c] = struct{}{}
			s.orphans = append(s.orphans, Orphan{Handles: facts.Handles, Expires: expires})
		}
	}
	if len(s.queue) > 0 {
		s.options.Logger.Warn("the previous process left calls open; their outcome is unknown", "calls", len(s.queue))
	}
}
