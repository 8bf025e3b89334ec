package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

func (a *app) delegations() resource {
	return resource{app: a, path: "delegation", noun: "delegation", idName: "ID", sample: "dlg_01ks8n1x5b5e5fh2wwt0rrnq7a"}
}

func (a *app) delegationCommand() *cobra.Command {
	const example = "--principal user@example.com --agent inbox-assistant --scope gmail.read --duration 4h"
	r := a.delegations()
	var ensurePrincipal bool
	create := r.create("create", "Delegate scopes from a principal to an agent", example, delegationForm(), func(in *input) (any, error) {
		return in.client.CreateDelegation(in.ctx, in.body, ensurePrincipal)
	})
	create.Flags().BoolVar(&ensurePrincipal, "ensure-principal", false, "create the principal if it does not exist")
	withdraw := r.stop("withdraw", "Withdraw a delegation and revoke its tokens", "--reason 'user request'", func(in *input) (any, error) {
		return nil, a.showWithdrawn(in.client.WithdrawDelegation(in.ctx, in.id, a.stop.reason, a.stop.options()...))
	})
	return group(&cobra.Command{Use: "delegation", Aliases: []string{"delegations"}, Short: "Manage the scopes that users delegate to agents"},
		create, delegationList(r), conditional(aliased(withdraw, "revoke", "delete")),
		r.item("get", "Show a delegation", "", func(in *input) (any, error) {
			return in.client.Delegation(in.ctx, in.id)
		}),
	)
}

func delegationForm() *form {
	r := &wire.DelegationRequest{Duration: 60 * 60}
	f := &form{request: r, finish: func() error {
		if r.PrincipalID == "" || r.AgentID == "" || r.Scopes == "" {
			return usagef("--principal, --agent and at least one --scope are required, or JSON with -f FILE")
		}
		return nil
	}}
	f.flag(&r.PrincipalID, "principal", "principal who delegates")
	f.flag(&r.AgentID, "agent", "agent that receives the scopes")
	f.flag(&r.Scopes, "scope", "scope to delegate (repeatable)")
	f.flag(inSeconds(&r.Duration), "duration", "lifetime of the delegation")
	f.flag(&r.Reason, "reason", "reason to record with the delegation")
	f.flag(&r.Origin, "origin", "event or system that caused the delegation")
	f.flag(&r.MaxHops, "max-hops", "maximum number of agents in a chain, 1 or 2 (default 2)")
	return f
}

func delegationList(r resource) *cobra.Command {
	var filter client.DelegationFilter
	cmd := r.list("List delegations", "--agent inbox-assistant --active", func(in *input) (any, error) {
		return listDelegations(in, func(ctx context.Context, l client.List) (*client.Page[wire.Delegation], error) {
			return in.client.Delegations(ctx, filter, l)
		})
	})
	cmd.Flags().StringVar(&filter.Agent, "agent", "", "filter by agent")
	cmd.Flags().StringVar(&filter.Principal, "principal", "", "filter by principal")
	cmd.Flags().BoolVar(&filter.Active, "active", false, "list only delegations that are usable now")
	return cmd
}

func listDelegations(in *input, get func(context.Context, client.List) (*client.Page[wire.Delegation], error)) (any, error) {
	return list(in, get, "ID PRINCIPAL AGENT STATUS SCOPES EXPIRES", func(s *sheet, d *wire.Delegation) {
		s.row(d.ID, d.PrincipalID, d.AgentID, delegationState(d), brief(string(d.Scopes)), s.when(d.ExpiresAt))
	})
}

func (a *app) showWithdrawn(d *wire.Deleted, err error) error {
	if err != nil {
		return err
	}
	return a.showStop(d, &d.Stop, func(s *sheet) {
		s.field("Withdrawn", d.ID)
		s.field("Revoked", joined(d.Handles))
	})
}

func delegationState(d *wire.Delegation) string {
	if d.Expired {
		return "expired"
	}
	return string(d.Status)
}

func (a *app) showDelegation(d *wire.Delegation) error {
	return a.show(d, func(s *sheet) {
		s.field("Id", d.ID)
		s.field("Principal", d.PrincipalID)
		s.field("Agent", d.AgentID)
		s.field("Scopes", string(d.Scopes))
		s.field("Status", delegationState(d))
		s.field("Expires", s.when(d.ExpiresAt))
		s.field("Reason", d.Reason)
		s.field("Origin", d.Origin)
		s.field("Created by", d.CreatedBy)
		s.field("Longest chain", count(int(d.MaxHops)))
		s.field("Created", s.when(d.CreatedAt))
		s.field("Withdrawn", s.when(d.WithdrawnAt))
	})
}
