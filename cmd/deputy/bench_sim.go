package main

import (
	"context"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/bench"
)

func (a *app) benchSim() *cobra.Command {
	var o bench.SimOptions
	cmd := &cobra.Command{
		Use:   "sim",
		Short: "Simulate the cost of leases and gossip in large clusters",
		Long: `Simulate clusters in virtual time: how often nodes ask the leader for a lease, what raft sends for that, how many
messages and bytes a node and the leader handle, and how long a revocation takes to reach every node by gossip.
Each rate appears beside the value of its formula in docs/bench.md. Nothing is sent anywhere.`,
		Example: "  deputy bench sim --nodes 10,100,1000 --revocations-per-second 5 --loss 0.01",
		Args:    exactly(),
	}
	cmd.RunE = a.benchmark(nil, func(ctx context.Context, _ *slog.Logger) (benchReport, bool, error) {
		report, err := bench.Simulate(ctx, o)
		if err != nil {
			return nil, false, err
		}
		return report, true, nil
	})
	flags := cmd.Flags()
	flags.IntSliceVar(&o.Nodes, "nodes", bench.DefaultSimNodes(), "sizes of the clusters")
	flags.DurationVar(&o.Duration, "duration", bench.DefaultSimDuration, "virtual time of each")
	flags.DurationVar(&o.Latency, "latency", bench.DefaultSimLatency, "average one-way network latency")
	flags.Float64Var(&o.Loss, "loss", bench.DefaultSimLoss, "share of datagrams that are lost")
	flags.Float64Var(&o.Revocations, "revocations-per-second", bench.DefaultSimRevocations, "in the whole cluster")
	flags.DurationVar(&o.Commit, "commit", bench.DefaultSimCommit, "time of one commit of the log")
	flags.Uint64Var(&o.Seed, "seed", 1, "seed of the random numbers")
	return cmd
}
