package metricset

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

func TestASetReleasesOnlyItsOwnRegistration(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	var first, second Set
	first.Counters("events_total", "Events.", "kind", "a")
	second.Counters("events_total", "Events.", "kind", "a", "b")
	series := func() int {
		families, err := registry.Gather()
		require.NoError(t, err)
		require.Len(t, families, 1)
		return len(families[0].GetMetric())
	}
	require.NoError(t, first.Register(registry))
	require.Error(t, second.Register(registry))
	second.Unregister()
	require.Equal(t, 1, series())

	first.Unregister()
	require.NoError(t, second.Register(registry))
	first.Unregister()
	require.Equal(t, 2, series())
}
