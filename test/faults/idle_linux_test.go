package faults

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/test/testcluster"
)

func TestIdleNodesUseLittleMoreCPUThanEtcd(t *testing.T) {
	if os.Getenv("DEPUTY_IDLE") != "1" {
		t.Skip("it measures for a minute and needs etcd; `make idle` runs it")
	}
	etcd := startEtcd(t)
	f := newFleetOn(t, loopback{}, 3)
	leader := f.leader(t)
	followers := slices.DeleteFunc(f.running(), func(n *node) bool { return n == leader })
	processes := append([]*exec.Cmd{leader.process.cmd, followers[0].process.cmd, followers[1].process.cmd}, etcd...)

	period := time.Duration(number(t, "DEPUTY_IDLE_SECONDS", 60)) * time.Second
	before := cpuTimes(t, processes)
	pass(period)
	after := cpuTimes(t, processes)
	require.Same(t, leader, f.leader(t), "the leader changed during the measurement")
	for i, role := range []string{"leader", "follower", "follower"} {
		ours, theirs := after[i]-before[i], after[i+3]-before[i+3]
		ratio := float64(ours) / float64(theirs)
		t.Logf("%s: %d ms of CPU in %s, etcd %d ms, ratio %.2f", role, ours.Milliseconds(), period, theirs.Milliseconds(), ratio)
		assert.LessOrEqual(t, ratio, 1.5, role)
	}
	logCommitDelays(t, f.token, leader.asker(t), followers[0].asker(t))
}

// logCommitDelays measures how long a write to an idle leader takes, and how much later a follower serves it.
func logCommitDelays(t *testing.T, token string, leader, follower *asker) {
	t.Helper()
	const samples, path = 100, "/api/v1/settings"
	var writes, reads []time.Duration
	for i := range samples {
		pass(40 * time.Millisecond)
		body := strings.NewReader(`{"lease_milliseconds":` + strconv.Itoa(10_001+i) + `}`)
		request, err := http.NewRequestWithContext(within(t, requestWait), http.MethodPatch, leader.url+path, body)
		require.NoError(t, err)
		request.Header.Set("Content-Type", "application/json")
		bearer(token)(request)
		began := time.Now()
		response, err := leader.http.Do(request)
		written := time.Now()
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, http.StatusOK, response.StatusCode)
		read, err := follower.send(request.Context(), http.MethodGet, path, "", "", func(r *http.Request) {
			bearer(token)(r)
			r.Header.Set(wire.HeaderIndex, response.Header.Get(wire.HeaderIndex))
		})
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, read.status)
		writes, reads = append(writes, written.Sub(began)), append(reads, time.Since(written))
	}
	slices.Sort(writes)
	slices.Sort(reads)
	t.Logf("write: p50 %s, p90 %s; served by a follower after: p50 %s, p90 %s",
		writes[samples/2], writes[samples*9/10], reads[samples/2], reads[samples*9/10])
}

func cpuTimes(t *testing.T, processes []*exec.Cmd) (times []time.Duration) {
	t.Helper()
	for _, p := range processes {
		var used unix.Timespec
		clock := int32(^p.Process.Pid<<3 | 2) // as clock_getcpuclockid(3) computes it
		require.NoError(t, unix.ClockGettime(clock, &used))
		times = append(times, time.Duration(used.Nano()))
	}
	return times
}

// startEtcd starts three members with default settings on loopback. It returns the leader first.
func startEtcd(t *testing.T) (members []*exec.Cmd) {
	t.Helper()
	a := testcluster.Addresses(t, 6)
	peers := fmt.Sprintf("0=http://%s,1=http://%s,2=http://%s", a[3], a[4], a[5])
	for i := range 3 {
		client, peer := "http://"+a[i], "http://"+a[i+3]
		cmd := exec.CommandContext(t.Context(), "etcd", "--name", strconv.Itoa(i), "--data-dir", t.TempDir(), "--initial-cluster", peers,
			"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer)
		require.NoError(t, cmd.Start(), "install Debian's etcd-server and etcd-client")
		t.Cleanup(func() { _ = cmd.Wait() })
		members = append(members, cmd)
	}
	eventually(t, readyWait, "a leader of etcd", func() (err error) {
		for i := range members {
			var status []byte
			status, err = exec.CommandContext(t.Context(), "etcdctl", "--endpoints", a[i], "endpoint", "status").Output()
			if strings.Contains(string(status), ", true,") { // the column "is leader"; no member is a learner
				members[0], members[i] = members[i], members[0]
				return nil
			}
		}
		return fmt.Errorf("no member leads (etcdctl: %v)", err)
	})
	return members
}
