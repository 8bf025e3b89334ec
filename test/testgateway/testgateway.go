// Package testgateway runs a gateway in the test's process, connected to a test cluster.
package testgateway

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/gateway"
	"github.com/deputy-id/deputy/test/testcluster"
)

// Config completes a configuration in YAML with free ports, the cluster's addresses, a new API token and a spool.
func Config(t testing.TB, cluster *testcluster.Cluster, yaml string) gateway.Config {
	t.Helper()
	c, err := gateway.ParseConfig([]byte(yaml))
	require.NoError(t, err)
	admin, dir, defaults := cluster.Client(), t.TempDir(), gateway.DefaultConfig()
	token, err := admin.CreateAPIToken(t.Context(), map[string]any{"name": c.Name, "roles": []string{"gateway"}, "applications": c.Applications()})
	require.NoError(t, err)
	c.Cluster.TokenFile, c.Spool.Dir, c.Ops.Listen = filepath.Join(dir, "token"), filepath.Join(dir, "spool"), "127.0.0.1:0"
	require.NoError(t, os.WriteFile(c.Cluster.TokenFile, []byte(token.Token), 0o600))
	if c.Listen == defaults.Listen {
		c.Listen = "127.0.0.1:0"
	}
	if slices.Equal(c.Cluster.Addresses, defaults.Cluster.Addresses) {
		c.Cluster.Addresses = admin.Addresses()
	}
	if c.Timeouts.Shutdown == defaults.Timeouts.Shutdown {
		c.Timeouts.Shutdown = 0
	}
	return c
}

// Run starts a gateway and waits until it is ready. It shuts down at stop, or at the end of the test.
func Run(t testing.TB, c gateway.Config) (g *gateway.Gateway, stop func()) {
	t.Helper()
	g, err := gateway.New(gateway.Options{Config: c, Logger: c.Log.Logger(t.Output())})
	require.NoError(t, err)
	running, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- g.Run(running) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the gateway failed: %v", err)
		}
	})
	t.Cleanup(stop)
	starting, giveUp := context.WithTimeout(running, time.Minute)
	defer giveUp()
	require.NoError(t, g.Ready(starting))
	return g, stop
}

// Start combines Config and Run.
func Start(t testing.TB, cluster *testcluster.Cluster, yaml string) *gateway.Gateway {
	t.Helper()
	g, _ := Run(t, Config(t, cluster, yaml))
	return g
}
