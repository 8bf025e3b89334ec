package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/bench"
	"github.com/deputy-id/deputy/bench/result"
)

func (a *app) benchCommand() *cobra.Command {
	return group(&cobra.Command{
		Use:   "bench",
		Short: "Measure a cluster and compare it with the machine's limits",
	},
		a.benchThroughput(bench.WorkloadMint, "Tokens by client_credentials, against an HTTP handler that only signs"),
		a.benchThroughput(bench.WorkloadIntrospect, "Introspection of tokens seen before, against an HTTP handler that only looks them up"),
		a.benchRun(), a.benchLatency(), a.benchWrites(), a.benchScale(), a.benchSim(), a.benchFill(), a.benchCompare(), a.benchReport(),
		a.benchGateway(), a.benchCeilings(),
		a.benchChild("proxy-server", "a benchmark's tool or proxy", bench.ServeProxy),
		a.benchChild("self-server", "one node in memory", bench.ServeSelf),
		a.benchChild("node-server", "one node of a benchmark's own cluster", bench.ServeNode),
		a.benchChild("raft-server", "one member of bare raft", bench.ServeRaft),
	)
}

// benchReport is what every benchmark ends with.
type benchReport interface {
	WriteTable(io.Writer) error
}

// errMissed is the failure of a benchmark that ran well and found too little.
var errMissed = errors.New("the target was missed")

// benchmark makes the RunE of a benchmark: the report is shown, also beside an error, and met reports whether it is
// enough.
func (a *app) benchmark(require *bool, act func(ctx context.Context, log *slog.Logger) (report benchReport, met bool, err error)) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		if a.output != formatTable && a.output != formatJSON {
			return usagef("--output is %q; a benchmark has %s and %s", a.output, formatTable, formatJSON)
		}
		a.started = true
		report, met, err := act(cmd.Context(), slog.New(slog.NewTextHandler(a.err, nil)))
		if report == nil {
			return err
		}
		if err := errors.Join(err, a.showBench(report, report.WriteTable)); err != nil {
			return err
		}
		if require != nil && *require && !met {
			return errMissed
		}
		return nil
	}
}

// nodesFlag names the nodes to load; they take the place of --addr.
func (a *app) nodesFlag(cmd *cobra.Command, nodes *[]string) {
	cmd.Flags().StringSliceVar(nodes, "nodes", nil, "nodes to load, such as http://127.0.0.1:8401,http://127.0.0.1:8402 (default those of --addr)")
}

// benchRemote connects to running nodes.
func (a *app) benchRemote(r *bench.Remote, nodes []string) error {
	if len(nodes) > 0 {
		a.address = strings.Join(nodes, ",")
	}
	o, err := a.clientOptions()
	if err != nil {
		return err
	}
	if r.Trust != nil {
		o.Transport = &http.Transport{TLSClientConfig: r.Trust}
	} else if ofProfile, ok := o.Transport.(*http.Transport); ok {
		r.Trust = ofProfile.TLSClientConfig
	}
	r.Token = o.Token
	r.Client, err = newClient(o)
	return err
}

// turnsFlags adds the flags of a benchmark that takes turns with its ceilings.
func turnsFlags(cmd *cobra.Command, t *bench.Turns, defaults bench.Turns, connections string) {
	flags := cmd.Flags()
	flags.IntVar(&t.Connections, connections, defaults.Connections, "connections, each with one request in flight")
	flags.DurationVar(&t.Duration, "duration", defaults.Duration, "measured time of the nodes, and of each ceiling")
	flags.DurationVar(&t.WarmUp, "warm-up", defaults.WarmUp, warmUpHelp)
	flags.IntVar(&t.Rounds, "rounds", defaults.Rounds, "rounds in which the nodes and the ceilings take turns")
}

const (
	warmUpHelp = "time under load before the measurement; shown, but not counted"
	maxLagHelp = "the run is INVALID if p99 of the generator's own delay is higher"
	remoteHelp = `In a running cluster, the run creates objects named bench-RANDOM-* and deletes them at the end, so several runs
can load the cluster together. Ctrl-C prints the results so far and also cleans up.`
)

func (a *app) benchThroughput(workload bench.Workload, short string) *cobra.Command {
	o := bench.Options{Workload: workload}
	var nodes []string
	var self, require bool
	cmd := &cobra.Command{
		Use:   string(workload),
		Short: short,
		Long: short + `.

The load is a closed loop: each connection waits for a response before it sends again. The ceilings run in a separate
process, read the same requests and return as many bytes. They take turns with the nodes. The ratio is the median of all rounds.

--self starts one server in memory. It pins the server and the ceilings to one core, and the generator to the others.
The targets apply to that setup.

` + remoteHelp,
		Example: fmt.Sprintf(`  deputy bench %[1]s --self
  deputy bench %[1]s --nodes http://127.0.0.1:8401,http://127.0.0.1:8402 --concurrency 128 --duration 30s -o json`, workload),
		Args: exactly(),
	}
	a.measure(cmd, &require, func(ctx context.Context, host bench.Host) (*result.Result, error) {
		o.Host = host
		if require && !self {
			return nil, usagef("--require needs --self, because the target applies to one server core")
		}
		if !self {
			if err := a.benchRemote(&o.Remote, nodes); err != nil {
				return nil, err
			}
		}
		return bench.Run(ctx, o)
	})
	flags := cmd.Flags()
	a.nodesFlag(cmd, &nodes)
	flags.BoolVar(&self, "self", false, "start one server on one core and measure it")
	cmd.MarkFlagsMutuallyExclusive("self", "nodes")
	turnsFlags(cmd, &o.Turns, bench.DefaultTurns(), "concurrency")
	if workload == bench.WorkloadIntrospect {
		flags.IntVar(&o.WarmTokens, "tokens", bench.DefaultWarmTokens, "distinct tokens")
		flags.BoolVar(&o.Cold, "cold", false, "with --self: tokens that the server has not seen, against an HTTP handler that verifies each")
	}
	if workload == bench.WorkloadMint {
		flags.StringVar((*string)(&o.SigningAlg), "signing-alg", "", "EdDSA, the default, or ES256: how the tokens are signed, and what the ceiling signs with")
		flags.BoolVar(&o.SecretOnly, "secret-only", false, "mint by client_secret alone, without private_key_jwt and DPoP beside it")
		flags.IntVar(&o.Policies, "policies", 0, "with --self: additional policies; every tenth applies to each mint")
	}
	flags.StringVar(&o.Profile, "cpu-profile", "", "with --self: write a CPU profile of the server to this file")
	flags.BoolVar(&require, "require", false, "fail if the target ratio is missed")
	return cmd
}

func (a *app) benchScale() *cobra.Command {
	var o bench.ScaleOptions
	var require, restart bool
	var folder string
	cmd := &cobra.Command{
		Use:   "scale",
		Short: "Memory, snapshots and mint speed of a large store, in this process",
		Long: `Fill one state machine in this process by way of the replicated log's commands, and print bytes per object,
what a snapshot costs, and how fast sessions are minted over it, and tokens verified, compared with an empty one. It reports
how much memory it will need before it begins, and refuses where there is less.

--restart measures the real server instead: it fills a data folder by the API of a server that it brings up, kills that
server, times the next one until it is ready, and compares the two workloads there with those at an empty one.`,
		Example: `  deputy bench scale --agents 100000 --delegations 1000000 --revocations 1000000
  deputy bench scale --agents 1000000 --delegations 10000000 --revocations 10000000 --restart`,
		Args: exactly(),
	}
	cmd.RunE = a.benchmark(&require, func(ctx context.Context, log *slog.Logger) (benchReport, bool, error) {
		o.Logger = log
		if restart {
			binary, err := os.Executable()
			if err != nil {
				return nil, false, fmt.Errorf("finding this binary: %w", err)
			}
			report, err := bench.Restart(ctx, bench.RestartOptions{ScaleOptions: o, Binary: binary, Folder: folder})
			if report == nil {
				return nil, false, err
			}
			return report, report.Met(), err
		}
		report, err := bench.Scale(ctx, o)
		if err != nil {
			return nil, false, err
		}
		return report, report.Met(), nil
	})
	flags := cmd.Flags()
	flags.IntVar(&o.Agents, "agents", bench.DefaultScaleAgents, "agents")
	flags.IntVar(&o.Delegations, "delegations", bench.DefaultScaleDelegations, "delegations; a tenth as many principals lend them")
	flags.IntVar(&o.Revocations, "revocations", bench.DefaultScaleRevocations, "entries of the revocation set")
	flags.IntVar(&o.Batch, "batch", bench.DefaultScaleBatch, "objects in one command")
	flags.IntVar(&o.Rounds, "rounds", bench.DefaultScaleRounds, "turns that the full and the empty store take at minting")
	flags.DurationVar(&o.Round, "round", bench.DefaultScaleRound, "length of a turn")
	flags.BoolVar(&restart, "restart", false, "measure the restart of a server with such a data folder instead")
	flags.StringVar(&folder, "folder", "", "with --restart: where to make the data folders (default that of temporary files); they are removed")
	flags.BoolVar(&require, "require", false, "fail if the target ratio is missed")
	return cmd
}

func (a *app) benchFill() *cobra.Command {
	var o bench.LoadOptions
	var nodes []string
	cmd := &cobra.Command{
		Use:   "load",
		Short: "Load agents, principals and delegations into a running cluster, and leave them there",
		Long: `Load agents, a tenth as many principals as delegations, and delegations by POST /api/v1/bulk. Their names begin
with bench-load-. They stay: load a cluster that may be thrown away.`,
		Example: "  deputy bench load --agents 100000 --delegations 1000000 --nodes http://127.0.0.1:8401",
		Args:    exactly(),
	}
	cmd.RunE = a.benchmark(nil, func(ctx context.Context, log *slog.Logger) (benchReport, bool, error) {
		var remote bench.Remote
		if err := a.benchRemote(&remote, nodes); err != nil {
			return nil, false, err
		}
		o.Client, o.Logger = remote.Client, log
		report, err := bench.Load(ctx, o)
		if err != nil {
			return nil, false, err
		}
		return report, true, nil
	})
	flags := cmd.Flags()
	a.nodesFlag(cmd, &nodes)
	flags.IntVar(&o.Agents, "agents", bench.DefaultScaleAgents, "agents")
	flags.IntVar(&o.Delegations, "delegations", bench.DefaultScaleDelegations, "delegations")
	flags.IntVar(&o.Batch, "batch", bench.DefaultLoadBatch, "objects in one request")
	flags.IntVar(&o.Concurrency, "concurrency", bench.DefaultLoadConcurrency, "requests in flight")
	return cmd
}

func (a *app) benchCeilings() *cobra.Command {
	var o bench.CeilingOptions
	cmd := a.benchChild("ceiling-server", "a benchmark's ceilings", func(ctx context.Context, in io.Reader, out io.Writer) error {
		return bench.ServeCeilings(ctx, o, in, out)
	})
	flags := cmd.Flags()
	flags.StringArrayVar(&o.Kinds, "kind", nil, "empty, sign, verify or lookup (repeatable)")
	flags.IntVar(&o.BodyBytes, "body-bytes", bench.DefaultBodyBytes, "length of an answer's body")
	flags.IntVar(&o.TokenBytes, "token-bytes", bench.DefaultTokenBytes, "length of a signed token")
	flags.StringVar(&o.VerifyKey, "verify-key", "", "Ed25519 public key to verify by, base64url")
	flags.StringVar((*string)(&o.SigningAlg), "signing-alg", "", "EdDSA or ES256")
	return cmd
}

// benchChild is a hidden command that a benchmark runs as a child process.
func (a *app) benchChild(use, what string, serve func(context.Context, io.Reader, io.Writer) error) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: "Serve " + what + " on loopback until standard input ends", Hidden: true, Args: exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			a.started = true
			return serve(cmd.Context(), a.in, a.out)
		},
	}
}
