package main

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/internal/privatefile"
)

// Flag descriptions that "token mint", "token exchange" and "session create" share.
const (
	scopeUsage    = "scope to request (repeatable; default: all permitted scopes)"
	audienceUsage = "application or audience URI that the agent will call (repeatable)"
	triggerUsage  = "event that triggered the session"
	durationUsage = "maximum duration of the session (default: the agent's maximum)"
)

// grantCommand builds a command that requests a token with an agent's credentials.
func (a *app) grantCommand(cmd *cobra.Command, grant func(*input, client.Credentials, client.TokenOptions) (any, error)) *cobra.Command {
	var h holder
	var o client.TokenOptions
	var dpopKey string
	cmd.RunE = a.remote(func(in *input) (any, error) {
		agent, err := h.credentials(a)
		if err == nil && dpopKey != "" {
			o.Bind, err = a.keyFile(dpopKey)
		}
		if err != nil {
			return nil, err
		}
		return grant(in, agent, o)
	})
	h.flags(cmd, "agent")
	cmd.Flags().Var((*names)(&o.Scopes), "scope", scopeUsage)
	cmd.Flags().StringArrayVar(&o.Audience, "audience", nil, audienceUsage)
	cmd.Flags().StringVar(&o.TriggerReason, "reason", "", triggerUsage)
	cmd.Flags().Var(inSeconds(&o.MaxDurationSeconds), "duration", durationUsage)
	cmd.Flags().StringVar(&dpopKey, "dpop-key-file", "", "bind the token to the private key in this PEM file (RFC 9449)")
	return cmd
}

func (a *app) tokenMint() *cobra.Command {
	return a.grantCommand(&cobra.Command{
		Use:   "mint",
		Short: "Get a token for an autonomous session with an agent's credentials",
		Example: `  ` + envClientID + `=support-triage-agent ` + envClientSecret + `=… deputy token mint --scope zendesk.tickets.read
  deputy token mint --client-id support-triage-agent --client-secret-file secret -o json
  deputy token mint --client-id support-triage-agent --client-key-file key.pem --dpop-key-file dpop.pem`,
		Args: exactly(),
	}, func(in *input, agent client.Credentials, o client.TokenOptions) (any, error) {
		return in.client.MintToken(in.ctx, agent, o)
	})
}

func (a *app) tokenExchange() *cobra.Command {
	types := map[string]string{"id-token": client.TypeIDToken, "delegation": client.TypeDelegation, "session": client.TypeAccessToken}
	var kind, nonce string
	cmd := a.grantCommand(&cobra.Command{
		Use:   "exchange SUBJECT|-",
		Short: "Get a token on behalf of a user, or for a sub-agent of a session (RFC 8693)",
		Example: `  deputy token exchange - --type id-token --client-id inbox-assistant --client-secret-file secret < id-token
  deputy token exchange dlg_01ks8n1x5b5e5fh2wwt0rrnq7a --client-id inbox-assistant --client-secret-file secret
  deputy token exchange - --type session --client-id summary-agent --client-secret-file secret < parent-token`,
		Args: exactly("the subject (an ID token, a delegation id or a session token)"),
	}, func(in *input, agent client.Credentials, o client.TokenOptions) (any, error) {
		subject, err := a.tokenArgument(in.id)
		if err != nil {
			return nil, err
		}
		if kind == "" && strings.HasPrefix(subject, "dlg_") {
			kind = "delegation"
		}
		if types[kind] == "" {
			return nil, usagef("--type must be id-token, delegation or session")
		}
		return in.client.ExchangeToken(in.ctx, agent, client.Exchange{Subject: subject, SubjectType: types[kind], Nonce: nonce, TokenOptions: o})
	})
	cmd.Flags().StringVar(&kind, "type", "", "type of the subject: id-token, session or delegation (the default for a delegation id)")
	cmd.Flags().StringVar(&nonce, "nonce", "", "nonce that the ID token must contain")
	completeWith(cmd, "type", "id-token", "delegation", "session")
	return cmd
}

func (a *app) showToken(token *wire.Token) error {
	return a.show(token, func(s *sheet) {
		s.field("Session", token.SessionID)
		s.field("Scope", token.Scope)
		s.field("Ends", "in "+secondsText(token.ExpiresIn))
		if token.TokenType != "Bearer" {
			s.field("Type", token.TokenType)
		}
		s.field("Token", token.AccessToken)
	})
}

func (a *app) tokenKey() *cobra.Command {
	var made, from string
	cmd := &cobra.Command{
		Use:   "key",
		Short: "Create a private key for private_key_jwt or DPoP, and print its public JWK",
		Example: `  deputy token key --new-file key.pem > public.json
  deputy token key --from-file key.pem`,
		Args: exactly(),
		RunE: func(*cobra.Command, []string) error {
			if err := a.checkFormat(); err != nil {
				return err
			}
			var key *client.Key
			var err error
			switch {
			case (made == "") == (from == ""):
				return usagef("use either --new-file to create a key or --from-file to read one")
			case from != "":
				if key, err = a.keyFile(from); err != nil {
					return err
				}
			default:
				if key, err = client.NewKey(); err != nil {
					return err
				}
				err = privatefile.Create(made, key.PEM())
				if errors.Is(err, fs.ErrExist) {
					return usagef("%s already exists, and a key is never overwritten; choose another file", made)
				}
				if err != nil {
					return err
				}
			}
			_, err = a.out.Write(append(key.JWK(), '\n'))
			return err
		},
	}
	cmd.Flags().StringVar(&made, "new-file", "", "write a new private key to this file, with mode 0600")
	cmd.Flags().StringVar(&from, "from-file", "", "read the private key from this file")
	return cmd
}
