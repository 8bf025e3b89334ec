package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func (a *app) approvalCommand() *cobra.Command {
	r := resource{app: a, path: "approval", noun: "approval", idName: "ID", sample: "apr_01ks8n1x5b5e5fh2wwt0rrnq7a"}
	decide := func(verb, short string, send func(*client.Client, context.Context, string, string) (*wire.Approval, error)) *cobra.Command {
		var note string
		cmd := r.item(verb, short, "--note INC-42", func(in *input) (any, error) { return send(in.client, in.ctx, in.id, note) })
		cmd.Flags().StringVar(&note, "note", "", "note to record with the decision; the requester can read it")
		return cmd
	}
	return group(&cobra.Command{Use: "approval", Aliases: []string{"approvals"}, Short: "Review requests that need human approval"},
		approvalList(r), a.approvalWait(r),
		aliased(r.item("get", "Show a request and its decision", "", func(in *input) (any, error) {
			return in.client.Approval(in.ctx, in.id)
		}), "show"),
		decide("approve", "Approve another caller's request", (*client.Client).Approve),
		decide("deny", "Deny a request, or withdraw an unused approval", (*client.Client).Deny),
	)
}

func approvalList(r resource) *cobra.Command {
	var f client.ApprovalFilter
	cmd := r.list("List approvals, oldest first", "--status pending\n--agent support-triage-agent --all -o json", func(in *input) (any, error) {
		get := func(ctx context.Context, l client.List) (*client.Page[wire.Approval], error) {
			return in.client.Approvals(ctx, f, l)
		}
		return list(in, get, "ID STATUS AGENT FOR WHAT REASON ASKED-BY EXPIRES", func(s *sheet, x *wire.Approval) {
			s.row(x.ID, string(x.Status), x.AgentID, x.PrincipalUserID, brief(approvalSubject(x)), brief(x.TriggerReason), x.RequestedBy[0], s.when(x.ExpiresAt))
		})
	})
	cmd.Flags().StringVar((*string)(&f.Status), "status", "", "filter by status: pending, approved, denied, consumed or expired")
	cmd.Flags().StringVar(&f.Agent, "agent", "", "filter by agent")
	completeWith(cmd, "status", "pending", "approved", "denied", "consumed", "expired")
	return cmd
}

func (a *app) approvalWait(r resource) *cobra.Command {
	var limit time.Duration
	cmd := r.item("wait", "Wait for a decision; exit code 0 means approved", "--for 10m && deputy token mint", func(in *input) (any, error) {
		approval, err := awaitApproval(in.ctx, in.client, in.id, limit)
		if err != nil || approval.Status == identity.ApprovalApproved || approval.Status == identity.ApprovalConsumed {
			return approval, err
		}
		refusal := identity.Errorf(identity.CodeApprovalRequired, "approval %s is %s", approval.ID, approval.Status)
		return nil, errors.Join(a.showApproval(approval), refusal)
	})
	cmd.Flags().DurationVar(&limit, "for", 10*time.Minute, "maximum time to wait")
	before(cmd, func() error {
		if limit < time.Second || limit > 24*time.Hour {
			return usagef("--for is %s; it must be between 1s and 24h", limit)
		}
		a.patience = max(a.patience, limit)
		return nil
	})
	return cmd
}

// approvalSubject is what is asked for, in a few words.
func approvalSubject(x *wire.Approval) string {
	if x.Kind == identity.ApprovalTool {
		return strings.TrimPrefix(x.Application+" ", " ") + x.Tool
	}
	if x.RequestedScopes == "" && len(x.Audience) > 0 && x.MaxDuration > 0 { // settled: the agent has none
		return "no scopes"
	}
	if x.RequestedScopes == "" {
		return "default scopes"
	}
	return string(x.RequestedScopes)
}

// awaitApproval asks again and again, each time for as long as a node lets it wait.
func awaitApproval(ctx context.Context, c *client.Client, id string, patience time.Duration) (*wire.Approval, error) {
	until := time.Now().Add(patience)
	for {
		left := min(time.Until(until), wire.MaxApprovalWait*time.Second)
		approval, err := c.AwaitApproval(ctx, id, max(left, time.Second))
		if err != nil || approval.Status != identity.ApprovalPending || time.Until(until) < time.Second {
			return approval, err
		}
	}
}

func (a *app) showApproval(x *wire.Approval) error {
	return a.show(x, func(s *sheet) {
		s.field("Approval", x.ID)
		s.field("Status", string(x.Status))
		s.field("Explanation", x.Explanation)
		s.field("Agent", x.AgentID)
		s.onBehalfOf(x.PrincipalUserID)
		if x.Kind == identity.ApprovalTool {
			s.field("Session", x.SessionID)
			s.field("Refresh chain", x.RefreshChain)
			s.field("Application", x.Application)
			s.field("Tool", wire.Visible(x.Tool))
			s.field("Arguments hash", x.ArgumentsHash)
		} else {
			s.field("Parent session", x.ParentSessionID)
			s.field("Scopes", approvalSubject(x))
			s.field("Audience", joined(x.Audience))
			if x.MaxDuration > 0 {
				s.field("Duration", secondsText(x.MaxDuration))
			}
		}
		s.field("Trigger", wire.Visible(x.TriggerReason))
		s.field("Policy", x.PolicyID)
		s.field("Requested by", withPerson(joined(x.RequestedBy), strings.Join(x.RequestedByPeople, ", ")))
		s.field("Requested", s.when(x.CreatedAt))
		s.field("Expires", s.when(x.ExpiresAt))
		s.field("Decided by", withPerson(x.DecidedBy, x.DecidedByPerson))
		s.field("Decided", s.when(x.DecidedAt))
		s.field("Note", x.Note)
		s.field("Used by", withPerson(x.UsedBy, x.UsedByPerson))
		s.field("Used for", x.UsedFor)
		s.field("Page", x.URL)
		s.field("You cannot approve", x.WhyNot)
		name := "Call"
		for line := range strings.SplitSeq(x.ReadableArguments(), "\n") {
			s.field(name, line)
			name = ""
		}
	})
}

func withPerson(caller, person string) string {
	if person == "" {
		return caller
	}
	return person + " (" + caller + ")"
}
