package bench

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/client"
)

// A node that hangs while the fixture is made would refuse its agent afterwards: the load begins when it knows it.
func TestNoLoadBeginsBeforeEveryNodeKnowsWhatItIsFor(t *testing.T) {
	nodes := testServers(t, 3)
	leader, err := nodes.leader(t.Context())
	require.NoError(t, err)
	follower := nodes.own[(leader+1)%3]

	var goesOn atomic.Bool
	require.NoError(t, follower.cmd.Process.Signal(syscall.SIGSTOP))
	time.AfterFunc(500*time.Millisecond, func() {
		goesOn.Store(true)
		_ = follower.cmd.Process.Signal(syscall.SIGCONT) // gone: the test has failed by then
	})
	f := newFixture(nodes.own[leader].api, true)
	require.NoError(t, f.install(t.Context(), ""))
	require.True(t, goesOn.Load(), "the fixture was there while a node could not know it")
	_, err = follower.api.MintToken(t.Context(), f.agent, client.TokenOptions{})
	require.NoError(t, err)
}

func TestRunsOnOneClusterDoNotDisturbEachOther(t *testing.T) {
	s := testServers(t, 0)
	r := onItsOwn(t, "exchange", func(o *DriveOptions) {
		o.Self, o.Remote = false, s.Remote
		second := *o
		o.beforeLoad = func() {
			r, err := Drive(t.Context(), second)
			require.NoError(t, err)
			requireNoFailures(t, r.Subjects)
		}
	})
	requireNoFailures(t, r.Subjects)
	requireNothingLeft(t, s)
}

func TestCtrlCPrintsTheResultsSoFarAndCleansUp(t *testing.T) {
	s := testServers(t, 0)
	for _, args := range []string{
		"run mint --duration 5m --warm-up 0s --rate 200",
		"run mint --find-rate --slo p99<1s --step 1m --warm-up 0s --rate 200",
		"mint --secret-only --duration 5m --rounds 1 --warm-up 1ns --concurrency 2",
	} {
		var mints atomic.Int64
		loaded, cancel := context.WithTimeout(t.Context(), time.Minute)
		remote := proxied(t, s, func(ctx *fasthttp.RequestCtx) {
			if string(ctx.Path()) == tokenPath && mints.Add(1) == 30 {
				cancel()
			}
		})
		var out bytes.Buffer
		cmd := exec.CommandContext(loaded, deputy(t), strings.Fields("bench "+args+" -o json --nodes "+remote.Client.Addresses()[0])...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "DEPUTY_TOKEN="+s.Token), &out, t.Output()
		cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Minute
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // as a terminal does

		require.ErrorAs(t, cmd.Run(), new(*exec.ExitError), args)

		r, err := result.Read(&out)
		require.NoError(t, err, args)
		require.True(t, r.Interrupted)
		require.Greater(t, r.Subjects[0].Counts.Completed, int64(20))
		require.Zero(t, r.Subjects[0].Counts.Failed)
		require.Less(t, r.Subjects[0].Seconds, 60.0, "rates refer to the time until the interrupt")
		requireNothingLeft(t, s)
	}
}
