// Package spool keeps the records of a gateway's calls on disk until a node has them. A call starts only after its record is
// written, but it never waits for a node or an fsync.
//
// The spool is a log of segments. Their space is allocated in advance, so a full disk refuses new calls and still takes the
// outcomes of open ones. An uploaded segment is removed once its open calls are copied to the end of the log.
package spool

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/client"
)

// Errors of a spool.
var (
	ErrInUse  = errors.New("another process uses the spool")
	ErrFull   = errors.New("the spool is full; check that the nodes accept its records, or raise spool.max_mib")
	ErrClosed = errors.New("the spool is closed")
)

const (
	defaultBytes = 1 << 30
	minBytes     = 1 << 20

	syncEvery   = 100 * time.Millisecond // a power cut loses this much, plus the duration of one fsync
	uploadEvery = 150 * time.Millisecond
	retryAfter  = time.Second
)

// Options configure a spool.
type Options struct {
	Dir        string
	MaxBytes   int64 // of all segments; at least 1 MiB; 0: 1 GiB
	Client     *client.Client
	Gateway    string // the gateway's name in records
	Logger     *slog.Logger
	Registerer prometheus.Registerer // may be nil

	openFile func(path string) (file, error) // tests inject disk faults
	now      func() time.Time
}

// Spool is safe for concurrent use.
type Spool struct {
	options     Options
	segmentSize int
	lock        *os.File
	instance    string
	previous    []string
	orphans     []Orphan
	metrics     *metrics
	content     []byte // the segment that is being uploaded

	syncing sync.Mutex // held during an fsync and while a segment is removed; taken before mu

	mu       sync.Mutex
	segments []*segment // oldest first
	active   *segment   // the last segment while it takes frames, or nil
	file     file       // of active
	spares   []*segment // allocated and empty
	number   uint64     // of the newest file
	size     int64      // of all files
	reserved int        // for the outcomes of open calls
	sessions map[string]*session
	held     map[*call]struct{} // open calls and orphans, which must outlive their segment
	queue    []*call            // calls whose current record is not written yet
	buffer   []byte
	failed   error // a write or fsync failed, and none has succeeded since
	full     error // the last allocation failed
	closed   bool
}

// Open locks the folder and recovers its content. Calls that an earlier process left open get the outcome "unknown".
func Open(o Options) (*Spool, error) {
	o.MaxBytes, o.Logger = cmp.Or(o.MaxBytes, defaultBytes), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	switch {
	case o.Dir == "" || o.Client == nil:
		return nil, errors.New("a spool needs a folder and a client")
	case o.MaxBytes < minBytes:
		return nil, fmt.Errorf("the spool's limit is %d bytes; set at least 1 MiB", o.MaxBytes)
	}
	if o.openFile == nil {
		o.openFile = openFile
	}
	if o.now == nil {
		o.now = time.Now
	}
	lock, err := lockFolder(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("opening the spool %s: %w", o.Dir, err)
	}
	s := &Spool{
		options: o, segmentSize: int(min(o.MaxBytes/16, maxSegment)), lock: lock, instance: rand.Text(),
		sessions: map[string]*session{}, held: map[*call]struct{}{},
	}
	s.metrics = newMetrics(s)
	if err = s.recover(); err == nil {
		err = s.metrics.Register(o.Registerer)
	}
	if err != nil {
		s.seal()
		return nil, errors.Join(fmt.Errorf("opening the spool %s: %w", o.Dir, err), lock.Close())
	}
	return s, nil
}

// Instance returns this process's random id.
func (s *Spool) Instance() string { return s.instance }

// Previous returns the ids of up to 16 earlier processes. The lock proves that they have ended.
func (s *Spool) Previous() []string { return s.previous }

// Orphans returns the calls that earlier processes left open.
func (s *Spool) Orphans() []Orphan { return s.orphans }

// Err returns why the spool takes no new calls now, or nil.
func (s *Spool) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refusal()
}

func (s *Spool) refusal() error {
	if s.closed {
		return ErrClosed
	}
	return cmp.Or(s.failed, s.full)
}

// Run syncs and uploads until ctx ends. It logs failures and tries again.
func (s *Spool) Run(ctx context.Context) error {
	var group sync.WaitGroup
	group.Go(func() { s.repeat(ctx, "writing", syncEvery, s.maintain) })
	s.repeat(ctx, "uploading", uploadEvery, func() error { return s.upload(ctx) })
	group.Wait()
	return nil
}

// repeat logs only the beginning and the end of a series of failures.
func (s *Spool) repeat(ctx context.Context, task string, every time.Duration, step func() error) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		err := step()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !failing:
			s.options.Logger.Error(task+" call records failed; the spool keeps trying", "error", err)
			ticker.Reset(retryAfter)
		case err == nil && failing:
			s.options.Logger.Info(task + " call records works again")
			ticker.Reset(every)
		}
		failing = err != nil
	}
}

// Close syncs, tries a last upload until ctx ends, and releases the folder. Call it after Run has returned.
// A failed upload is no error, because the next process uploads the rest.
func (s *Spool) Close(ctx context.Context) error {
	s.mu.Lock()
	again := s.closed
	s.closed = true
	s.mu.Unlock()
	if again {
		return nil
	}
	err := s.sync()
	if left := s.upload(ctx); left != nil {
		s.options.Logger.Warn("call records stay in the spool until the next start", "spool", s.options.Dir, "error", left)
	}
	s.metrics.Unregister()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seal()
	for _, spare := range s.spares {
		err = errors.Join(err, remove(spare.path))
	}
	return errors.Join(err, s.lock.Close())
}
