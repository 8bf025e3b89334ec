package load

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/bench/result"
)

func TestPercentilesAreExactToThreeDigits(t *testing.T) {
	s := NewTally("")
	for n := 1; n <= 1000; n++ {
		s.Record(time.Duration(n)*time.Millisecond, "")
	}

	l := s.Summary()

	require.InEpsilon(t, 500_000, l.P50, 0.001)
	require.InEpsilon(t, 900_000, l.P90, 0.001)
	require.InEpsilon(t, 990_000, l.P99, 0.001)
	require.InEpsilon(t, 999_000, l.P999, 0.001)
	require.InEpsilon(t, 1_000_000, l.Max, 0.001)
	require.InEpsilon(t, 500_500, l.Mean, 0.001)
}

func TestLatenciesBeyondTheHistogramAreClampedAndCounted(t *testing.T) {
	s := NewTally("")
	s.Record(0, "")
	s.Record(time.Hour, "")
	require.EqualValues(t, 2, s.Completed)
	require.EqualValues(t, 2, s.Latency.TotalCount())
	require.InEpsilon(t, MaxLatency.Microseconds(), s.Summary().Max, 0.001)
}

func TestRoundsAddUp(t *testing.T) {
	total := NewTally("")
	for range 2 {
		round := NewTally("")
		round.Record(time.Millisecond, "")
		round.Record(time.Second, result.ErrorTimeout)
		round.Skip()
		total.Add(round)
	}
	require.Equal(t, result.Counts{Offered: 6, Sent: 4, Completed: 2, Failed: 2, Skipped: 2}, total.Counts)
	require.EqualValues(t, 2, total.Errors[result.ErrorTimeout])
	require.EqualValues(t, 4, total.Latency.TotalCount())
}
