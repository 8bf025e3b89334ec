package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func (a *app) revocationCommand() *cobra.Command {
	r := resource{app: a, path: "revocation"}
	return group(&cobra.Command{Use: "revocation", Aliases: []string{"revocations"}, Short: "Create, list, export and watch revocations"},
		a.revocationCreate(r), a.revocationExport(r), a.revocationWatch(r), recentStops(r),
		r.list("List the revocation set", "", func(in *input) (any, error) {
			return list(in, in.client.Revocations, "HANDLE REVOKED BY EXPIRES REASON", func(s *sheet, x *wire.RevocationRecord) {
				s.row(string(x.Handle), s.when(x.RevokedAt), x.By, s.when(x.ExpiresAt), brief(x.Reason))
			})
		}),
	)
}

func (a *app) revocationCreate(r resource) *cobra.Command {
	const examples = "--session ses_01ks8n1x5b5e5fh2wwt0rrnq7a --reason INC-42\n--agent support-triage-agent --reason INC-42"
	var request wire.RevocationRequest
	f := &form{request: &request, finish: func() error {
		if len(nonEmpty(request.SessionID, request.DelegationID, request.AgentID, request.PrincipalID)) != 1 {
			return usagef("exactly one of --session, --delegation, --agent and --principal is required")
		}
		return nil
	}}
	f.flag(&request.SessionID, "session", "id of the session to revoke")
	f.flag(&request.DelegationID, "delegation", "id of the delegation to revoke")
	f.flag(&request.AgentID, "agent", "name of the agent to revoke")
	f.flag(&request.PrincipalID, "principal", "id of the principal to revoke")
	f.flag(&request.Reason, "reason", "reason to record with the revocation")
	cmd := r.create("create", "Revoke a session, a delegation, an agent or a principal", examples, f, func(in *input) (any, error) {
		return in.client.Revoke(in.ctx, in.body, a.stop.options()...)
	})
	return a.waitFlags(cmd, wire.WaitCommitted)
}

func (a *app) showRevocation(r *wire.Revocation) error {
	switch {
	case r.Known:
	case len(r.Handles) > 0 && strings.HasPrefix(string(r.Handles[0]), identity.PrefixSession):
		a.note("the id was revoked without checking that the session exists; 'deputy session get %s' shows whether it does", r.Handles[0])
	default:
		a.note("no node knows this id; it was revoked anyway, but check the spelling")
	}
	return a.showStop(r, &r.Stop, func(s *sheet) { s.field("Revoked", joined(r.Handles)) })
}

func (s *sheet) revocation(r *wire.RevocationRecord) {
	if r == nil {
		return
	}
	s.field("Revoked at", s.when(r.RevokedAt))
	s.field("By", r.By)
	s.field("Reason", r.Reason)
}

func (a *app) revocationExport(r resource) *cobra.Command {
	const examples = "> later.jsonl\n--since 2026-04-12T08:00:00Z > later.jsonl"
	var since string
	var state bool
	cmd := r.command("export", "Export revocations as JSON lines, to replay them after a restore", examples, func(in *input) (any, error) {
		var from identity.Instant
		if since != "" {
			at, err := time.Parse(time.RFC3339, since)
			if err != nil {
				return nil, usagef("--since is %q; it must be a time such as 2026-04-12T08:00:00Z", since)
			}
			from = identity.InstantOf(at)
		}
		return nil, a.export(in.ctx, in.client, from, state)
	})
	cmd.Long = `Write the revocation set and all suspended, deactivated or withdrawn objects to standard output. The format is
always one JSON object per line. A summary on standard error shows the counts and the period that the export covers.
If the summary is missing, the export is incomplete.

The cluster always knows the status of existing agents, principals and delegations. It knows a deleted agent,
principal, credential, application or API token only until the revocation expires. 'deputy cluster settings show'
shows that retention period. Export at least once per period and keep the files. After a restore, replay all exports
since the backup, in any order.`
	cmd.Flags().StringVar(&since, "since", "", "export only entries from this time or later")
	cmd.Flags().BoolVar(&state, "state", true, "include suspended, deactivated and withdrawn objects; if false, export only the revocation set")
	return a.takesLong(cmd)
}

// export writes what is stopped by its state first: what is deleted meanwhile is then among the revocations.
func (a *app) export(ctx context.Context, c *client.Client, from identity.Instant, state bool) error {
	stopped, revoked := 0, 0
	lines := json.NewEncoder(a.out)
	if state {
		for s, err := range c.ExportStopped(ctx) {
			if err != nil {
				return fmt.Errorf("the export is incomplete after %d handles: %w", stopped, err)
			}
			if !s.ChangedAt.IsZero() && s.ChangedAt < from { // of a withdrawal of consent no time is known
				continue
			}
			if err := lines.Encode(s); err != nil {
				return err
			}
			stopped++
		}
	}
	for r, err := range c.ExportRevocations(ctx) {
		if err != nil {
			return fmt.Errorf("the export is incomplete after %d handles: %w", stopped+revoked, err)
		}
		if r.RevokedAt < from {
			continue
		}
		if err := lines.Encode(r); err != nil {
			return err
		}
		revoked++
	}
	// Asked last, as revocations may be forgotten on the way.
	settings, err := c.Settings(ctx)
	if err != nil {
		return fmt.Errorf("exported all %d handles, but could not read the period that they cover: %w", stopped+revoked, err)
	}
	if state {
		a.note("%d suspended, deactivated or withdrawn", stopped)
	}
	a.note("%d revocations", revoked)
	switch known := max(from, settings.DeletionsKnownSince); {
	case known.IsZero():
		a.note("all deletions are included")
	case known == from:
		a.note("all deletions since %s are included", known)
	default:
		a.note("all deletions since %s are included; replay earlier exports too, because only they contain older deletions", known)
	}
	return nil
}
