package audit

import (
	"context"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/virtualtime"
)

func TestRecordsNobodyWaitsForAreWrittenSoon(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		l := openLog(t, testOptions(t.TempDir()))
		before, _ := l.Last()
		_, err := l.Queue(t.Context(), numbered(1))
		require.NoError(t, err)
		_, err = l.Queue(t.Context(), numbered(2))
		require.NoError(t, err)
		virtualtime.Wait()
		after, _ := l.Last()
		require.Equal(t, before+2, after)
		closeLog(t, l)
	})
}

// Records that arrive during a write need no timer to be written next.
func TestWaitersAreServedRightAfterASlowWrite(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		o, d := withDisk(t.TempDir())
		l := openLog(t, o)
		gate := make(chan struct{})
		d.set(func(d *disk) { d.gate = gate })
		done := make(chan error, 3)
		for i := range 3 {
			go func() { done <- l.Append(context.Background(), numbered(i)) }()
			virtualtime.Wait()
		}
		require.Empty(t, done, "the disk blocks the write")
		began := time.Now()
		close(gate)
		for range 3 {
			require.NoError(t, <-done)
		}
		require.Zero(t, time.Since(began))
		closeLog(t, l)
		requireWhole(t, o.Dir)
	})
}

func TestCheckpointIsMadeInTime(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		o := testOptions(t.TempDir())
		o.CheckpointEvery = 10 * time.Second
		l := openLog(t, o)
		for range 3 {
			time.Sleep(time.Minute) // the writer sleeps for an hour, as there is nothing to do
			ticket, err := l.Queue(t.Context(), numbered(1))
			require.NoError(t, err)
			sequence, err := ticket.Wait(t.Context())
			require.NoError(t, err)
			time.Sleep(o.CheckpointEvery)
			virtualtime.Wait()
			checkpoint, ok := l.Checkpoint()
			require.True(t, ok)
			require.GreaterOrEqual(t, checkpoint.Through, sequence)
		}
		closeLog(t, l)
	})
}

func TestWriterTriesAgainAfterAFailure(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		o, d := withDisk(t.TempDir())
		l := openLog(t, o)
		appendAll(t, l, 0, 2)
		d.set(func(d *disk) { d.writeErr = os.ErrPermission })
		require.ErrorIs(t, l.Append(t.Context(), numbered(2)), ErrWrite)
		require.Error(t, l.Failing())
		d.set(func(d *disk) { d.writeErr = nil })
		time.Sleep(probeAfter)
		virtualtime.Wait()
		require.NoError(t, l.Failing())
		closeLog(t, l)
	})
}

func TestABlockedWriteHoldsNoCallerBeyondItsDeadline(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		o, d := withDisk(t.TempDir())
		l := openLog(t, o)
		gate := make(chan struct{})
		d.set(func(d *disk) { d.gate = gate })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		err := l.Append(ctx, numbered(1))
		require.ErrorIs(t, err, ErrUnknown)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(began))
		close(gate)
		closeLog(t, l)
	})
}

func TestABlockedSyncHoldsNoCallerBeyondItsDeadline(t *testing.T) {
	r := numbered(1)
	r.Detail = strings.Repeat("x", 900)
	try := func(l *Log) error {
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		return l.Append(ctx, r)
	}
	for name, syncs := range map[string]func(t *testing.T, l *Log) error{
		"of a disk that hangs": func(t *testing.T, l *Log) error {
			require.NoError(t, try(l))
			eventually(t, "a sync that takes far too long", func() bool { return l.syncer.unsynced(time.Now()) > maxUnsynced })
			return try(l)
		},
		"before the next segment": func(t *testing.T, l *Log) error {
			for range minSegmentBytes / len(r.Detail) {
				if err := try(l); err != nil {
					return err
				}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			o, d := withDisk(t.TempDir())
			o.SegmentBytes = minSegmentBytes
			l := openLog(t, o)
			gate := make(chan struct{})
			d.set(func(d *disk) { d.syncGate = gate })
			rescue := time.AfterFunc(20*time.Second, func() { close(gate) }) // the caller would wait for good
			err := syncs(t, l)
			require.True(t, rescue.Stop())
			close(gate)
			require.ErrorIs(t, err, ErrUnknown)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			closeLog(t, l)
			requireWhole(t, o.Dir)
		})
	}
}

func TestFullQueueIsEmptiedAtOnce(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		for _, full := range []Full{FullBlock, FullDropAndCount} {
			o := testOptions(t.TempDir())
			o.QueueRecords, o.Full = 4, full
			l := openLog(t, o)
			before, _ := l.Last()
			began := time.Now()
			for i := range 4 * o.QueueRecords {
				_, err := l.Queue(t.Context(), numbered(i))
				require.NoError(t, err)
				virtualtime.Wait()
			}
			require.Zero(t, time.Since(began))
			after, _ := l.Last()
			require.Greater(t, after, before+3*uint64(o.QueueRecords))
			require.Zero(t, countKind(t, o.Dir, KindDropped))
			closeLog(t, l)
		}
	})
}

func TestManyCallersOfOneProcessorShareTheirWrites(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	o := testOptions(t.TempDir())
	registry := prometheus.NewRegistry()
	o.Registerer = registry
	l := openLog(t, o)
	const callers, each = 64, 50
	var group sync.WaitGroup
	for range callers {
		group.Go(func() {
			for i := range each {
				if err := l.Append(context.Background(), numbered(i)); err != nil {
					t.Error(err)
				}
				runtime.Gosched() // what a caller does next is for somebody else
			}
		})
	}
	group.Wait()
	batches := histogram(t, registry, "deputy_audit_batch_records")
	require.Equal(t, callers*each, int(batches.GetSampleSum()))
	require.Less(t, int(batches.GetSampleCount()), callers*each/4)
	closeLog(t, l)
}

func histogram(t *testing.T, registry *prometheus.Registry, name string) *dto.Histogram {
	t.Helper()
	families, err := registry.Gather()
	require.NoError(t, err)
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetHistogram()
		}
	}
	require.Fail(t, "no such metric", name)
	return nil
}
