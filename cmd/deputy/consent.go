package main

import (
	"context"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

const envIDToken = "DEPUTY_ID_TOKEN"

// maxIDToken bounds a file with an ID token; a node takes no longer one.
const maxIDToken = 16 << 10

func (a *app) consentCommand() *cobra.Command {
	r := a.delegations()
	r.path = "consent"
	withdraw := r.stop("withdraw", "Withdraw your consent and revoke the tokens that depend on it", "--id-token-file id-token --wait fenced",
		func(in *input) (any, error) {
			return nil, a.showWithdrawn(in.client.WithdrawMine(in.ctx, in.id, a.stop.reason, a.stop.options()...))
		})
	return group(&cobra.Command{Use: "consent", Short: "Manage your own delegations with your sign-in or ID token"},
		a.asUser(consentList(r)), a.asUser(a.consentGrant()), a.asUser(withdraw))
}

// asUser makes a command authenticate with the user's ID token or sign-in instead of the API token.
func (a *app) asUser(cmd *cobra.Command) *cobra.Command {
	file := cmd.Flags().String("id-token-file", "", "file with an ID token from a trusted issuer, - for standard input (default $"+envIDToken+")")
	before(cmd, func() error {
		o, err := a.clientOptions()
		if err != nil {
			return err
		}
		a.started = true
		token := []byte(os.Getenv(envIDToken))
		if *file != "" {
			if token, err = a.readFile(*file, maxIDToken); err != nil {
				return err
			}
		}
		if len(token) == 0 && *file == "" && a.activeProfile != nil && a.activeProfile.SignIn {
			return nil
		}
		if o.Token = strings.TrimSpace(string(token)); o.Token == "" {
			return usagef("an ID token is required: set %s, or use --id-token-file, or run `deputy login`", envIDToken)
		}
		a.anonymous, a.activeProfile = false, nil
		a.connected, err = newClient(o)
		return err
	})
	return cmd
}

func consentList(r resource) *cobra.Command {
	var active bool
	cmd := r.list("List your delegations", "--active --id-token-file id-token", func(in *input) (any, error) {
		return listDelegations(in, func(ctx context.Context, l client.List) (*client.Page[wire.Delegation], error) {
			return in.client.MyDelegations(ctx, active, l)
		})
	})
	cmd.Flags().BoolVar(&active, "active", false, "list only delegations that are usable now")
	return cmd
}

func (a *app) consentGrant() *cobra.Command {
	const example = "--scope gmail.read --duration 8h --id-token-file id-token"
	r := resource{app: a, path: "consent", noun: "agent", idName: "AGENT", sample: "inbox-assistant"}
	request := wire.ConsentRequest{Duration: 24 * 60 * 60}
	cmd := r.item("grant", "Delegate scopes to an agent, even after you withdrew consent", example, func(in *input) (any, error) {
		request.AgentID = in.id
		return in.client.GrantMine(in.ctx, request)
	})
	cmd.Flags().Var((*scopesValue)(&request.Scopes), "scope", "scope to delegate (repeatable)")
	cmd.Flags().Var(inSeconds(&request.Duration), "duration", "lifetime of the delegation, 1m to 8760h")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason to record with the delegation")
	return cmd
}
