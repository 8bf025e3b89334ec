package main

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	fencePollEvery = 300 * time.Millisecond
	// fencePatience exceeds the longest lease with its clock drift.
	fencePatience = 75 * time.Second
	// commitPatience lets a node catch up, and still reports a mistyped index soon.
	commitPatience = 5 * time.Second
)

func (a *app) fenceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "fence INDEX", Short: "Show how far a stop has reached the nodes and gateways", Args: exactly("the stop's log index (INDEX)"),
		Long:    "Show how far a stop has reached the nodes and gateways. 'deputy revocation recent' lists the indexes.",
		Example: "  deputy fence 4711\n  deputy fence 4711 --wait",
	}
	wait := cmd.Flags().Bool("wait", false, "wait until the stop is fenced, and fail otherwise")
	before(cmd, func() error {
		if *wait {
			a.patience = fencePatience
		}
		return nil
	})
	cmd.RunE = a.remote(func(in *input) (any, error) {
		index, err := strconv.ParseUint(in.id, 10, 64)
		if err != nil || index == 0 {
			return nil, usagef("%q is not a log index; 'deputy revocation recent' lists them", in.id)
		}
		fence, err := pollFence(in, index, a.patience)
		if err != nil {
			return nil, err
		}
		if err := a.show(fence, func(s *sheet) { s.fence(fence) }); err != nil {
			return nil, err
		}
		if !fence.Committed {
			return nil, fmt.Errorf("the node does not know index %d; check the number, or ask another node", index)
		}
		if *wait && !fence.Fenced {
			return nil, fmt.Errorf("index %d is not fenced yet; check 'deputy cluster status', and run the command again", index)
		}
		return nil, nil
	})
	return cmd
}

func pollFence(in *input, index uint64, patience time.Duration) (*wire.Fence, error) {
	for start := time.Now(); ; {
		fence, err := in.client.Fence(in.ctx, index)
		if waited := time.Since(start); err != nil || fence.Fenced || waited >= patience || !fence.Committed && waited >= commitPatience {
			return fence, err
		}
		select {
		case <-time.After(fencePollEvery):
		case <-in.ctx.Done():
			return nil, in.ctx.Err()
		}
	}
}

func (s *sheet) fence(f *wire.Fence) {
	for i := range f.Stops {
		r := &f.Stops[i]
		s.field("Stop", r.Kind+": "+stopTarget(r))
		s.revocation(&wire.RevocationRecord{RevokedAt: r.At, By: cmp.Or(r.ByName, r.By), Reason: r.Reason})
	}
	line := func(state string, latest identity.Instant) string {
		if latest.IsZero() {
			return state
		}
		return state + ", at most " + millis(wire.Milliseconds(max(0, latest.Sub(f.Now)))) + " more"
	}
	for _, n := range f.Nodes {
		s.field("Node "+n.ID, line(n.State, n.Latest))
	}
	if f.Receipt != nil {
		for _, g := range f.Receipt.Gateways {
			s.field("Gateway "+g.Name, line(g.State, g.Latest))
		}
	}
	s.field("Fenced", yesNo(f.Fenced))
	s.field("Committed", yesNo(f.Committed))
	s.stopEffects(&f.Stop)
	for _, gap := range f.Unknown {
		s.field("Unknown", gap.Detail)
	}
}

func stopTarget(r *wire.StopRecord) string {
	return cmp.Or(strings.Join(nonEmpty(r.AgentID, r.PrincipalID), " for "), brief(joined(r.Handles)))
}

func recentStops(r resource) *cobra.Command {
	return r.app.paged(r.command("recent", "List recent stops, newest first", "--limit 10", func(in *input) (any, error) {
		return list(in, in.client.Stops, "INDEX TIME KIND STOPPED BY REASON", func(s *sheet, x *wire.StopRecord) {
			s.row(strconv.FormatUint(x.Index, 10), s.when(x.At), x.Kind, stopTarget(x), cmp.Or(x.ByName, x.By), brief(x.Reason))
		})
	}))
}
