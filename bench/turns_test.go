package bench

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/bench/result"
)

func TestWritesTakeTurnsWithBareRaft(t *testing.T) {
	t.Parallel()
	r, err := Writes(t.Context(), WriteOptions{
		Host: host(t), Folder: t.TempDir(), Turns: shortTurns,
	})
	require.NoError(t, err)
	require.NoError(t, r.Check())

	require.Len(t, r.Subjects, 4)
	for _, s := range r.Subjects {
		require.Positive(t, s.Counts.Completed, s.Name)
		require.Zero(t, s.Counts.Failed, "%s: %v", s.Name, s.Errors)
		require.Positive(t, s.Latency.P50, s.Name)
		require.Positive(t, s.WarmUp.Completed, s.Name)
	}
	leader, all := r.Subject(writeAtLeader), r.Subject(writeAtAll)
	require.Equal(t, writeRaw, leader.Shares[0].Of)
	require.InDelta(t, DelegationsTarget, *leader.Shares[0].Target, 1e-9)
	require.Equal(t, leader.Shares[0].Rounds.Median >= DelegationsTarget, *leader.Shares[0].Met)
	require.Positive(t, leader.Shares[1].Rounds.Median)
	require.Nil(t, all.Shares[0].Met, "what is asked for speaks of the node that leads")
	require.Len(t, r.Nodes, 3)
}

func TestBareRaftReallyReplicatesWhatItAcknowledges(t *testing.T) {
	t.Parallel()
	b := &testbed{servers: &servers{setup: setup{Host: host(t)}, dir: t.TempDir()}}
	members, err := b.startBareRaft(t.Context(), 3, 100)
	for _, cleanup := range b.cleanups {
		t.Cleanup(cleanup)
	}
	require.NoError(t, err)

	sample, err := members[0].drive(t.Context(), 4, 200*time.Millisecond)
	require.NoError(t, err)
	require.Positive(t, sample.Total().Completed)
	require.Zero(t, sample.Total().Failed)

	// Without a majority nothing more is acknowledged.
	members[1].process.kill()
	members[2].process.kill()
	status, _ := ask(t, members[0].HTTP, get("/"))
	require.Equal(t, 503, status)
}

func TestLatencyIsMeasuredAtHalfOfTheMaximumBesideCeilings(t *testing.T) {
	r, err := MeasureLatency(t.Context(), LatencyOptions{
		Host: host(t), Connections: 4, Runs: 2, Duration: 200 * time.Millisecond, Maximum: 200 * time.Millisecond, WarmUp: 50 * time.Millisecond,
		MaxLag: time.Second,
	})
	require.NoError(t, err)
	require.NoError(t, r.Check())

	require.Len(t, r.Subjects, 5)
	for n, role := range []result.Role{
		result.RoleMeasured, result.RoleBaseline, result.RoleBaseline, // mint, the empty handler, handler + sign
		result.RoleMeasured, result.RoleBaseline, // introspection, the empty handler
	} {
		s := r.Subjects[n]
		require.Equal(t, role, s.Role, s.Name)
		require.Len(t, s.Runs, 2)
		require.Zero(t, s.Counts.Failed, "%s: %v", s.Name, s.Errors)
		require.NotNil(t, s.Lag)
	}
	for _, pair := range [][2]int{{0, 1}, {0, 2}, {3, 4}} {
		require.Equal(t, r.Subjects[pair[0]].Counts.Offered, r.Subjects[pair[1]].Counts.Offered, "a ceiling is asked as often")
	}
	var names []string
	for i := range r.Subjects {
		names = append(names, r.Subjects[i].Name)
	}
	want := []string{"mint", "empty handler, as mint", "handler + sign, as mint", "introspect", "empty handler, as introspect"}
	require.Equal(t, want, names, "the same in every run, whatever its rates")
	require.Len(t, r.SLO.Objectives, 4)
	require.Equal(t, (r.SLO.Objectives[0].Met || r.SLO.Objectives[1].Met) && (r.SLO.Objectives[2].Met || r.SLO.Objectives[3].Met), r.SLO.Met)
}
