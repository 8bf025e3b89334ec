package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// RestartOptions describe the data folder of a restart.
type RestartOptions struct {
	ScaleOptions
	Binary string // deputy itself
	Folder string // parent of the temporary data folders; "": the system's
}

// RestartReport describes the restart of a server with a full data folder.
type RestartReport struct {
	Environment   result.Environment `json:"environment"`
	Agents        int                `json:"agents"`
	Delegations   int                `json:"delegations"`
	Revocations   int                `json:"revocations"`
	Loaded        []Loaded           `json:"loaded"`
	SnapshotBytes int64              `json:"snapshot_bytes"` // of the latest
	LogBytes      int64              `json:"log_bytes"`
	TailEntries   uint64             `json:"tail_entries"` // of the log after the snapshot
	Seconds       float64            `json:"restart_seconds"`
	Target        float64            `json:"target_seconds"`
	Resident      int64              `json:"resident_bytes"` // when the server is ready
	Peak          int64              `json:"height_bytes"`   // until then
	Workloads     []WorkloadAtSize   `json:"workloads"`
}

// WorkloadAtSize compares requests per second over HTTP.
type WorkloadAtSize struct {
	Workload Workload `json:"workload"`
	FullToEmpty
}

const (
	restartTarget      = 120.0 // seconds
	restartConnections = 32
	revokeCallers      = 8
	revokeBatch        = 1000
)

// Restart fills a server through its API, kills it, and times its next start. Then it compares it with an empty server.
func Restart(ctx context.Context, o RestartOptions) (_ *RestartReport, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	var servers [2]*servers // full and empty
	for i := range servers {
		if servers[i], err = startServers(ctx, setup{Host: Host{Binary: o.Binary}, folder: o.Folder, count: 1}); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, servers[i].close()) }()
	}
	node := servers[0].own[0]
	// At its peak, the folder holds the log and three snapshots.
	disk := 256<<20 + int64(o.Agents)*1200 + int64(o.Delegations)*900 + int64(o.Revocations)*550
	if err := o.require("disk in "+node.spec.DataDir, disk, freeDisk(node.spec.DataDir)); err != nil {
		return nil, err
	}
	r := &RestartReport{Environment: environmentOf(), Agents: o.Agents, Delegations: o.Delegations, Revocations: o.Revocations, Target: restartTarget}
	if r.Loaded, err = o.fillServer(ctx, servers[0].Client); err != nil {
		return nil, err
	}
	status, err := servers[0].Client.Freshness(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the applied index: %w", err)
	}
	node.kill()
	if err := r.readFolder(node.spec.DataDir, status.AppliedIndex); err != nil {
		return nil, fmt.Errorf("reading the data folder: %w", err)
	}
	o.Logger.Info("restarting", "snapshot", report.Bytes(r.SnapshotBytes), "later_log_entries", r.TailEntries)
	began := time.Now()
	if err := servers[0].launch(ctx, node, readyTimeout); err != nil {
		return nil, err
	}
	r.Seconds, r.Resident, r.Peak = time.Since(began).Seconds(), processBytes(node.pid(), "VmRSS:"), processBytes(node.pid(), "VmHWM:")

	for _, workload := range []Workload{WorkloadMint, WorkloadIntrospect} {
		o.Logger.Info("comparing the full and the empty server", "workload", workload)
		// HTTP needs longer rounds than calls in one process.
		rates, err := measurePair(max(1, o.Rounds/4), func(side int) (float64, error) {
			run, err := Drive(ctx, DriveOptions{
				Workload: string(workload), Remote: Remote{Client: servers[side].Client, Token: servers[side].Token},
				Closed: true, Connections: restartConnections, Duration: 5 * o.Round, WarmUp: o.Round,
			})
			if err != nil {
				return 0, err
			}
			if s := run.Subjects[0]; s.Counts.Failed > 0 {
				return 0, fmt.Errorf("%s failed: %v", workload, s.Errors)
			}
			return run.Subjects[0].Rate, nil
		})
		if err != nil {
			return nil, err
		}
		r.Workloads = append(r.Workloads, WorkloadAtSize{workload, rates.compare(0, ScaleTarget)})
	}
	return r, nil
}

func (o *ScaleOptions) fillServer(ctx context.Context, api *client.Client) ([]Loaded, error) {
	loaded, err := Load(ctx, LoadOptions{Client: api, Agents: o.Agents, Delegations: o.Delegations, Logger: o.Logger})
	if err != nil {
		return nil, err
	}
	o.Logger.Info("revoking", "count", o.Revocations)
	people, began := newPopulation(1, 1, time.Now()), time.Now()
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(revokeCallers)
	for left := o.Revocations; left > 0 && running.Err() == nil; left -= revokeBatch {
		handles := make([]identity.Handle, min(left, revokeBatch))
		for i := range handles {
			handles[i] = people.endedSession(people.now)
		}
		group.Go(func() error {
			_, err := api.RevokeHandles(running, handles, "INC-42")
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, fmt.Errorf("revoking sessions: %w", err)
	}
	took := time.Since(began).Seconds()
	return append(loaded.Stages, Loaded{Kind: "revocation", Created: o.Revocations, Seconds: took, Rate: float64(o.Revocations) / took}), ctx.Err()
}

// readFolder records what the next start has to read. Like a start, it ignores a half-written snapshot.
func (r *RestartReport) readFolder(folder string, applied uint64) error {
	log, errLog := os.Stat(filepath.Join(folder, "raft.db"))
	store, err := raft.NewFileSnapshotStore(folder, 1, io.Discard)
	if err = errors.Join(errLog, err); err != nil {
		return err
	}
	r.LogBytes, r.TailEntries = log.Size(), applied
	latest, err := store.List()
	if len(latest) > 0 {
		r.SnapshotBytes, r.TailEntries = latest[0].Size, applied-min(applied, latest[0].Index)
	}
	return err
}

// processBytes reads a memory field of a process. It returns 0 on systems without /proc.
func processBytes(pid int, field string) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, value, _ := strings.Cut(string(status), field)
	var kib int64
	_, _ = fmt.Sscan(value, &kib)
	return kib << 10
}

// Met reports whether all targets are met.
func (r *RestartReport) Met() bool {
	return r.Seconds <= r.Target && !slices.ContainsFunc(r.Workloads, func(w WorkloadAtSize) bool { return !w.Met })
}

// WriteTable writes the report for a terminal.
func (r *RestartReport) WriteTable(w io.Writer) error {
	var d report.Document
	d.Environment(&r.Environment)
	t := d.Table("One server, filled through its API and then killed", 1, "Kind", "Created", "Seconds", "Created/s")
	for _, l := range r.Loaded {
		t.Row(l.Kind, l.Created, l.Seconds, l.Rate)
	}
	d.Line("On disk: snapshot %s, log %s, %d entries after the snapshot.", report.Bytes(r.SnapshotBytes), report.Bytes(r.LogBytes), r.TailEntries)
	d.Line("Restart until ready: %.1f s; target %.0f s: %s.", r.Seconds, r.Target, report.Met(r.Seconds <= r.Target))
	d.Line("Resident memory: %s, peak %s.", report.Bytes(r.Resident), report.Bytes(r.Peak))
	t = speedTable(&d, "Over HTTP, closed loop")
	for _, l := range r.Workloads {
		l.row(t, string(l.Workload))
	}
	return d.WriteText(w)
}
