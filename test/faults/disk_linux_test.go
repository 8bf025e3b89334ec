package faults

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	diskMiB    = 256 // of each node's data folder
	reserveMiB = 64  // of which so much is kept for the last
	mebibyte   = int64(1) << 20
)

// smallDisks is a network whose nodes have a small disk each.
type smallDisks struct{ *network }

func (d smallDisks) place(t *testing.T, n *node) {
	t.Helper()
	d.network.place(t, n)
	require.NoError(t, os.Mkdir(n.data(), 0o700))
	require.NoError(t, syscall.Mount("tmpfs", n.data(), "tmpfs", 0, fmt.Sprintf("size=%dm,mode=0700", diskMiB)))
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(n.data(), 0)) })
	n.keys = fmt.Sprintf("disk: {reserve_mib: %d}", reserveMiB)
}

// ballast has so many MiB be left of a node's disk, or a little less: the node writes as well.
func (d smallDisks) ballast(t *testing.T, n *node, left int64) {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(n.data(), "ballast"), os.O_CREATE|os.O_RDWR, 0o600)
	require.NoError(t, err)
	defer file.Close()
	eventually(t, requestWait, "the disk of "+n.id+" to be as full as that", func() error {
		var disk syscall.Statfs_t
		require.NoError(t, syscall.Statfs(n.data(), &disk))
		has, err := file.Stat()
		require.NoError(t, err)
		more := int64(disk.Bavail)*disk.Bsize - left*mebibyte
		if more <= 0 {
			return file.Truncate(max(has.Size()+more, 0))
		}
		if err := syscall.Fallocate(int(file.Fd()), 0, has.Size(), more); !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		return errors.New("what was free is taken") // all of the request is undone then
	})
}

// A node whose disk fills up leads no more and says so, what stops something still goes through, and when the disk is
// full to the last the process ends in good order. Nothing that was acknowledged is lost, and with room again the
// node is as good as before.
func TestFullDisk(t *testing.T) {
	d := smallDisks{newNetwork(t)}
	f := newFleetOn(t, d, 3)
	application, r := f.cast(t).application, dice(t)
	l := startLoad(t, f)

	count := promised(t, 2, 20)
	suddenly := 0
	for round := range count {
		l.mark()
		l.requireProgress(t, 20, resumeWait)
		s := newSubject(t, f.client(t), application, stopKinds[round%len(stopKinds)], fmt.Sprintf("disk-%d", round), f.client(t))
		victim := f.nodes[r.IntN(len(f.nodes))]
		if round%2 == 0 {
			victim = f.leader(t)
			d.ballast(t, victim, reserveMiB/2)
			eventually(t, resumeWait, "another node to lead", func() error {
				if now := f.leader(t); now == victim {
					return fmt.Errorf("%s still does", now.id)
				}
				return nil
			})
			requireFenced(t, s, victim.asker(t), f.token)
		} else {
			suddenly++
		}
		d.ballast(t, victim, 0)
		said := victim.end(t, resumeWait)
		require.Contains(t, said, "disk")
		l.mark()
		l.requireProgress(t, 20, resumeWait)

		d.ballast(t, victim, diskMiB)
		victim.start(t)
		l.mark()
		l.requireProgress(t, 20, resumeWait)
		t.Logf("round %d: %s, %d writes looked for at every node", round, victim.id, l.checkFresh(t))
	}
	objects := l.end(t)
	l.checkAll(t)
	t.Logf("== full disk: %d times, %d of them from one moment to the next; %d objects acknowledged, LOST %d", count, suddenly, objects, l.lost())
	l.requireNothingLost(t)
}

// The leader's disk fills up while no other node has room, and then to the last byte while the others have.
func TestFullDiskOfTheLeader(t *testing.T) {
	d := smallDisks{newNetwork(t)}
	f := newFleetOn(t, d, 3)
	application, admin, ctx := f.cast(t).application, f.client(t), within(t, 2*readyWait)
	live := newSubject(t, admin, application, stopAgent, "live", admin)
	var subjects []*subject
	for _, kind := range stopKinds {
		subjects = append(subjects, newSubject(t, admin, application, kind, "stopped-"+string(kind), admin))
	}
	writes := 0
	write := func() error {
		writes++
		agent := wire.AgentRequest{Profile: wire.Profile{Name: fmt.Sprintf("new-%d", writes), AgentType: identity.AgentAutonomous}, DefaultScopes: scope}
		_, err := f.running()[0].asker(t).command(ctx, f.token, http.MethodPost, "/api/v1/agents", agent, nil)
		return err
	}

	for _, n := range f.nodes {
		d.ballast(t, n, reserveMiB/2)
	}
	eventually(t, resumeWait, "writes to be refused", func() error {
		if err := write(); err == nil || !strings.Contains(err.Error(), string(identity.CodeDiskFull)) {
			return fmt.Errorf("the answer was %v", err)
		}
		return nil
	})
	askers := f.askers(t)
	for began := time.Now(); time.Since(began) < 12*time.Second; pass(100 * time.Millisecond) { // longer than a lease
		for _, a := range askers {
			require.Equal(t, accepted, live.introspect(ctx, a).verdict, "%s keeps its lease", a.node)
		}
	}
	for _, s := range subjects {
		requireFenced(t, s, askers[0], f.token)
		for _, a := range askers {
			require.Equal(t, refused, s.introspect(ctx, a).verdict)
			require.Equal(t, silent, a.mint(ctx, live.agent).verdict)
		}
	}

	for _, n := range f.nodes {
		d.ballast(t, n, diskMiB)
		n.waitReady(t)
	}
	eventually(t, resumeWait, "writes to resume", write)
	leader, began := f.leader(t), time.Now()
	d.ballast(t, leader, 0)
	require.Contains(t, leader.end(t, resumeWait), "disk")
	eventually(t, resumeWait, "another leader to write", write)
	resumed, survivor := time.Since(began), f.running()[0].asker(t)
	require.Equal(t, accepted, live.introspect(ctx, survivor).verdict)
	requireFenced(t, live, survivor, f.token)
	t.Logf("== full disk of the leader: writes resumed after %s, a stop was fenced after %s", resumed.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))

	for target, code := range map[string]identity.Code{"unknown": identity.CodeNotFound, "not a name": identity.CodeNotFound, leader.id: identity.CodeConflict} {
		_, err := admin.TransferLeadership(within(t, requestWait), target)
		require.Equal(t, code, identity.CodeOf(err), "leadership to %q: %v", target, err)
		eventually(t, resumeWait, "writes after a refused transfer", write)
	}
}
