package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/cluster"
)

const (
	raftLeadsPath = "/leads" // 200 at the leader, 503 elsewhere
	raftDrivePath = "/drive" // goroutines apply commands for a while; any other path applies one command

	maxRaftTurn      = 30 * time.Second
	maxRaftCommand   = 64 << 10
	raftApplyTimeout = 10 * time.Second
)

// raftSpec configures a member of bare raft. A raft.Configuration follows it when all addresses are known.
type raftSpec struct {
	ID, Dir               string
	Members, CommandBytes int
}

// raftMember is a member of bare raft in a child process.
type raftMember struct {
	Raft, HTTP string // addresses
	process    *process
}

// startBareRaft starts a cluster and returns its members, the leader first.
func (b *testbed) startBareRaft(ctx context.Context, count, commandBytes int) (_ []raftMember, err error) {
	members := make([]raftMember, count)
	var peers raft.Configuration
	for i := range members {
		m, id := &members[i], fmt.Sprintf("raft-%d", i+1)
		spec := raftSpec{ID: id, Dir: filepath.Join(b.dir, id), Members: count, CommandBytes: commandBytes}
		if m.process, err = b.start(ctx, child{args: []string{"raft-server"}, spec: spec}, m); err != nil {
			return nil, err
		}
		b.onClose(m.process.kill)
		peers.Servers = append(peers.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(m.Raft)})
	}
	// One member bootstraps the cluster. The others get the configuration through the log.
	if err := json.NewEncoder(members[0].process.stdin).Encode(peers); err != nil {
		return nil, fmt.Errorf("sending bare raft its members: %w", err)
	}
	return members, await(ctx, "a leader of bare raft", func(ctx context.Context) bool {
		for i, m := range members {
			if _, err := fetch(ctx, "http://"+m.HTTP+raftLeadsPath, 0); err == nil {
				members[0], members[i] = m, members[0]
				return true
			}
		}
		return false
	})
}

// drive lets callers in the member's process apply commands.
func (m *raftMember) drive(ctx context.Context, callers int, length time.Duration) (*load.Sample, error) {
	body, err := fetch(ctx, fmt.Sprintf("http://%s%s?callers=%d&ms=%d", m.HTTP, raftDrivePath, callers, length.Milliseconds()), length+raftApplyTimeout)
	var s result.Subject
	if err := cmp.Or(err, json.Unmarshal(body, &s)); err != nil {
		return nil, err
	}
	latency, err := s.Latency.Decode()
	t := load.NewTally(writeRaw)
	t.Counts, t.Errors, t.Latency = s.Counts, s.Errors, cmp.Or(latency, t.Latency)
	return &load.Sample{Operations: []*load.Tally{t}, Elapsed: time.Duration(s.Seconds * float64(time.Second))}, err
}

// ServeRaft is the child process for a member of bare raft, the ceiling of writes: hashicorp/raft over boltdb with the
// cluster's settings, plain TCP, and a state machine that does nothing. The parent discards its data, so nothing is closed.
func ServeRaft(ctx context.Context, in io.Reader, out io.Writer) error {
	input := json.NewDecoder(io.LimitReader(in, maxSpec))
	var spec raftSpec
	if err := input.Decode(&spec); err != nil {
		return fmt.Errorf("reading the member's configuration: %w", err)
	}
	if err := within("the size of a command", spec.CommandBytes, 1, maxRaftCommand); err != nil {
		return err
	}
	node, raftAddress, err := spec.open()
	if err != nil {
		return fmt.Errorf("opening bare raft: %w", err)
	}
	address, stop, err := serveLoopback((&bareRaft{node, make([]byte, spec.CommandBytes)}).handle)
	if err != nil {
		return err
	}
	defer stop()
	if err := json.NewEncoder(out).Encode(raftMember{Raft: string(raftAddress), HTTP: address}); err != nil {
		return fmt.Errorf("writing the addresses: %w", err)
	}
	var peers raft.Configuration
	if input.Decode(&peers) == nil { // only the first member gets them
		if err := node.BootstrapCluster(peers).Error(); err != nil {
			return fmt.Errorf("bootstrapping bare raft: %w", err)
		}
	}
	awaitParent(ctx, in)
	return nil
}

func (s *raftSpec) open() (*raft.Raft, raft.ServerAddress, error) {
	logger := hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Error, Output: os.Stderr})
	config, transportConfig := cluster.Tuning{}.RaftConfig(s.ID, s.Members), cluster.TransportConfig()
	config.Logger, transportConfig.Logger = logger, logger
	transport, err := raft.NewTCPTransportWithConfig("127.0.0.1:0", nil, transportConfig)
	if err != nil {
		return nil, "", err
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(s.Dir, 1, logger) // creates the folder
	if err != nil {
		return nil, "", err
	}
	disk, err := cluster.OpenBareLog(filepath.Join(s.Dir, "raft.db"))
	if err != nil {
		return nil, "", err
	}
	cached, err := cluster.CachedLog(disk)
	if err != nil {
		return nil, "", err
	}
	node, err := raft.NewRaft(config, emptyFSM{}, cached, disk, snapshots, transport)
	return node, transport.LocalAddr(), err
}

// bareRaft is the HTTP interface of a member.
type bareRaft struct {
	raft    *raft.Raft
	command []byte
}

func (b *bareRaft) handle(ctx *fasthttp.RequestCtx) {
	var err error
	switch string(ctx.Path()) {
	case raftLeadsPath:
		err = b.raft.VerifyLeader().Error()
	case raftDrivePath:
		callers := min(ctx.QueryArgs().GetUintOrZero("callers"), load.MaxConnections)
		length := min(time.Duration(ctx.QueryArgs().GetUintOrZero("ms"))*time.Millisecond, maxRaftTurn)
		err = json.NewEncoder(ctx).Encode(b.drive(callers, length))
	default:
		err = b.raft.Apply(b.command, raftApplyTimeout).Error()
		ctx.SetStatusCode(fasthttp.StatusCreated)
		ctx.SuccessString("application/json", `{"applied":true}`)
	}
	if err != nil {
		ctx.Error(err.Error(), fasthttp.StatusServiceUnavailable)
	}
}

// drive runs a closed load without HTTP.
func (b *bareRaft) drive(callers int, length time.Duration) result.Subject {
	tally := load.NewTally(writeRaw)
	var group sync.WaitGroup
	start := time.Now()
	for range callers {
		group.Go(func() {
			var latencies []time.Duration // recorded afterwards, so that the tally's lock does not slow the ceiling
			for sent := time.Now(); sent.Sub(start) < length; {
				err := b.raft.Apply(b.command, raftApplyTimeout).Error()
				done := time.Now()
				if err != nil {
					tally.Record(0, result.ErrorOther)
				} else {
					latencies = append(latencies, done.Sub(sent))
				}
				sent = done
			}
			for _, latency := range latencies {
				tally.Record(latency, "")
			}
		})
	}
	group.Wait()
	return tally.Subject(time.Since(start))
}

// emptyFSM accepts batches and keeps nothing.
type emptyFSM struct{}

func (emptyFSM) Apply(*raft.Log) any                  { return nil }
func (emptyFSM) ApplyBatch(entries []*raft.Log) []any { return make([]any, len(entries)) }
func (emptyFSM) Snapshot() (raft.FSMSnapshot, error)  { return emptyFSM{}, nil }
func (emptyFSM) Restore(from io.ReadCloser) error     { return from.Close() }
func (emptyFSM) Persist(sink raft.SnapshotSink) error { return sink.Close() }
func (emptyFSM) Release()                             {}

var _ raft.BatchingFSM = emptyFSM{}
