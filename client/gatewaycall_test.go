package client

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/test/virtualtime"
)

// pausedFirstNode never responds at port 1, and allows every call at other ports.
type pausedFirstNode struct{}

func (pausedFirstNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Port() == "1" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"allowed":true}`))}, nil
}

func TestAPausedNodeDelaysOnlyOneDecision(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		c, err := New(Options{Addresses: []string{"127.0.0.1:1", "127.0.0.1:2"}, Transport: pausedFirstNode{}})
		require.NoError(t, err)
		call, start := new(wire.GatewayCall), time.Now()
		call.Arguments = []byte(`{"a":"` + strings.Repeat("<", wire.MaxCallArguments-8) + `"}`)
		for range 2 {
			decision, err := c.DecideCall(t.Context(), call)
			require.NoError(t, err)
			require.True(t, decision.Allowed)
		}
		require.Equal(t, time.Second, time.Since(start))
	})
}
