package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func (a *app) principalCommand() *cobra.Command {
	r := resource{app: a, path: "principal", noun: "principal", idName: "ID", sample: "user@example.com"}
	setStatus := func(verb string, status identity.Status, short string) *cobra.Command {
		return conditional(r.item(verb, short, "", func(in *input) (any, error) {
			return in.client.PatchPrincipal(in.ctx, in.id, wire.PrincipalUpdate{Status: status})
		}))
	}
	return group(&cobra.Command{Use: "principal", Aliases: []string{"principals"}, Short: "Manage the users who delegate to agents"},
		r.create("create", "Create a principal", "--display-name 'U. Ser' --group sales", principalForm(), func(in *input) (any, error) {
			return in.client.CreatePrincipal(in.ctx, in.body)
		}),
		r.item("get", "Show a principal", "", func(in *input) (any, error) {
			return in.client.Principal(in.ctx, in.id)
		}),
		r.search("List principals", "--limit 20", "group:sales", "name, created, updated or status", func(in *input) (any, error) {
			return list(in, in.client.Principals, "ID STATUS NAME GROUPS UPDATED", func(s *sheet, p *wire.Principal) {
				s.row(p.ID, string(p.Status), brief(p.DisplayName), brief(commas(p.Groups)), s.when(p.UpdatedAt))
			})
		}),
		r.update("Update a principal's name or groups", "--group sales --group europe", principalForm(), func(in *input) (any, error) {
			return in.client.PatchPrincipal(in.ctx, in.id, in.body)
		}),
		conditional(r.stop("delete", "Delete a principal and revoke their tokens", "--reason 'left the company'", func(in *input) (any, error) {
			return in.client.DeletePrincipal(in.ctx, in.id, a.stop.reason, a.stop.options()...)
		})),
		setStatus("activate", identity.StatusActive, "Activate a principal, so that agents can use their delegations again"),
		setStatus("suspend", identity.StatusSuspended, "End a principal's sessions and refuse new ones"),
		setStatus("deactivate", identity.StatusDeactivated, "Retire a principal"),
		r.kill("revoke", wire.WaitCommitted, "Suspend a principal, end their sessions and withdraw their delegations", (*client.Client).KillPrincipal),
		r.kill("kill", wire.WaitFenced, "Revoke a principal and wait until no node accepts their tokens", (*client.Client).KillPrincipal),
		principalSignIns(r), principalSignOut(r), principalLink(r),
		a.paged(r.item("delegations", "List a principal's delegations", "", func(in *input) (any, error) {
			return listDelegations(in, func(ctx context.Context, l client.List) (*client.Page[wire.Delegation], error) {
				return in.client.PrincipalDelegations(ctx, in.id, l)
			})
		})),
	)
}

func principalForm() *form {
	var r wire.PrincipalRequest
	f := &form{request: &r, name: &r.ID}
	f.field("display_name", &r.DisplayName, "display-name", "display name of the principal")
	f.field("groups", &r.Groups, "group", "group of the principal (repeatable)")
	return f
}

func (a *app) showPrincipal(p *wire.Principal) error {
	return a.show(p, func(s *sheet) {
		s.field("Id", p.ID)
		s.field("Name", p.DisplayName)
		s.field("Groups", commas(p.Groups))
		s.accountLink(p.Link)
		s.field("Status", string(p.Status))
		s.field("Handle", string(p.Handle))
		s.field("Created", s.when(p.CreatedAt))
		s.field("Updated", s.when(p.UpdatedAt))
	})
}
