package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

func (a *app) clusterJoinToken(cluster resource) *cobra.Command {
	request := wire.JoinTokenRequest{Duration: 15 * 60}
	cmd := cluster.command("join-token", "Create a single-use token that lets a node join", "--duration 1h\nlist", func(in *input) (any, error) {
		token, err := in.client.CreateJoinToken(in.ctx, request)
		return view{value: token, draw: func(s *sheet) {
			s.field("Id", token.ID)
			s.field("Ends", s.when(token.ExpiresAt))
			s.secret("Token", token.Token, token.Hint)
			s.field("Warning", token.Warning)
		}}, err
	})
	cmd.Example += "\n" + `  deputy server --config n4.yaml --join "$(deputy cluster join-token -o json | jq -r .token)"`
	cmd.Flags().Var(inSeconds(&request.Duration), "duration", "lifetime of the token, 1m to 24h")

	r := resource{app: a, path: "cluster join-token", noun: "join token", idName: "ID", sample: "jtk_01m85v2s0000000000000000"}
	remove := r.item("delete", "Delete a join token", "", func(in *input) (any, error) {
		change, err := in.client.DeleteJoinToken(in.ctx, in.id)
		return summary(change, "Deleted", in.id), err
	})
	remove.Long = "Delete a join token. A node that already joined with it remains a member until you run 'deputy cluster remove'."
	cmd.AddCommand(remove, r.command("list", "List join tokens without their secrets", "", listJoinTokens))
	return aliased(cmd, "join-tokens")
}

func listJoinTokens(in *input) (any, error) {
	get := func(ctx context.Context, _ client.List) (*client.Page[wire.JoinTokenInfo], error) {
		return in.client.JoinTokens(ctx)
	}
	return list(in, get, "ID STATE CREATED BY ENDS", func(s *sheet, t *wire.JoinTokenInfo) {
		s.row(t.ID, joinTokenState(t), s.when(t.CreatedAt), t.CreatedBy, s.when(t.ExpiresAt))
	})
}

func joinTokenState(t *wire.JoinTokenInfo) string {
	if t.UsedBy != "" {
		return "used by " + t.UsedBy
	}
	return t.State
}
