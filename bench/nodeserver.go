package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/deputy-id/deputy/internal/machine"
	"github.com/deputy-id/deputy/server"
)

// nodeSpec configures a node that a run starts.
type nodeSpec struct {
	ID              string
	DataDir         string // "" keeps the state in memory
	Bootstrap       bool
	JoinToken       string
	TLSCert, TLSKey string      // files
	Listen          nodeAddress // empty addresses are free loopback ports
}

// nodeAddress is what a node reports when it is ready.
type nodeAddress struct {
	Public  string `json:"public"` // base URL
	Ops     string `json:"ops"`    // host:port
	Cluster string `json:"cluster,omitempty"`
	Gossip  string `json:"gossip,omitempty"`
	Token   string `json:"token,omitempty"` // the admin token, from the node that created the cluster
}

// ServeNode is the child process for one node with a data folder.
func ServeNode(ctx context.Context, in io.Reader, out io.Writer) error {
	var spec nodeSpec
	if err := json.NewDecoder(io.LimitReader(in, maxSpec)).Decode(&spec); err != nil {
		return fmt.Errorf("reading the node's configuration: %w", err)
	}
	return spec.serve(ctx, in, out)
}

// ServeSelf is the child process for a single node in memory.
func ServeSelf(ctx context.Context, in io.Reader, out io.Writer) error {
	return (&nodeSpec{ID: selfID}).serve(ctx, in, out)
}

func (s *nodeSpec) serve(ctx context.Context, in io.Reader, out io.Writer) (err error) {
	const anyPort = "127.0.0.1:0"
	config := server.DefaultConfig()
	config.NodeID, config.Log.Level = s.ID, slog.LevelWarn
	config.DataDir, config.Bootstrap, config.JoinToken = s.DataDir, s.Bootstrap, s.JoinToken
	config.Public.TLSCert, config.Public.TLSKey = s.TLSCert, s.TLSKey
	config.Public.Listen = cmp.Or(hostOf(s.Listen.Public), anyPort)
	config.Ops.Listen = cmp.Or(s.Listen.Ops, anyPort)
	config.Cluster.Listen = cmp.Or(s.Listen.Cluster, anyPort)
	config.Gossip.Listen = cmp.Or(s.Listen.Gossip, anyPort)
	node, err := server.New(server.Options{Config: config, Dev: s.DataDir == "", Logger: config.Logger(os.Stderr)})
	if err != nil {
		return fmt.Errorf("creating the server: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		awaitParent(ctx, in) // the parent also bounds the start
		cancel()
	}()
	if err := node.Start(ctx); err != nil {
		return fmt.Errorf("starting the server: %w", err)
	}
	defer func() {
		stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		err = errors.Join(err, node.Stop(stopping))
	}()
	go server.KeepHeadroom(ctx, machine.AvailableMemory()) // as `deputy server` does
	scheme := "http://"
	if s.TLSCert != "" {
		scheme = "https://"
	}
	address := nodeAddress{
		Public: scheme + node.PublicAddr(), Ops: node.OpsAddr(), Cluster: node.ClusterAddr(), Gossip: node.GossipAddr(), Token: node.RootToken(),
	}
	if err := json.NewEncoder(out).Encode(address); err != nil {
		return fmt.Errorf("writing the addresses: %w", err)
	}
	<-ctx.Done()
	return nil
}
