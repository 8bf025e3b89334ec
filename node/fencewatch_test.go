package node

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPollsShareFencesWithinLimits(t *testing.T) {
	w := new(Node).newFenceWatcher()
	for index := range uint64(maxRunningFences) {
		first, _ := w.find(fenceQuery{Index: index})
		again, started := w.find(fenceQuery{Index: index})
		require.Same(t, first, again)
		require.False(t, started)
	}
	refused, _ := w.find(fenceQuery{Stops: []string{"another"}})
	require.Nil(t, refused)

	w.finish(<-w.starts, context.Canceled)
	_, started := w.find(fenceQuery{})
	require.True(t, started, "a failed fence starts again")

	for index := range uint64(2 * maxWatchedFences) {
		w.finish(<-w.starts, nil)
		_, started := w.find(fenceQuery{Index: maxRunningFences + index})
		require.True(t, started)
	}
	require.Len(t, w.fences, maxWatchedFences)
}
