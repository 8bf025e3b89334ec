package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/bench"
	"github.com/deputy-id/deputy/bench/result"
)

func (a *app) benchGateway() *cobra.Command {
	var o bench.GatewayOptions
	var require bool
	cmd := &cobra.Command{
		Use:   "gateway",
		Short: "Calls through the gateway, against a bare reverse proxy and nginx",
		Long: `Start a node, a tool, a gateway and other proxies as separate processes, and load the proxies in turns.

It measures the throughput of an http route without policies, including the upload of its records.
It also measures the latency of an MCP call that a node decides. nginx takes part if it is installed.`,
		Example: "  deputy bench gateway --require",
		Args:    exactly(),
	}
	a.measure(cmd, &require, func(ctx context.Context, host bench.Host) (*result.Result, error) {
		o.Host = host
		return bench.Gateway(ctx, o)
	})
	turnsFlags(cmd, &o.Turns, bench.DefaultGatewayTurns(), "concurrency")
	flags := cmd.Flags()
	flags.StringVar(&o.Folder, "folder", "", "where to put the node's data and the spool (default the folder for temporary files); they are removed")
	flags.StringVar(&o.Profile, "cpu-profile", "", "write a CPU profile of the gateway to this file, and the node's beside it")
	flags.BoolVar(&require, "require", false, "fail if a target ratio is missed")
	return cmd
}
