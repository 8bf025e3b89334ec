package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/bench"
	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
)

func (a *app) benchWrites() *cobra.Command {
	var o bench.WriteOptions
	var require bool
	cmd := &cobra.Command{
		Use:   "writes",
		Short: "Delegations created in a cluster of its own, against bare raft with the same settings",
		Long: `Start a cluster of real nodes on this machine, and bare hashicorp/raft over boltdb with the same batches, timeouts
and fsync. The run creates delegations at the leader and at all nodes. Bare raft applies commands of the same size for
as many callers. They take turns, and the ratio is the median of all rounds.

The load is a closed loop: each caller waits for a response before it sends again.`,
		Example: "  deputy bench writes --callers 512 --folder /var/tmp",
		Args:    exactly(),
	}
	a.measure(cmd, &require, func(ctx context.Context, host bench.Host) (*result.Result, error) {
		o.Host = host
		return bench.Writes(ctx, o)
	})
	flags := cmd.Flags()
	flags.IntVar(&o.Nodes, "nodes", bench.DefaultWriteNodes, "nodes of each cluster")
	turnsFlags(cmd, &o.Turns, bench.DefaultWriteTurns(), "callers")
	flags.StringVar(&o.Folder, "folder", "", "where the nodes keep their data while it lasts (default the system's folder for temporary files)")
	flags.StringVar(&o.Profile, "cpu-profile", "", "write a CPU profile of the leader to this file")
	flags.BoolVar(&require, "require", false, "fail if the target ratio is missed")
	return cmd
}

func (a *app) benchLatency() *cobra.Command {
	var o bench.LatencyOptions
	var self, require bool
	cmd := &cobra.Command{
		Use:   "latency",
		Short: "Latency of mint and introspection at half of the maximum, beside ceilings",
		Long: `Start one server in memory, find its maximum rates of mints and introspections, and offer half of each in several
runs. An empty handler, and for mints a handler that only signs, get the same rates. The median of the runs' p99 counts.
The server and the generator share the CPUs unless you give --pin.

Some kernels let a runnable thread wait although a CPU is idle. Realtime scheduling with chrt(1) avoids that. The result
records the scheduling policy.`,
		Example: `  deputy bench latency --self
  chrt --rr 1 deputy bench latency --self   # as root, or with an rtprio limit of 1`,
		Args: exactly(),
	}
	a.measure(cmd, &require, func(ctx context.Context, host bench.Host) (*result.Result, error) {
		o.Host = host
		if !self {
			return nil, usagef("--self is required: this benchmark loads a server to its limit, so it starts its own")
		}
		return bench.MeasureLatency(ctx, o)
	})
	flags := cmd.Flags()
	flags.BoolVar(&self, "self", false, "start a server, and measure that")
	flags.BoolVar(&o.Pin, "pin", false, "give the server a CPU of its own, and the generator the others")
	flags.IntVar(&o.Connections, "concurrency", bench.DefaultConcurrency, "connections")
	flags.IntVar(&o.Runs, "runs", bench.DefaultLatencyRuns, "runs of each")
	flags.DurationVar(&o.Duration, "duration", bench.DefaultLatencyDuration, "length of a run")
	flags.DurationVar(&o.Maximum, "maximum", bench.DefaultLatencyMaximum, "length of the closed loop that finds the maximum")
	flags.DurationVar(&o.WarmUp, "warm-up", bench.DefaultTurns().WarmUp, warmUpHelp)
	flags.DurationVar(&o.MaxLag, "max-lag", bench.DefaultMaxLag, maxLagHelp)
	flags.BoolVar(&require, "require", false, "fail if a target is missed")
	return cmd
}

// runFlags are those of bench run that need reading.
type runFlags struct {
	nodes           []string
	rate, ramp, slo string
	caFile, wait    string
}

func (a *app) benchRun() *cobra.Command {
	var o bench.DriveOptions
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run WORKLOAD",
		Short: "Offer a load at a rate and report failures and latency",
		Long: `Offer a load and report failures, throughput and latency, also for each node.

The load is open unless you give --closed. Requests are due at the rate, whether or not earlier ones have finished, and
latency counts from the due time. The nodes get the requests in turn. For --slo, failed and skipped requests rank as the slowest.

A run is INVALID and exits with 1 if the generator was the bottleneck, or if over 1 % of one kind of request failed.
That limit is 50 % with failover, churn and --stall, and an SLO such as 'errors<5%' raises it. A sample of the responses
is verified afterwards; a wrong response also exits with 1.

The load goes to --nodes (or --addr), to one new server in memory (--self), or to new nodes with data folders (--cluster).
` + remoteHelp + `

` + workloadList(),
		Example: `  deputy bench run mint --self --rate 5000/s
  deputy bench run introspect --nodes https://n1:8401,https://n2:8401 --ca-file ca.pem --rate 20k/s --duration 60s
  deputy bench run fleet --cluster 3 --rate 3000/s --slo 'p99<5ms,errors<0.01%'
  deputy bench run mint --self --find-rate --slo 'p99<2ms,errors<0.01%'
  deputy bench run introspect --self --ramp '1000/s..20000/s over 60s'
  deputy bench run failover --cluster 3 --rate 600/s --duration 30s`,
		Args: exactly("WORKLOAD"),
	}
	var require bool
	a.measure(cmd, &require, func(ctx context.Context, host bench.Host) (*result.Result, error) {
		o.Host = host
		o.Workload, require = cmd.Flags().Arg(0), f.slo != ""
		if err := a.runOptions(&o, &f); err != nil {
			return nil, err
		}
		return bench.Drive(ctx, o)
	})
	a.runFlagsOf(cmd, &o, &f)
	return cmd
}

func workloadList() string {
	var b strings.Builder
	b.WriteString("Workloads:\n")
	for _, w := range bench.DriveWorkloads() {
		fmt.Fprintf(&b, "  %-16s %s\n", w.Name, w.About)
	}
	return strings.TrimRight(b.String(), "\n")
}

func (a *app) runFlagsOf(cmd *cobra.Command, o *bench.DriveOptions, f *runFlags) {
	flags := cmd.Flags()
	a.nodesFlag(cmd, &f.nodes)
	flags.BoolVar(&o.Self, "self", false, "start one server in memory, and load that")
	flags.BoolVar(&o.Pin, "pin", true, "with --self: give the server a CPU of its own, and the generator the others")
	flags.IntVar(&o.OwnNodes, "cluster", 0, "start this many nodes with their data on disk, and load those")
	flags.BoolVar(&o.TLS, "tls", false, "with --cluster: the nodes serve by TLS")
	flags.StringVar(&o.Folder, "folder", "", "with --cluster: where the nodes keep their data while it lasts (default the system's folder for temporary files)")
	flags.StringVar(&f.caFile, "ca-file", "", "PEM file of the nodes' certificate authorities (default the system's)")
	flags.StringSliceVar(&o.Ops, "ops", nil, "ops listeners of the nodes, in their order, such as 127.0.0.1:8421: adds their CPU time and memory")
	cmd.MarkFlagsMutuallyExclusive("self", "cluster", "nodes")

	flags.StringVar(&f.rate, "rate", strconv.Itoa(bench.DefaultRate)+"/s", "requests due, such as 5000/s or 300/m; with --find-rate, the first rate")
	flags.StringVar(&f.ramp, "ramp", "", "in place of --rate and --duration, such as '1000/s..10000/s over 60s'")
	flags.BoolVar(&o.Closed, "closed", false, "closed loop: each connection waits for a response before it sends again; for throughput only")
	flags.DurationVar(&o.Duration, "duration", bench.DefaultDuration, "measured time")
	flags.DurationVar(&o.WarmUp, "warm-up", bench.DefaultDriveWarmUp, warmUpHelp)
	flags.IntVar(&o.Connections, "concurrency", 0, fmt.Sprintf("connections (default %d, of a closed loop %d)", bench.DefaultOpenConnections, bench.DefaultConcurrency))
	flags.IntVar(&o.Backlog, "backlog", load.DefaultBacklog, "requests that may wait for a connection; more are skipped, and counted")
	flags.DurationVar(&o.LateAfter, "late-after", load.DefaultLateAfter, "a request sent this long after it was due counts as late")
	flags.DurationVar(&o.Timeout, "timeout", load.DefaultTimeout, "time limit for one response")
	flags.DurationVar(&o.MaxLag, "max-lag", bench.DefaultMaxLag, maxLagHelp)
	cmd.MarkFlagsMutuallyExclusive("rate", "ramp", "closed")
	cmd.MarkFlagsMutuallyExclusive("duration", "ramp")

	flags.StringVar(&f.slo, "slo", "", "objectives, such as 'p99<2ms,errors<0.01%'; the command fails if one is missed")
	flags.BoolVar(&o.Search, "find-rate", false, "look for the highest rate that meets --slo, in steps")
	flags.DurationVar(&o.Step, "step", bench.DefaultStep, "length of a step of --find-rate")

	flags.IntVar(&o.Tokens, "tokens", 0, fmt.Sprintf("introspect: distinct tokens (default %d, of introspect-zipf %d)", bench.DefaultWarmTokens, bench.DefaultZipfTokens))
	flags.Float64Var(&o.Zipf, "zipf", bench.DefaultZipf, "introspect-zipf: exponent of the mix, above 1; the higher, the fewer tokens get most requests")
	flags.IntVar(&o.Batch, "batch", bench.DefaultBatchSize, "introspect-batch: tokens in one request")
	flags.IntVar(&o.PerMint, "introspections", bench.DefaultPerMint, "fleet: introspections per mint")
	flags.IntVar(&o.RevokeEvery, "revoke-every", bench.DefaultRevokeEvery, "fleet: mints per revocation")
	flags.StringVar(&f.wait, "wait", wire.WaitCommitted, "fleet and revoke: revocations wait until committed or fenced")
	flags.DurationVar(&o.FaultAfter, "fault-after", 0, "failover and --stall: when it happens (default a third and half of the measured time)")
	flags.DurationVar(&o.Stall, "stall", 0, "with --self or --cluster: one node hangs for so long")
}

// runOptions reads the flags that are text.
func (a *app) runOptions(o *bench.DriveOptions, f *runFlags) (err error) {
	if o.Rate, err = load.ParseRate(f.rate); err != nil {
		return usagef("--rate: %v", err)
	}
	if f.ramp != "" {
		ramp, err := load.ParseRamp(f.ramp)
		if err != nil {
			return usagef("--ramp: %v", err)
		}
		o.Ramp = &ramp
	}
	if f.slo != "" {
		if o.SLO, err = load.ParseSLO(f.slo); err != nil {
			return usagef("--slo: %v", err)
		}
	}
	switch f.wait {
	case wire.WaitCommitted, wire.WaitFenced:
		o.Fenced = f.wait == wire.WaitFenced
	default:
		return usagef("--wait is %q; it must be %s or %s", f.wait, wire.WaitCommitted, wire.WaitFenced)
	}
	if f.caFile != "" {
		if o.Trust, err = readCAFile(f.caFile); err != nil {
			return fmt.Errorf("reading --ca-file %s: %w", f.caFile, err)
		}
	}
	if o.Self || o.OwnNodes != 0 {
		return nil
	}
	return a.benchRemote(&o.Remote, f.nodes)
}
