package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

func principalSignIns(r resource) *cobra.Command {
	return r.item("sign-ins", "List a person's sign-ins", "", func(in *input) (any, error) {
		get := func(ctx context.Context, _ client.List) (*client.Page[wire.SignIn], error) {
			return in.client.SignIns(ctx, in.id)
		}
		return list(in, get, "ID LABEL PROVIDER CREATED EXPIRES", func(s *sheet, x *wire.SignIn) {
			s.row(x.ID, brief(x.Label), x.Provider, s.when(x.CreatedAt), s.when(x.ExpiresAt))
		})
	})
}

func principalSignOut(r resource) *cobra.Command {
	return r.item("sign-out", "End a person's sign-ins; sessions and delegations remain", "", func(in *input) (any, error) {
		change, err := in.client.EndSignIns(in.ctx, in.id)
		return summary(change, "Signed out", in.id), err
	})
}

func principalLink(r resource) *cobra.Command {
	var request wire.LinkResolution
	cmd := r.item("link", "Decide about another account that has claimed a person's address", "--subject 00u8f3 --decision new-person", func(in *input) (any, error) {
		if request.Subject == "" || request.Decision == "" {
			return nil, usagef("--subject and --decision are required; `deputy principal get %s` shows the waiting account", in.id)
		}
		return in.client.ResolveLink(in.ctx, in.id, request)
	})
	cmd.Long = cmd.Short + `.

  same-person  The person has a new account. It replaces the old one and keeps the delegations.
  new-person   The address has a new owner. Its delegations, sessions and groups end.
  reject       Forget the claim.`
	cmd.Flags().StringVar(&request.Subject, "subject", "", "subject of the waiting account")
	cmd.Flags().StringVar(&request.Decision, "decision", "", "same-person, new-person or reject")
	completeWith(cmd, "decision", "same-person", "new-person", "reject")
	return cmd
}

func (s *sheet) accountLink(l *wire.Link) {
	if l == nil {
		return
	}
	groups := commas(l.Account.Groups)
	if l.Account.GroupsUnknown {
		groups = "unknown; the provider's list was incomplete or unreadable"
	}
	s.field("Provider's groups", groups)
	s.field("Account", l.Account.Subject+" at "+l.Account.Issuer)
	s.field("Addresses", commas(l.Addresses))
	if w := l.Waiting; w != nil {
		s.field("Waiting account", w.Subject+" at "+w.Issuer+" claims "+w.Address+"; see `deputy principal link --help`")
	}
}
