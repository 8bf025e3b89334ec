package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

// countWait keeps a cluster without a leader from delaying an urgent stop.
const countWait = 2 * time.Second

func (a *app) agentKill(verb, wait, short string) *cobra.Command {
	var principal string
	cmd := a.agents().kill(verb, wait, short,
		func(c *client.Client, ctx context.Context, name string, r wire.KillRequest, dryRun bool, options ...client.Option) (*wire.Kill, error) {
			r.Principal = principal
			return c.KillAgent(ctx, name, r, dryRun, options...)
		})
	cmd.Example += "\n  deputy agent " + verb + " claude-code --principal user@example.com --reason 'stolen laptop'"
	cmd.Flags().StringVar(&principal, "principal", "", "stop the agent only for this user, until 'agent activate --principal'")
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask on a terminal before stopping an agent that has several users")
	before(cmd, func() error {
		if dryRun, _ := cmd.Flags().GetBool("dry-run"); dryRun || *yes || principal != "" || !a.interactive() {
			return nil
		}
		a.started = true
		return a.confirmKill(cmd.Context(), cmd.Flags().Arg(0))
	})
	return cmd
}

// interactive reports whether a person can answer a question. A script that redirects a stream or requests JSON gets none.
func (a *app) interactive() bool {
	in, _ := a.in.(io.Writer)
	return a.output == formatTable && terminalWidth(in) > 0 && terminalWidth(a.out) > 0 && terminalWidth(a.err) > 0
}

func (a *app) confirmKill(ctx context.Context, agent string) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	counting, cancel := context.WithTimeout(ctx, countWait)
	defer cancel()
	plan, err := c.KillAgent(counting, agent, wire.KillRequest{}, true)
	if err != nil || plan.Principals < 2 && !plan.Truncated {
		return nil // the stop itself reports any error, and works without a leader
	}
	fmt.Fprintf(a.err, "This stops %s for %s users. To stop it for one, use --principal USER.\nStop it for all? [y/N] ",
		agent, countOrMore(plan.Principals, plan.Truncated))
	answers := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(io.LimitReader(a.in, 1<<10)).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	return errors.New("nothing was stopped; answer y, or add --yes")
}

// withPairActivation adds --principal to "agent activate".
func (a *app) withPairActivation(cmd *cobra.Command) *cobra.Command {
	principal := cmd.Flags().String("principal", "", "only let this user consent again after 'agent kill --principal'")
	cmd.MarkFlagsMutuallyExclusive("principal", "if-revision")
	whole := cmd.RunE
	pair := a.remote(func(in *input) (any, error) {
		change, err := in.client.ActivatePair(in.ctx, in.id, *principal, a.stop.reason, a.stop.options()...)
		return view{value: change, draw: func(s *sheet) {
			s.field("Agent", in.id)
			s.field("Activated for", *principal)
			s.field("Next", "the user must consent again; earlier tokens stay revoked")
		}}, err
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *principal != "" {
			return pair(cmd, args)
		}
		return whole(cmd, args)
	}
	return cmd
}
