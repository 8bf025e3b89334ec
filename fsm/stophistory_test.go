package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
)

func TestStopHistoryIsBoundedAndNewestFirst(t *testing.T) {
	s := newState(revocation.NewSet())
	s.format = LatestFormat
	apply := func(later time.Duration, b Body) {
		s.index++
		require.Nil(t, s.apply(Command{Time: s.time.Add(later), Body: b}).Err)
	}
	end := Revoke{Handles: []identity.Handle{"ses_1"}}
	apply(time.Second, CreateAgent{Agent: identity.Agent{Name: "a"}})
	apply(0, CreatePrincipal{Principal: identity.Principal{ID: "user@example.com"}})
	apply(0, KillAgent{Name: "a", Reason: "INC-42"})
	apply(0, SetAgentStatus{Name: "a", Status: identity.StatusActive})
	for range 2 * maxStopsPerSecond {
		apply(0, end)
	}
	require.Len(t, s.view().Stops("", 1000), 1+maxStopsPerSecond)
	for i := range maxStopsOfKind + 1 {
		apply(time.Second, end)
		apply(0, StopPair{Agent: "a", Principal: "user@example.com", ByUser: true})
		apply(0, SaveFence{Key: fmt.Sprint(i), Result: []byte("first")})
	}
	apply(0, SaveFence{Key: "1", Result: []byte("second")})
	v := s.view()
	all := v.Stops("", 1000)
	require.Len(t, all, 1+maxStopsOfKind+maxTakeBacks)
	require.Equal(t, "INC-42", all[len(all)-1].Reason)
	require.Equal(t, all[3:8], v.Stops(all[2].ID(), 5))
	require.Equal(t, all[3:4], v.StopsAt(all[3].Index))
	_, kept := v.FenceResult("0")
	require.False(t, kept)
	result, _ := v.FenceResult("1")
	require.Equal(t, "first", string(result))

	apply(keepStops, Purge{})
	require.Empty(t, s.view().Stops("", 1))
}

func TestBackupKeepsTheBlockOfAPair(t *testing.T) {
	old := backedUp(t)
	d := old.fsm.View().Delegations(DelegationFilter{}, "", 1)[0]
	must1[*Revoked](old, StopPair{Agent: d.Agent, Principal: d.Principal, Block: true})
	file, _ := backupOf(t, old)
	m := fresh(t)
	require.NoError(t, m.restore(file))
	require.True(t, m.fsm.View().PairBlocked(d.Agent, d.Principal))
}
