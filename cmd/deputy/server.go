package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/internal/machine"
	"github.com/deputy-id/deputy/server"
)

// stopTimeout bounds a graceful stop; what isn't finished by then is cut off. The data folder survives that.
const stopTimeout = 15 * time.Second

type serverFlags struct {
	dev    bool
	config string
	join   string
	listen string

	recoverQuorum bool
	yes           bool
	demoSignIn    bool
}

func (a *app) serverCommand() *cobra.Command {
	var f serverFlags
	cmd := &cobra.Command{
		Use:   "server --dev | server --config FILE [--join TOKEN]",
		Short: "Run a node",
		Long: `Run a node. On SIGINT or SIGTERM, it finishes running requests and stops. A second signal stops it immediately.
SIGHUP reloads the certificates. The node also reloads them when their files change.

--dev runs a single node in memory, which loses its data when it stops. It prints its root token and saves it for
other deputy commands in a file that only you can read:
  ` + devAccessDescription + `

--config reads a YAML file. An unknown key is an error. A new node needs either 'bootstrap: true', which creates a
cluster, or a join token from an existing cluster.

Use --recover-quorum only if a majority of the voters is permanently lost. It makes this node the only member.
Writes that this node had not received are lost, and the other nodes cannot return. All existing tokens become invalid,
and minting stays closed until 'deputy cluster open'. Choose the node with the highest applied index, stop all others,
and use the flag for one start only.`,
		Example: `  deputy server --dev
  deputy server --config /etc/deputy/deputy.yaml
  deputy server --config n4.yaml --join -   # the token from standard input`,
		Args: exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.dev == (f.config != "") {
				return usagef("use either --dev or --config FILE")
			}
			if f.dev && f.join != "" {
				return usagef("--dev runs its own cluster and cannot be combined with --join")
			}
			if f.recoverQuorum && (f.dev || f.join != "") {
				return usagef("--recover-quorum needs the data of an existing member; use it with --config and without --join")
			}
			if f.recoverQuorum && !f.yes {
				return usagef("--recover-quorum permanently removes all other nodes and invalidates every token; " +
					"see `deputy server --help` for details. Stop all other nodes, then add --yes")
			}
			if f.yes && !f.recoverQuorum {
				return usagef("--yes requires --recover-quorum")
			}
			if !f.dev && f.listen != "" {
				return usagef("--listen requires --dev; with --config, set public.listen in the file")
			}
			a.started = true
			return a.serve(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.dev, "dev", false, "run a single node in memory, for development")
	flags.StringVar(&f.config, "config", "", "configuration file (YAML)")
	flags.StringVar(&f.join, "join", "", "join token for a new node, - to read it from standard input")
	flags.BoolVar(&f.recoverQuorum, "recover-quorum", false, "continue as the only node after a majority is permanently lost")
	flags.BoolVar(&f.yes, "yes", false, "confirm --recover-quorum")
	flags.StringVar(&f.listen, "listen", "", "with --dev: the public address (default 127.0.0.1:8401)")
	flags.BoolVar(&f.demoSignIn, "demo-sign-in", false, "let any local user sign in as one of the demo's people")
	flags.Lookup("demo-sign-in").Hidden = true
	mustComplete(cmd.MarkFlagFilename("config", "yaml", "yml"))
	return cmd
}

// options reads the configuration and what the flags put in its place.
func (f *serverFlags) options(a *app) (server.Options, error) {
	if f.dev {
		config := server.DefaultConfig()
		config.NodeID = "dev"
		// A single node has no peers that need fixed ports.
		config.Cluster.Listen, config.Gossip.Listen = "127.0.0.1:0", "127.0.0.1:0"
		if f.listen != "" {
			config.Public.Listen, config.Ops.Listen = f.listen, "127.0.0.1:0"
		}
		return server.Options{Config: config, Dev: true, Logger: config.Logger(a.err)}, nil
	}
	config, err := server.LoadConfig(f.config)
	if err != nil {
		return server.Options{}, err
	}
	if f.join != "" {
		token := f.join
		if token == "-" {
			text, err := a.readFile("-", 64<<10)
			if err != nil {
				return server.Options{}, err
			}
			token = string(text)
		}
		config.JoinToken = strings.TrimSpace(token)
		if err := config.Validate(); err != nil {
			return server.Options{}, err
		}
	}
	return server.Options{Config: config, Logger: config.Logger(a.err), RecoverQuorum: f.recoverQuorum}, nil
}

// serve runs a node until ctx ends or a part of it fails.
func (a *app) serve(ctx context.Context, f *serverFlags) error {
	options, err := f.options(a)
	if err != nil {
		return err
	}
	options.Version, options.DemoSignIn = version(), f.demoSignIn
	hangups, ignore := catchHangups()
	defer ignore()
	node, err := server.New(options)
	if err != nil {
		return err
	}
	go reloadOn(hangups, node.Reload)
	loaded := putOffCollecting(node.SnapshotBytes(), machine.AvailableMemory())
	err = node.Start(ctx)
	loaded()
	if err != nil {
		if ctx.Err() != nil {
			return nil // interrupted during the start
		}
		return err
	}
	defer keepHeadroom(ctx)()
	if f.dev {
		access := &devAccess{Address: "http://" + node.PublicAddr(), Token: node.RootToken()}
		if err := a.announce(access); err != nil {
			return errors.Join(err, stop(ctx, node))
		}
		defer access.remove()
	}
	failed := node.Wait(ctx)
	return errors.Join(failed, stop(ctx, node))
}

func stop(ctx context.Context, node *server.Server) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	return node.Stop(ctx)
}

// announce prints the address and the token, and saves them for other commands.
func (a *app) announce(access *devAccess) error {
	path, err := access.write()
	if err != nil {
		return err
	}
	fmt.Fprintf(a.out, `
This development node runs in memory and loses its data when it stops.

  export %s=%s
  export %s=%s

Your deputy commands read both values automatically from %s:

  deputy agent create support-triage-agent --scope zendesk.tickets.read --with-secret

`, envAddress, access.Address, envToken, access.Token, path)
	return nil
}
