package oauth

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// What is remembered of polls is bounded, and who has not polled for a while is forgotten first.
func TestPacesAreBounded(t *testing.T) {
	var p paces
	now := time.Now()
	for i := range maxPaces {
		if wait := p.poll(fmt.Sprint("old", i), now); wait != 0 {
			t.Fatalf("the first poll of %d has to wait %s", i, wait)
		}
	}
	now = now.Add(longestInterval)
	require.Zero(t, p.poll("new", now))
	require.Equal(t, pollInterval*2, p.poll("new", now.Add(time.Second)))
	require.Len(t, p.last, 1)
	for i := range 2 * maxPaces {
		p.poll(fmt.Sprint(i), now)
	}
	require.LessOrEqual(t, len(p.last), maxPaces)
	wait := time.Duration(0)
	for range 30 {
		wait = p.poll("eager", now)
	}
	require.Equal(t, longestInterval, wait)
}
