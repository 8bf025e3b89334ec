package spool

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/internal/callrecord"
)

// rig is a spool folder on a disk that can fail, and a node that keeps what it receives.
type rig struct {
	Options
	t *testing.T

	nodeDown, diskFull, writesFail, syncsFail atomic.Bool

	mu      sync.Mutex
	records []callrecord.Record
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t}
	c, err := client.New(client.Options{Addresses: []string{"127.0.0.1:1"}, Transport: r})
	require.NoError(t, err)
	r.Options = Options{Dir: t.TempDir(), MaxBytes: minBytes, Client: c, Gateway: "g1", openFile: func(path string) (file, error) {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		return faultyFile{f, r}, err
	}}
	return r
}

func (r *rig) RoundTrip(request *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.nodeDown.Load() {
		w.WriteHeader(http.StatusUnauthorized)
		return w.Result(), nil
	}
	body, _ := io.ReadAll(request.Body)
	batch, err := callrecord.ParseBatch(string(body))
	if !assert.NoError(r.t, err) {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, item := range batch.Items {
		var record callrecord.Record
		if record.Parse(item.Data) == nil {
			r.records = append(r.records, record)
		}
	}
	err = json.NewEncoder(w).Encode(wire.CallRecordsReceipt{Node: "n1"})
	return w.Result(), err
}

// received returns the call ids of the records with the type and reason.
func (r *rig) received(kind callrecord.Type, reason string) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, record := range r.records {
		if record.Type == kind && record.Reason == reason {
			ids = append(ids, record.ID)
		}
	}
	return ids
}

func (r *rig) open() *Spool { return mustOpen(r.t, r.Options) }

func (r *rig) content() (all []byte) { return contentOf(r.t, r.Dir) }

type faultyFile struct {
	*os.File
	rig *rig
}

func (f faultyFile) WriteAt(b []byte, at int64) (int, error) {
	if f.rig.writesFail.Load() {
		n, _ := f.File.WriteAt(b[:len(b)/2], at)
		return n, syscall.EIO
	}
	if f.rig.diskFull.Load() {
		if info, err := f.Stat(); err != nil || at+int64(len(b)) > info.Size() {
			return 0, syscall.ENOSPC
		}
	}
	return f.File.WriteAt(b, at)
}

func (f faultyFile) Sync() error {
	if f.rig.syncsFail.Load() {
		return syscall.EIO
	}
	return nil
}

func mustOpen(t testing.TB, o Options) *Spool {
	t.Helper()
	s, err := Open(o)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, s.Close(context.Background())) })
	return s
}

// crash releases the folder and writes nothing more.
func (s *Spool) crash() {
	s.closed = true
	s.seal()
	s.lock.Close()
}

func decision(id string) *Decision {
	return &Decision{ID: id, Application: "files", Tool: "read_file", RequiredScope: "files.read", Claims: &client.Claims{SessionID: "ses_1"}}
}

func start(t testing.TB, s *Spool, id string) Ticket {
	ticket, err := s.Start(decision(id))
	require.NoError(t, err)
	return ticket
}

func contentOf(t *testing.T, dir string) (all []byte) {
	paths, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	for _, path := range paths {
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		all = append(all, content...)
	}
	return all
}
