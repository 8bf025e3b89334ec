package guard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/test/virtualtime"
)

func TestDetachedCallsBlockOnlyNewWork(t *testing.T) {
	l, caller := newLoad(Limits{CallsPerCaller: 1}), &Caller{Claims: &client.Claims{}}
	task, poll := &Call{Caller: caller, recorded: true}, &Call{Caller: caller}
	require.Nil(t, l.enter(task, true))
	require.True(t, l.detach(task))
	require.ErrorContains(t, l.enter(poll, true), "tasks")
	require.Nil(t, l.enter(poll, false))
	require.False(t, l.detach(poll))
	l.leave(poll)
	l.leave(task)
	require.Nil(t, l.enter(task, true))
}

func TestResponsesWaitForTheirOwnBudget(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		r, caller := &Route{guard: &Guard{load: newLoad(Limits{BufferBytes: 20})}}, &Caller{Claims: &client.Claims{}}
		require.Nil(t, r.Reserve(caller, 10))
		require.True(t, r.ReserveResponse(t.Context(), caller, 0, 10))
		require.False(t, r.ReserveResponse(t.Context(), caller, 0, 1))
		time.AfterFunc(responseWait/2, func() { r.ReleaseResponse(caller, 10) })
		require.True(t, r.ReserveResponse(t.Context(), caller, 0, 10))
	})
}
