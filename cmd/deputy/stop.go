package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

// stopFlags are those of every command that stops something: why, and how sure the answer is to be.
type stopFlags struct {
	reason string
	wait   string
	within time.Duration
}

// defaultFenceWait is how long a fence is waited for: longer than the longest usual lease.
const defaultFenceWait = 15 * time.Second

// stopping adds --reason and the wait flags to a command that revokes something; wait is the default of --wait.
func (a *app) stopping(cmd *cobra.Command, wait string) *cobra.Command {
	cmd.Flags().StringVar(&a.stop.reason, "reason", "", "reason to record with the revocation")
	return a.waitFlags(cmd, wait)
}

func (a *app) waitFlags(cmd *cobra.Command, wait string) *cobra.Command {
	f := &a.stop
	cmd.Flags().StringVar(&wait, "wait", wait, "committed: wait until a majority has stored the change; fenced: until no node can use the old state, even a disconnected one")
	cmd.Flags().DurationVar(&f.within, "wait-timeout", defaultFenceWait, "time limit of --wait fenced, 1s to 60s")
	completeWith(cmd, "wait", wire.WaitCommitted, wire.WaitFenced)
	before(cmd, func() error {
		f.wait = wait // the default differs between commands, so each has its own variable
		switch {
		case f.wait != wire.WaitCommitted && f.wait != wire.WaitFenced:
			return usagef("--wait is %q; it must be %s or %s", f.wait, wire.WaitCommitted, wire.WaitFenced)
		case f.within < time.Second || f.within > time.Minute:
			return usagef("--wait-timeout is %s; it must be between 1s and 60s", f.within)
		case f.wait == wire.WaitFenced:
			a.patience = f.within
		}
		a.unanswered = "the revocation may have succeeded; it is safe to run the command again"
		return nil
	})
	return cmd
}

func (f *stopFlags) options() []client.Option {
	if f.wait == wire.WaitFenced {
		return []client.Option{client.Fenced(f.within)}
	}
	return nil
}

// showStop prints the response to a revocation. It fails if a requested fence was not reached, so that scripts notice.
func (a *app) showStop(answer any, stop *wire.Stop, human func(*sheet)) error {
	if err := a.show(answer, func(s *sheet) {
		human(s)
		s.stop(stop)
	}); err != nil {
		return err
	}
	if !stop.Committed {
		a.note("not committed: no majority is reachable. The node has stored the revocation and sent it to all reachable nodes. It commits the revocation when a majority returns")
	}
	if r := stop.Receipt; r != nil && !r.Complete {
		return fmt.Errorf("not fenced: %d of %d gateways may still accept the revoked tokens; run the command again, or wait until the lease expires",
			r.Waiting, r.Waiting+r.Expired+r.Acknowledged)
	}
	if a.stop.wait == wire.WaitFenced && !stop.Fenced {
		return errNotFenced(stop)
	}
	return nil
}

func errNotFenced(stop *wire.Stop) error {
	var missing []string
	for _, n := range stop.Nodes {
		if n.State == wire.NodeWaiting {
			missing = append(missing, n.ID)
		}
	}
	return fmt.Errorf("not fenced: %s may still accept the revoked tokens; run the command again, or wait until the lease expires", cmp.Or(commas(missing), "some node"))
}

func (s *sheet) stop(stop *wire.Stop) {
	s.field("Committed", yesNo(stop.Committed))
	if line := fenceLine(stop); line != "" {
		s.field("Stopped", line)
	}
	s.stopEffects(stop)
}

func (s *sheet) stopEffects(stop *wire.Stop) {
	if stop.Receipt != nil {
		s.field("Receipt", stop.Receipt.Summary)
	}
	if stop.Fenced {
		s.field("Followers", "services that follow the revocation stream refuse the tokens "+s.by(stop.ValidatorsUntil))
		s.field("Offline", "tokens for services that verify offline expire "+s.by(stop.OfflineUntil))
	}
	s.field("Detail", stop.Detail)
}

// fenceLine is the line that a person on call waits for.
func fenceLine(stop *wire.Stop) string {
	var parts []string
	if d := stop.Denied; d != nil {
		parts = append(parts, fmt.Sprintf("denied on %d/%d nodes in %s", d.Nodes, d.Of, millis(d.After)))
	}
	slowest, expired := 0.0, 0
	for _, n := range stop.Nodes {
		slowest = max(slowest, n.After)
		if n.State == wire.NodeLeaseExpired {
			expired++
		}
	}
	switch {
	case stop.Fenced && expired > 0:
		parts = append(parts, fmt.Sprintf("fenced %s after the commit (%d by lease expiry)", millis(slowest), expired))
	case stop.Fenced:
		parts = append(parts, fmt.Sprintf("fenced %s after the commit", millis(slowest)))
	case len(stop.Nodes) > 0:
		parts = append(parts, "NOT fenced")
	}
	return strings.Join(parts, ", ")
}

// millis shows milliseconds with only the significant digits.
func millis(ms float64) string {
	switch {
	case ms < 0.1:
		return "<0.1 ms"
	case ms < 10:
		return fmt.Sprintf("%.1f ms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.1f s", ms/1000)
}

// killFunc is the client method that revokes all tokens of an agent or a principal.
type killFunc func(*client.Client, context.Context, string, wire.KillRequest, bool, ...client.Option) (*wire.Kill, error)

// kill builds the commands "revoke" and "kill", which differ only in the default of --wait.
func (r resource) kill(verb, wait, short string, kill killFunc) *cobra.Command {
	var keepActive, dryRun bool
	stop := &r.app.stop
	cmd := r.item(verb, short, "--reason INC-42\n--dry-run", func(in *input) (any, error) {
		return kill(in.client, in.ctx, in.id, wire.KillRequest{Reason: stop.reason, KeepActive: keepActive}, dryRun, stop.options()...)
	})
	cmd.Flags().BoolVar(&keepActive, "keep-active", false, "end the sessions, but leave the "+r.noun+" active")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be revoked, and change nothing")
	return r.app.stopping(cmd, wait)
}

func (a *app) showKill(kill *wire.Kill) error {
	draw := func(s *sheet, revoked string) {
		s.field("Id", kill.ID)
		s.field("Status", string(kill.Status))
		s.field("Only for", kill.Principal)
		if kill.Blocked {
			s.field("Blocks until", "deputy agent activate "+kill.ID+" --principal "+kill.Principal)
		}
		s.field("Similar, not stopped", commas(kill.Similar))
		s.field(revoked, joined(kill.Handles))
		s.field("Active delegations", countOrMore(kill.ActiveDelegations, kill.Truncated))
		s.field("Agents touched", countOrMore(kill.Agents, kill.Truncated))
		s.field("Principals touched", countOrMore(kill.Principals, kill.Truncated))
	}
	if !kill.DryRun {
		return a.showStop(kill, &kill.Stop, func(s *sheet) {
			draw(s, "Revoked")
			if kill.Committed && !kill.Fenced && kill.Index > 0 {
				s.field("Follow", fmt.Sprintf("deputy fence %d --wait", kill.Index))
			}
		})
	}
	return a.show(kill, func(s *sheet) {
		s.field("Dry run", "nothing was changed")
		draw(s, "Would revoke")
		s.field("Would end", "all sessions of "+strings.Join(nonEmpty(kill.ID, kill.Principal), " for ")+", including those of sub-agents; see 'deputy session list'")
	})
}

func (a *app) showDeleted(d *wire.Deleted) error {
	return a.showStop(d, &d.Stop, func(s *sheet) {
		s.field("Deleted", d.ID)
		s.field("Revoked", joined(d.Handles))
		s.made(d, "Ended")
		if !d.Known {
			s.field("Note", "no object has this id; the id was revoked anyway")
		}
	})
}
