package stdio

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/virtualtime"
)

func TestInputEndsForABlockedServerAndWaitsForASlowOne(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		blocked := func(line) bool { <-t.Context().Done(); return false }
		slow := func(line) bool { <-time.After(lastAnswers / 3); return true }
		run := func(lines int, handle func(line) bool) (bool, error) {
			return readAhead(t.Context(), strings.NewReader(strings.Repeat("{}\n", lines)), 100, handle)
		}
		drained, err := run(5, blocked)
		require.NoError(t, err)
		require.False(t, drained)
		_, err = run(99, blocked)
		require.ErrorContains(t, err, "has read no message")
		drained, err = run(99, slow)
		require.NoError(t, err)
		require.True(t, drained)
	})
}
