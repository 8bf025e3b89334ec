package bench

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestGatewayTakesTurnsWithOtherProxies(t *testing.T) {
	o := GatewayOptions{Host: host(t), Folder: t.TempDir(), Turns: Turns{Connections: 4, Duration: 200 * time.Millisecond, WarmUp: minRound, Rounds: 2}}
	r, err := Gateway(t.Context(), o)
	require.NoError(t, err)
	requireNoFailures(t, r.Subjects)
	require.Equal(t, nginxPath() != "", r.Subjects[len(r.Subjects)-1].Ceiling == proxyNginx)
	for _, s := range r.Subjects[:2] {
		require.Positive(t, s.Shares[0].Rounds.High, s.Name)
		require.NotNil(t, s.Shares[0].Met, s.Name)
	}
	left, err := os.ReadDir(o.Folder)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestLatencyTargetIsAQuarterAboveTheSumOfTheParts(t *testing.T) {
	share := latencyShare(&subject{medians: []float64{125}}, &subject{medians: []float64{60}}, &subject{medians: []float64{40}})
	require.InDelta(t, GatewayLatencyTarget, share.Rounds.Median, 1e-9)
}
