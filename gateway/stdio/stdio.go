// Package stdio guards an MCP server that runs as a child process and speaks over standard input and output.
// One process serves one agent and user. Package mcp checks and filters the messages.
package stdio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/gateway/spool"
)

const (
	maxSpools           = 256 // processes that share one folder
	defaultStartTimeout = 30 * time.Second
	// closeTimeout bounds the last upload. Clients kill a server a few seconds after they have closed its input.
	closeTimeout = 2 * time.Second
)

// Options configure Run. The last four are optional.
type Options struct {
	Client      *client.Client // with an API token of role gateway
	Name        string
	Application string
	Rules       mcp.Rules
	Tokens      Tokens
	SpoolDir    string    // each process takes the first free subfolder
	Server      *exec.Cmd // Run sets its standard input and output, and its process group
	In          io.Reader // from the agent; a read may still be blocked when Run returns
	Out         io.Writer

	ReportOnly   bool
	MaxMessage   int // bytes, in both directions; 0: mcp.DefaultMaxMessage
	StartTimeout time.Duration
	Logger       *slog.Logger
}

// Run relays messages until the server exits, the agent closes its input, or ctx ends. It returns the server's exit code.
// The server starts only after the agent's token has passed its check.
func Run(ctx context.Context, o Options) (code int, err error) {
	o.Logger, o.MaxMessage = cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), cmp.Or(o.MaxMessage, mcp.DefaultMaxMessage)
	g, err := openGuard(&o)
	if err != nil {
		return 0, err
	}
	ctx, abort := context.WithCancel(ctx)
	background, stop := context.WithCancel(context.WithoutCancel(ctx)) // stops apply until the server has ended
	failure := make(chan error, 1)
	go func() {
		failure <- g.Run(background)
		abort()
	}()
	code, err = serve(ctx, g, &o)
	stop()
	err = cmp.Or(<-failure, err)
	closing, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if unconfirmed := g.Close(closing); unconfirmed != nil && err == nil {
		o.Logger.Warn("the cluster did not confirm the shutdown; the next start uploads the remaining records", "error", unconfirmed)
	}
	return code, err
}

// openGuard takes the first spool that no process has locked. It thereby takes over the records of a process that has crashed.
func openGuard(o *Options) (*guard.Guard, error) {
	for n := range maxSpools {
		g, err := guard.Open(guard.Options{
			Client: o.Client, Name: o.Name, Applications: []string{o.Application}, SpoolDir: filepath.Join(o.SpoolDir, strconv.Itoa(n+1)), Logger: o.Logger,
		})
		if !errors.Is(err, spool.ErrInUse) {
			return g, err
		}
	}
	return nil, fmt.Errorf("%d processes already use %s; end some, or choose another folder", maxSpools, o.SpoolDir)
}

func serve(ctx context.Context, g *guard.Guard, o *Options) (int, error) {
	route := g.Route(guard.RouteOptions{Application: o.Application, ReportOnly: o.ReportOnly, Scopes: o.Rules.Scopes()})
	enforcer, err := mcp.NewEnforcer(route, o.Rules)
	if err != nil {
		return 0, err
	}
	starting, cancel := context.WithTimeout(ctx, cmp.Or(o.StartTimeout, defaultStartTimeout))
	defer cancel()
	if err := g.Ready(starting); err != nil {
		return 0, fmt.Errorf("connecting to the cluster: %w", err)
	}
	r := newRelay(o, route, enforcer)
	defer r.endCalls(guard.CodeShutdown, "the gateway is shutting down")
	if _, refusal := r.session.caller(starting); refusal != nil {
		return 0, fmt.Errorf("checking the agent's session: %w", refusal)
	}
	if r.server, err = startChild(o.Server); err != nil {
		return 0, fmt.Errorf("starting the MCP server: %w", err)
	}
	return r.run(ctx)
}
