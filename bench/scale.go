package bench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/machine"
	"github.com/deputy-id/deputy/revocation"
)

// ScaleOptions describe a large store and its measurement. Zero values select the defaults.
type ScaleOptions struct {
	Agents, Delegations, Revocations int

	Batch  int           // objects in one log command
	Rounds int           // in which the full and the empty store alternate
	Round  time.Duration // length of each
	Tokens int           // distinct tokens to verify
	Logger *slog.Logger
}

// Defaults and bounds of ScaleOptions.
const (
	DefaultScaleAgents      = 100_000
	DefaultScaleDelegations = 1_000_000
	DefaultScaleRevocations = 1_000_000
	DefaultScaleBatch       = 500
	DefaultScaleRounds      = 40
	DefaultScaleRound       = 100 * time.Millisecond
	DefaultScaleTokens      = 1 << 14 // more than the nearest CPU caches hold

	maxScaleObjects = 50_000_000
)

func (o *ScaleOptions) check() error {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if err := errors.Join(
		boundOption("agents", &o.Agents, DefaultScaleAgents, 1, maxScaleObjects),
		boundOption("delegations", &o.Delegations, DefaultScaleDelegations, 1, maxScaleObjects),
		boundOption("revocations", &o.Revocations, DefaultScaleRevocations, 1, maxScaleObjects),
		boundOption("batch", &o.Batch, DefaultScaleBatch, 1, fsm.MaxBatch),
		boundOption("rounds", &o.Rounds, DefaultScaleRounds, 1, MaxRounds),
		boundOption("a round", &o.Round, DefaultScaleRound, 10*time.Millisecond, time.Hour),
		boundOption("tokens", &o.Tokens, DefaultScaleTokens, 1, DefaultScaleTokens),
	); err != nil {
		return err
	}
	return o.require("memory", o.memoryNeed(), machine.AvailableMemory())
}

// memoryNeed estimates the peak: two stores during the restore, and garbage. The sizes are measured heap bytes,
// rounded up. A delegation includes its share of a principal.
func (o *ScaleOptions) memoryNeed() int64 {
	return (32<<20 + int64(o.Agents)*950 + int64(o.Delegations)*290 + int64(o.Revocations)*64) * 5 / 2
}

// require refuses a run that does not fit the machine. An available amount of 0 means unknown.
func (o *ScaleOptions) require(what string, need, available int64) error {
	o.Logger.Info(what, "needed", report.Bytes(need), "available", report.Bytes(available))
	if available == 0 || need <= available {
		return nil
	}
	return fmt.Errorf("this run needs %s of %s, and %s are available; ask for fewer objects, or free some",
		report.Bytes(need), what, report.Bytes(available))
}

// Scale fills a state machine in this process with log commands, and compares it with an almost empty one.
func Scale(ctx context.Context, o ScaleOptions) (*ScaleReport, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	if available := machine.AvailableMemory(); available > 0 { // garbage must not fill the machine
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(available * 9 / 10))
	}
	s := &scaleRun{ScaleOptions: o, report: ScaleReport{
		Environment: environmentOf(), Needed: o.memoryNeed(), Batch: o.Batch, Rounds: o.Rounds, RoundMillis: o.Round.Milliseconds(),
	}}
	for _, step := range []func(context.Context) error{s.fill, s.snapshot, s.lookUp, s.mint, s.verify} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return &s.report, nil
}

type scaleRun struct {
	ScaleOptions
	stores [2]*scaleStore // the full one, and one with a single agent, principal and delegation
	report ScaleReport
}

// scaleStore is a state machine without a log.
type scaleStore struct {
	*population
	delegations int
	fsm         *fsm.FSM
	revoked     *revocation.Set
	index       uint64
}

func (s *scaleRun) newStore(agents, delegations int) *scaleStore {
	revoked := revocation.NewSet()
	return &scaleStore{
		population: newPopulation(agents, delegations, time.Now()), delegations: delegations,
		fsm: fsm.New(fsm.Options{Revocations: revoked, Logger: s.Logger}), revoked: revoked,
	}
}

// apply encodes and applies one command, as a node does. It returns the command's size and the time in Apply.
func (s *scaleStore) apply(now identity.Instant, bodies ...fsm.Body) (int, time.Duration, error) {
	data, err := fsm.Encode(fsm.Command{Time: now, By: "bench", Body: fsm.Batch{Bodies: bodies}})
	if err != nil {
		return 0, 0, err
	}
	s.index++
	start := time.Now()
	answer, _ := s.fsm.ApplyBatch([]*raft.Log{{Index: s.index, Term: 1, Type: raft.LogCommand, Data: data}})[0].(fsm.Result)
	took := time.Since(start)
	items, _ := answer.Value.([]fsm.Result)
	if len(items) != len(bodies) {
		return 0, 0, fmt.Errorf("%d results for %d objects: %v", len(items), len(bodies), answer.Err)
	}
	if i := slices.IndexFunc(items, func(r fsm.Result) bool { return r.Err != nil }); i >= 0 {
		return 0, 0, items[i].Err
	}
	return len(data), took, nil
}

// endedSession returns the handle of a session that began in the hour before the given time.
func (p *population) endedSession(at identity.Instant) identity.Handle {
	return identity.SessionHandle(p.idAt(identity.PrefixSession, at.Add(-time.Duration(p.random.Int64N(int64(time.Hour))))))
}

func (s *scaleRun) fill(ctx context.Context) error {
	full, empty := s.newStore(s.Agents, s.Delegations), s.newStore(1, 1)
	s.stores = [2]*scaleStore{full, empty}
	var now identity.Instant
	for _, stage := range []struct {
		kind  string
		count int
		body  func(n int) fsm.Body
	}{
		// Revocations spread over the last day, so that their ids and times vary as in production. The last one happens now.
		{"revocation", s.Revocations, func(n int) fsm.Body {
			now = full.now.Add(-24 * time.Hour / time.Duration(s.Revocations) * time.Duration(s.Revocations-1-n))
			return fsm.Revoke{Handles: []identity.Handle{full.endedSession(now)}, Reason: fmt.Sprintf("INC-%d", n*50/s.Revocations)}
		}},
		{"agent", s.Agents, func(n int) fsm.Body { return fsm.CreateAgent{Agent: full.agent(n)} }},
		{"principal", full.principals, func(n int) fsm.Body { return fsm.CreatePrincipal{Principal: full.principal(n)} }},
		{"delegation", s.Delegations, func(n int) fsm.Body { return fsm.CreateDelegation{Delegation: full.delegation(n)} }},
	} {
		s.Logger.Info("filling the store", "kind", stage.kind, "count", stage.count)
		before, logged, applying := collectedHeap().HeapAlloc, 0, time.Duration(0)
		for from := 0; from < stage.count; from += s.Batch {
			bodies := make([]fsm.Body, min(s.Batch, stage.count-from))
			for i := range bodies {
				bodies[i] = stage.body(from + i)
			}
			size, took, err := full.apply(now, bodies...)
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return fmt.Errorf("filling the store with %ss: %w", stage.kind, err)
			}
			logged, applying = logged+size, applying+took
		}
		s.report.HeapBytes = collectedHeap().HeapAlloc
		count := float64(stage.count)
		s.report.Objects = append(s.report.Objects, Objects{
			Kind: stage.kind, Count: stage.count, Bytes: (float64(s.report.HeapBytes) - float64(before)) / count,
			LogSize: float64(logged) / count, Rate: count / applying.Seconds(),
		})
	}
	token := fsm.CreateAPIToken{APIToken: full.runtime()}
	_, _, errFull := full.apply(now, token)
	_, _, errEmpty := empty.apply(empty.now, token, fsm.CreateAgent{Agent: empty.agent(0)},
		fsm.CreatePrincipal{Principal: empty.principal(0)}, fsm.CreateDelegation{Delegation: empty.delegation(0)})
	return errors.Join(errFull, errEmpty)
}

// collectedHeap returns the heap's statistics without garbage. The second collection frees what finalizers released.
func collectedHeap() (stats runtime.MemStats) {
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats
}

// snapshot takes, writes and restores a snapshot.
func (s *scaleRun) snapshot(context.Context) (err error) {
	s.Logger.Info("taking snapshots")
	var taken raft.FSMSnapshot
	calls := make([]float64, 9)
	for i := range calls {
		start := time.Now()
		if taken, err = s.stores[0].fsm.Snapshot(); err != nil {
			return fmt.Errorf("taking a snapshot: %w", err)
		}
		calls[i] = milliseconds(time.Since(start))
		defer taken.Release()
	}
	s.report.SnapshotCall.Median, s.report.SnapshotCall.Max = result.Median(calls), slices.Max(calls)

	file, err := os.CreateTemp("", "deputy-bench-snapshot-")
	if err != nil {
		return fmt.Errorf("creating the snapshot file: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	start := time.Now()
	if err = taken.Persist(fileSink{bufio.NewWriterSize(file, 1<<16)}); err == nil {
		s.report.SnapshotBytes, err = file.Seek(0, io.SeekCurrent)
	}
	if err != nil {
		return fmt.Errorf("writing the snapshot: %w", err)
	}
	s.report.PersistMillis = milliseconds(time.Since(start))

	restored, start := s.newStore(1, 1).fsm, time.Now()
	if err := restored.Restore(io.NopCloser(bufio.NewReaderSize(io.NewSectionReader(file, 0, s.report.SnapshotBytes), 1<<16))); err != nil {
		return fmt.Errorf("restoring the snapshot: %w", err)
	}
	s.report.RestoreMillis = milliseconds(time.Since(start))
	if got, want := restored.View().Counts(), s.stores[0].fsm.View().Counts(); got != want {
		return fmt.Errorf("the restored store counts %+v instead of %+v", got, want)
	}
	return nil
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// fileSink is a raft.SnapshotSink without checksum and fsync.
type fileSink struct{ *bufio.Writer }

func (s fileSink) Close() error  { return s.Flush() }
func (s fileSink) ID() string    { return "bench" }
func (s fileSink) Cancel() error { return nil }
