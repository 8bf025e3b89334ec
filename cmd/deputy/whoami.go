package main

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
)

func (a *app) whoamiCommand() *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show the user, roles and cluster that commands use",
		Example: "  deputy whoami\n  deputy whoami --profile staging -o json",
		Args:    exactly(),
		RunE: a.remote(func(in *input) (any, error) {
			me, err := in.client.Me(in.ctx)
			return a.meView(me), err
		}),
	}
}

func (a *app) meView(me *wire.Me) view {
	return view{value: me, draw: func(s *sheet) {
		var roles []string
		for _, held := range me.Roles {
			text := string(held.Role)
			if held.ExpiresAt != me.ExpiresAt {
				text += " (ends " + s.when(held.ExpiresAt) + ")"
			}
			roles = append(roles, text)
		}
		s.field("Signed in as", me.Name)
		s.field("API token", me.APITokenID)
		s.field("Roles", cmp.Or(commas(roles), "none"))
		if len(me.LapsedRoles) > 0 {
			s.field("Lapsed roles", commas(asStrings(me.LapsedRoles))+"; renew them with `deputy login`")
		}
		s.field("Groups", commas(me.Groups))
		if me.GroupsUnknown {
			s.field("Groups", "unknown: the provider's list was incomplete or unreadable")
		}
		s.field("Expires", cmp.Or(s.when(me.ExpiresAt), "never"))
		s.field("Cluster", commas(a.connected.Addresses()))
		s.field("Credential from", a.tokenSource)
	}}
}
