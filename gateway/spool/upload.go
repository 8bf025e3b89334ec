package spool

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/internal/callrecord"
)

// batchBytes lets a batch arrive within the client's timeout at 1 Mbit/s.
const batchBytes = 384 << 10

// upload sends the records that are written now, and removes finished segments.
func (s *Spool) upload(ctx context.Context) error {
	s.mu.Lock()
	if s.failed == nil {
		_ = s.flush() // Err reports a failure
	}
	segments := slices.Clone(s.segments)
	s.mu.Unlock()
	var kept error // a disk that fails to write must not keep readable records from the nodes
	for _, g := range segments {
		s.mu.Lock()
		end, finished := g.written, g != s.active
		s.mu.Unlock()
		for g.uploaded < end {
			if err := s.send(ctx, g, end); err != nil {
				s.metrics.failures.Inc()
				return err
			}
		}
		if kept == nil && finished && end > segmentHeader { // rotate reuses an empty segment
			kept = s.retire(g)
		}
	}
	return kept
}

// send uploads a segment's next batch, and notes the progress in its header.
func (s *Spool) send(ctx context.Context, g *segment, end int) error {
	s.content = slices.Grow(s.content[:0], end)[:end]
	read := 0
	err := s.withFile(g.path, func(f file) (err error) {
		read, err = f.ReadAt(s.content, 0)
		return err
	})
	if unlessMissing(err) != nil && !errors.Is(err, io.EOF) {
		return err
	}
	clear(s.content[read:]) // a missing or truncated file counts as damage
	batch, next := s.nextBatch(g)
	if len(batch.Items) > 0 {
		receipt, err := s.options.Client.UploadCallRecords(ctx, batch.Encode())
		if err != nil {
			return err
		}
		s.metrics.uploaded.Add(float64(receipt.Stored + receipt.Repeated))
		s.reportLosses(g, batch, receipt.Refused)
	}
	s.mu.Lock()
	g.uploaded = next
	s.mu.Unlock()
	_ = s.withFile(g.path, func(f file) error { return writeHeader(f, next) }) // at worst, the next process repeats the batch
	return nil
}

// nextBatch collects records from s.content, and each of their sessions once. It returns the position after them.
func (s *Spool) nextBatch(g *segment) (batch *callrecord.Batch, next int) {
	batch = &callrecord.Batch{Gateway: s.options.Gateway, Segment: strings.TrimSuffix(filepath.Base(g.path), segmentSuffix)}
	size, sessions := 0, map[uint64]bool{0: true}
	add := func(position int, item string) {
		batch.Items = append(batch.Items, callrecord.Item{Position: uint64(position), Data: item})
		size += len(item)
	}
	var r callrecord.Record
	for f := range frames(s.content[g.uploaded:], g.uploaded) {
		switch {
		case size >= batchBytes || len(batch.Items)+2 > callrecord.MaxItems:
			return batch, f.position
		case callrecord.TypeOf(f.item) == callrecord.TypeSession:
		case r.Parse(f.item) != nil:
			r = callrecord.Record{Type: callrecord.TypeDamage, Status: uint64(f.end - f.position)}
			add(f.position, string(r.Append(nil)))
		case r.Type != callrecord.TypeOpen && r.Type != callrecord.TypeOrphan:
			if !sessions[r.Session] {
				sessions[r.Session] = true
				if item := s.sessionAt(r.Session); item != "" {
					add(int(r.Session), item)
				}
			}
			add(f.position, f.item)
		}
	}
	return batch, len(s.content)
}

// sessionAt returns a session's item from s.content, or "" if it is damaged.
func (s *Spool) sessionAt(position uint64) string {
	rest := s.content[min(position, uint64(len(s.content))):]
	if n := frameLength(rest, int(position)); n > 0 && callrecord.Type(rest[frameHeader]) == callrecord.TypeSession {
		return string(rest[frameHeader:n])
	}
	return ""
}

// reportLosses logs what the audit trail lacks of a batch. The log line is the only remaining copy of a refused record.
func (s *Spool) reportLosses(g *segment, batch *callrecord.Batch, refused []uint64) {
	for _, item := range batch.Items {
		var r callrecord.Record
		damaged := callrecord.TypeOf(item.Data) == callrecord.TypeDamage
		if !damaged && !slices.Contains(refused, item.Position) || r.Parse(item.Data) != nil {
			continue
		}
		if damaged {
			s.reportDamage(g.path, int(item.Position), int(item.Position+r.Status))
			continue
		}
		var of callrecord.Session
		_ = of.Parse(s.sessionAt(r.Session)) // a refusal may have no session
		s.metrics.refused.Inc()
		s.options.Logger.Error("a node refused a call record; check the applications of the gateway's API token",
			"call", r.ID, "at", r.Time, "application", r.Application, "tool", r.Tool, "session", of.ID, "agents", of.Agents, "principal", of.Principal,
			"allowed", r.Type != callrecord.TypeRefused, "ended", r.Type == callrecord.TypeOutcome, "reason", r.Reason, "status", r.Status)
	}
}

func (s *Spool) reportDamage(path string, from, to int) {
	s.metrics.damaged.Add(float64(to - from))
	s.options.Logger.Error("the spool has unreadable bytes; check the disk, unless the machine crashed", "file", path, "offset", from, "bytes", to-from)
}
