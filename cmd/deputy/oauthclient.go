package main

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
)

func (a *app) oauthClientCommand() *cobra.Command {
	r := resource{app: a, path: "client", noun: "client", idName: "NAME", sample: "editor"}
	remove := r.stop("remove", "Remove a registration and sign all its users out; the agent remains", "", func(in *input) (any, error) {
		return in.client.DeleteOAuthClient(in.ctx, in.id, a.stop.reason, a.stop.options()...)
	})
	return group(&cobra.Command{Use: r.path, Aliases: []string{"clients"}, Short: "Manage the OAuth clients that ask users for consent"},
		conditional(a.oauthClientAdd(r)), conditional(aliased(remove, "delete")),
		r.item("get", "Show a client", "", func(in *input) (any, error) {
			return oauthClientView(in.client.OAuthClient(in.ctx, in.id))
		}),
		r.list("List clients", "", func(in *input) (any, error) {
			return list(in, in.client.OAuthClients, "NAME CLIENT-ID CONFIDENTIAL STATUS SCOPES", func(s *sheet, c *wire.OAuthClient) {
				s.row(c.AgentID, c.ClientID, yesNo(c.Confidential), string(c.Status), brief(string(c.Scopes)))
			})
		}),
	)
}

func (a *app) oauthClientAdd(r resource) *cobra.Command {
	const examples = "--scope gmail.read --redirect-uri http://127.0.0.1/callback\n--scope gmail.read --url https://example.com/client.json"
	var request wire.OAuthClientRequest
	var document string
	cmd := r.item("add", "Register a client and create its agent, or replace a registration", examples, func(in *input) (any, error) {
		if document != "" {
			text, err := a.readBody(document)
			if err != nil {
				return nil, err
			}
			request.Document = string(text)
		}
		return oauthClientView(in.client.PutOAuthClient(in.ctx, in.id, request))
	})
	f := cmd.Flags()
	f.Var((*scopesValue)(&request.Scopes), "scope", "scope that users may give it (repeatable; not needed if the agent exists)")
	f.StringVar(&request.URL, "url", "", "URL of its metadata document, which it sends as client_id")
	f.StringVar(&document, "document", "", "file with a copy of that document, - for standard input; nodes then never fetch it")
	f.StringArrayVar(&request.RedirectURIs, "redirect-uri", nil, "redirect URI; http on loopback matches any port (repeatable)")
	f.StringVar(&request.DisplayName, "display-name", "", "name on the consent page (default: NAME)")
	f.BoolVar(&request.Confidential, "confidential", false, "require a credential, which 'deputy agent credential create' provides")
	f.Var(inSeconds(&request.MaxConsentSeconds), "max-consent", "longest consent that users can choose (default 720h)")
	cmd.MarkFlagsOneRequired("url", "redirect-uri")
	cmd.MarkFlagsMutuallyExclusive("url", "redirect-uri")
	return cmd
}

func oauthClientView(c *wire.OAuthClient, err error) (any, error) {
	return view{value: c, draw: func(s *sheet) {
		s.field("Agent", c.AgentID)
		s.field("Client id", c.ClientID)
		if c.Pasted {
			s.field("Document", "pasted; never fetched")
		}
		s.field("Display name", c.DisplayName)
		s.field("Redirect URIs", joined(c.RedirectURIs))
		s.field("Confidential", yesNo(c.Confidential))
		s.field("Longest consent", secondsText(c.MaxConsentSeconds))
		s.field("Scopes", string(c.Scopes))
		s.field("Applications", joined(c.Applications))
		s.field("Status", string(c.Status))
	}}, err
}

// scopeDescriptions is a flag like pflag's map, but its texts may contain commas and quotes.
type scopeDescriptions map[string]string

func (d *scopeDescriptions) Type() string { return "stringArray" }

func (d *scopeDescriptions) String() string {
	var pairs []string
	for _, scope := range slices.Sorted(maps.Keys(*d)) {
		pairs = append(pairs, scope+"="+(*d)[scope])
	}
	return strings.Join(pairs, "; ")
}

func (d *scopeDescriptions) Set(pair string) error {
	scope, text, ok := strings.Cut(pair, "=")
	if !ok {
		return errors.New("expected SCOPE=TEXT")
	}
	if *d == nil {
		*d = scopeDescriptions{}
	}
	(*d)[scope] = text
	return nil
}
