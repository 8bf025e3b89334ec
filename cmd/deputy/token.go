package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func (a *app) tokenCommand() *cobra.Command {
	r := resource{app: a, path: "token", noun: "token", idName: "TOKEN|-", sample: "-"}
	return group(&cobra.Command{Use: "token", Aliases: []string{"tokens"}, Short: "Mint, introspect, explain and revoke tokens"},
		a.tokenMint(), a.tokenExchange(), a.tokenIntrospect(r), a.tokenExplain(r), a.tokenRevoke(r), a.tokenKey())
}

// withToken returns an action that passes the token argument to act. For "-" it reads the token from standard input.
func (a *app) withToken(act func(in *input, token string) (any, error)) action {
	return func(in *input) (any, error) {
		token, err := a.tokenArgument(in.id)
		if err != nil {
			return nil, err
		}
		return act(in, token)
	}
}

func (a *app) tokenIntrospect(r resource) *cobra.Command {
	const example = "--client-id zendesk --client-secret-file secret < token"
	var h holder
	cmd := r.item("introspect", "Check whether a token is active for an application", example, a.withToken(func(in *input, token string) (any, error) {
		application, err := h.credentials(a)
		if err != nil {
			return nil, err
		}
		answer, err := in.client.Introspect(in.ctx, application, token)
		return view{value: answer, draw: func(s *sheet) { s.introspection(answer) }}, err
	}))
	cmd.Example += "\n  " + envClientID + "=zendesk " + envClientSecret + "=… deputy token introspect eyJhbGciOiJFZERTQSIs…"
	h.flags(cmd, "application")
	return cmd
}

func (s *sheet) introspection(i *wire.Introspection) {
	s.field("Active", yesNo(i.Active))
	if !i.Active {
		s.field("Why", "`deputy token explain` shows the reason to authorized callers")
		return
	}
	s.field("Subject", i.Subject)
	s.field("Actors", actors(i.Actor))
	s.field("Scope", i.Scope)
	s.field("Audience", audience(i.Audience))
	s.field("Session", i.SessionID)
	s.field("Ends", s.when(identity.Instant(i.ExpiresAt*1000)))
}

// actors spells a chain as it came to be: the current actor last.
func actors(act *wire.Actor) string {
	var chain []string
	for ; act != nil && len(chain) <= identity.MaxChain; act = act.Actor {
		chain = append([]string{act.Subject}, chain...)
	}
	return strings.Join(chain, " → ")
}

// audience is a string or a list of them, as RFC 7519 section 4.1.3 has it.
func audience(aud any) string {
	switch v := aud.(type) {
	case nil:
		return ""
	case []any:
		uris := make([]string, len(v))
		for i := range v {
			uris[i] = fmt.Sprint(v[i])
		}
		return strings.Join(uris, " ")
	default:
		return fmt.Sprint(v)
	}
}

func (a *app) tokenExplain(r resource) *cobra.Command {
	const example = "--audience zendesk --scope zendesk.tickets.read < token"
	var audience string
	var scopes names
	cmd := r.item("explain", "Explain why a token is valid or invalid", example, a.withToken(func(in *input, token string) (any, error) {
		answer, err := in.client.Explain(in.ctx, wire.ExplainRequest{Token: token, Audience: audience, Scope: joined(scopes)})
		return view{value: answer, draw: func(s *sheet) { s.explanation(answer) }}, err
	}))
	cmd.Flags().StringVar(&audience, "audience", "", "check the token for this application or audience URI")
	cmd.Flags().Var(&scopes, "scope", "check that the token has this scope (repeatable)")
	return cmd
}

func (s *sheet) explanation(e *wire.Explanation) {
	s.field("Active", yesNo(e.Active))
	s.field("Allowed", yesNo(e.Allowed))
	s.field("Reason", e.Reason)
	s.field("Detail", e.Detail)
	if c := e.Claims; c != nil {
		if !e.Active {
			s.field("Claims", "copied from an inactive token; do not trust them")
		}
		s.field("Issuer", c.Issuer)
		s.field("Subject", c.Subject)
		s.field("Actors", strings.Join(c.Actors, " ← "))
		s.field("Scope", c.Scope)
		s.field("Audience", strings.Join(c.Audience, " "))
		s.field("Session", c.SessionID)
		s.field("Issued", s.when(identity.Instant(c.IssuedAt*1000)))
		s.field("Ends", s.when(identity.Instant(c.ExpiresAt*1000)))
		s.field("Key", c.KeyID)
	}
	for _, h := range e.Handles {
		state := "valid"
		if h.Revoked {
			state = "revoked"
			if h.Revocation != nil {
				state += " " + s.when(h.Revocation.RevokedAt)
				if h.Revocation.Reason != "" {
					state += ": " + h.Revocation.Reason
				}
			}
		}
		s.field("Handle", string(h.Handle)+"  "+state)
	}
}

func (a *app) tokenRevoke(r resource) *cobra.Command {
	const example = "--client-id support-triage-agent --client-secret-file secret < token"
	var h holder
	cmd := r.item("revoke", "End the session of a token", example, a.withToken(func(in *input, token string) (_ any, err error) {
		var caller client.Credentials // if empty, the client sends the API token
		if h != (holder{}) || os.Getenv(envClientID) != "" {
			if caller, err = h.credentials(a); err != nil {
				return nil, err
			}
		}
		return summary(map[string]bool{"revoked": true}, "Revoked", "yes"), in.client.RevokeToken(in.ctx, caller, token)
	}))
	cmd.Long = "End the session of a token. Authenticate as its agent, as an application, or with an API token."
	h.flags(cmd, "client")
	return cmd
}
