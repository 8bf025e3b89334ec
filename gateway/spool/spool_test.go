package spool

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/internal/callrecord"
)

// longID fills segments with few calls.
func longID(i int) string { return fmt.Sprintf("%0300d", i) }

func TestFullSpoolRefusesCallsAndTakesOutcomes(t *testing.T) {
	for name, want := range map[string]error{"limit": ErrFull, "disk": syscall.ENOSPC} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			s := r.open()
			r.diskFull.Store(name == "disk")
			var tickets []Ticket
			for i := range 10_000 {
				ticket, err := s.Start(decision(longID(i)))
				if err != nil {
					break
				}
				tickets = append(tickets, ticket)
			}
			require.ErrorIs(t, s.Err(), want)
			require.NotEmpty(t, tickets)
			for _, ticket := range tickets {
				s.Finish(ticket, Outcome{Reason: longID(0)})
			}
			r.nodeDown.Store(true)
			require.Error(t, s.upload(t.Context()))
			require.LessOrEqual(t, len(r.content()), minBytes)
			s.crash()

			s = r.open()
			require.Empty(t, s.Orphans())
			r.nodeDown.Store(false)
			require.NoError(t, s.upload(t.Context()))
			require.Len(t, r.received(callrecord.TypeAllowed, ""), len(tickets))
			require.Len(t, r.received(callrecord.TypeOutcome, longID(0)), len(tickets))
			r.diskFull.Store(false)
			require.NoError(t, s.maintain())
			start(t, s, "again")
		})
	}
}

func TestFailingDiskRefusesCallsUntilItWorks(t *testing.T) {
	for _, name := range []string{"write", "fsync"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			fault := map[string]*atomic.Bool{"write": &r.writesFail, "fsync": &r.syncsFail}[name]
			s := r.open()
			open := start(t, s, "open")
			fault.Store(true)
			_ = s.maintain()
			for range 40 {
				_, err := s.Start(decision("refused"))
				require.ErrorIs(t, err, syscall.EIO)
				s.Finish(open, Outcome{})
				require.ErrorIs(t, s.maintain(), syscall.EIO)
			}
			require.LessOrEqual(t, len(r.content()), minBytes/2, "failures use no space")
			fault.Store(false)
			require.NoError(t, s.maintain())
			start(t, s, "later")
			require.NoError(t, s.Close(t.Context()))
			require.Equal(t, []string{"open", "later"}, r.received(callrecord.TypeAllowed, ""))
			require.Equal(t, []string{"open"}, r.received(callrecord.TypeOutcome, ""))
		})
	}
}

func TestOpenStreamOutlivesItsSegments(t *testing.T) {
	r := newRig(t)
	now := time.Now()
	r.now = func() time.Time { return now }
	s := r.open()
	start(t, s, "stream")
	const calls = 3000 // twice the spool's limit
	for i := range calls {
		s.Finish(start(t, s, longID(i)), Outcome{})
		if i%200 == 199 {
			require.NoError(t, s.upload(t.Context()))
		}
	}
	require.LessOrEqual(t, len(r.content()), minBytes/2)
	for _, orphans := range []int{1, 1, 1, 0, 0} {
		previous := s.Instance()
		s.crash()
		s = r.open()
		require.Equal(t, previous, s.Previous()[0])
		require.Len(t, s.Orphans(), orphans)
		require.NoError(t, s.upload(t.Context()))
		now = now.Add(25 * time.Minute)
	}
	require.Equal(t, []string{"stream"}, r.received(callrecord.TypeOutcome, "unknown"))
	require.Len(t, r.received(callrecord.TypeAllowed, ""), calls+1)
	require.Len(t, r.received(callrecord.TypeOutcome, ""), calls)
	require.Empty(t, r.received(callrecord.TypeDamage, ""))
}

func TestDamageIsReportedAndTheRestIsUploaded(t *testing.T) {
	r := newRig(t)
	s := r.open()
	for _, id := range []string{"a", "b", "c"} {
		require.NoError(t, s.Refuse(decision(id)))
	}
	g := s.active
	s.crash()
	whole, err := os.ReadFile(g.path)
	require.NoError(t, err)
	whole = whole[:g.written]
	recovered := func(content []byte) (records, reports int) {
		r := newRig(t)
		require.NoError(t, os.WriteFile(filepath.Join(r.Dir, filepath.Base(g.path)), content, 0o600))
		require.NoError(t, r.open().Close(t.Context()))
		return len(r.received(callrecord.TypeRefused, "")), len(r.received(callrecord.TypeDamage, ""))
	}
	for at := 0; at < len(whole); at += 3 {
		changed := bytes.Clone(whole)
		changed[at] ^= 0x41
		records, reports := recovered(changed)
		if at < segmentHeader {
			require.Equal(t, 3, records, "byte %d", at)
			continue
		}
		require.GreaterOrEqual(t, records, 2, "byte %d", at)
		require.Equal(t, 1, reports, "byte %d", at)
	}
	torn := whole[:len(whole)-10]
	for _, content := range [][]byte{torn, slices.Concat(torn, make([]byte, 100))} {
		records, reports := recovered(content)
		require.Equal(t, []int{2, 1}, []int{records, reports})
	}
}

func TestDeletedSegmentIsReported(t *testing.T) {
	r := newRig(t)
	s := r.open()
	open := start(t, s, "lost")
	require.NoError(t, os.Remove(s.active.path))
	require.Error(t, s.maintain())
	require.NoError(t, s.maintain())
	s.Finish(open, Outcome{})
	require.NoError(t, s.upload(t.Context()))
	require.Len(t, r.received(callrecord.TypeDamage, ""), 1)
	require.Equal(t, []string{"lost"}, r.received(callrecord.TypeOutcome, ""))
}

func TestSpoolOfANewerFormatIsLeftAlone(t *testing.T) {
	r := newRig(t)
	header := []byte("DSPL\x02\x00\x00\x00\x10\x00\x00\x00")
	header = binary.LittleEndian.AppendUint32(header, checksum(0, header))
	require.NoError(t, os.WriteFile(filepath.Join(r.Dir, "01-x.spool"), header, 0o600))
	_, err := Open(r.Options)
	require.ErrorContains(t, err, "has format 2")
	require.Equal(t, header, r.content())
}

func TestConcurrentCallsArriveOnce(t *testing.T) {
	r := newRig(t)
	s := r.open()
	ctx, cancel := context.WithCancel(t.Context())
	var background, callers sync.WaitGroup
	background.Go(func() { assert.NoError(t, s.Run(ctx)) })
	const each = 500 // all calls together exceed the spool's limit
	for caller := range 4 {
		callers.Go(func() {
			for i := range each {
				call := func() bool {
					ticket, err := s.Start(decision(longID(caller*each + i)))
					s.Finish(ticket, Outcome{})
					return err == nil
				}
				if !call() && !assert.Eventually(t, call, time.Minute, time.Millisecond) {
					return
				}
			}
		})
	}
	callers.Wait()
	cancel()
	background.Wait()
	require.NoError(t, s.Close(t.Context()))
	for _, kind := range []callrecord.Type{callrecord.TypeAllowed, callrecord.TypeOutcome} {
		ids := slices.Sorted(slices.Values(r.received(kind, "")))
		require.Equal(t, 4*each, len(ids))
		require.Equal(t, 4*each, len(slices.Compact(ids)))
	}
}
