package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// credentialAPI holds the client methods for the credentials of agents, or those for applications.
type credentialAPI struct {
	create func(*client.Client, context.Context, string, wire.CredentialRequest) (*wire.NewCredential, error)
	list   func(*client.Client, context.Context, string) (*client.Page[wire.Credential], error)
	revoke func(c *client.Client, ctx context.Context, name, id, reason string, options ...client.Option) (*wire.Deleted, error)
}

// credentialCommand builds the credential commands of the owner r.
func (a *app) credentialCommand(r resource, api credentialAPI) *cobra.Command {
	r.path += " credential"
	revoke := r.stop("revoke", "Delete a credential and revoke the tokens requested with it", "crd_01ks8n1x5b5e5fh2wwt0rrnq7a --reason leaked",
		func(in *input) (any, error) {
			return api.revoke(in.client, in.ctx, in.id, in.args[1], a.stop.reason, a.stop.options()...)
		})
	revoke.Use += " CREDENTIAL"
	revoke.Args = exactly(r.argument(), "the credential's id")
	return group(&cobra.Command{Use: "credential", Aliases: []string{"credentials"}, Short: "Manage the credentials of an " + r.noun},
		a.credentialCreate(r, api), revoke,
		r.item("list", "List credentials without their secrets", "", func(in *input) (any, error) {
			get := func(ctx context.Context, _ client.List) (*client.Page[wire.Credential], error) {
				return api.list(in.client, ctx, in.id)
			}
			return list(in, get, "ID KIND CREATED EXPIRES WORKLOAD", func(s *sheet, c *wire.Credential) {
				s.row(c.ID, string(c.Kind), s.when(c.CreatedAt), s.when(c.ExpiresAt), c.Subject)
			})
		}),
	)
}

func (a *app) credentialCreate(r resource, api credentialAPI) *cobra.Command {
	examples := "--expires-in 2160h\n-o json | jq -r .client_secret > secret\n" +
		"--issuer https://kubernetes.default.svc --subject system:serviceaccount:prod:" + r.sample
	var request wire.CredentialRequest
	var expiresIn int64
	var keys string
	cmd := r.item("create", "Add a credential: a secret, public keys or a workload identity", examples, func(in *input) (_ any, err error) {
		request.ExpiresAt = a.expiry(expiresIn)
		if request.JWKS, err = a.keysFile(keys); err != nil {
			return nil, err
		}
		credential, err := api.create(in.client, in.ctx, in.id, request)
		return view{value: credential, draw: func(s *sheet) { s.newCredential(credential) }}, err
	})
	cmd.Long = `Add a credential. The default is a secret, which is shown once. With public keys, the ` + r.noun + ` authenticates by
private_key_jwt. With --issuer and --subject, it uses tokens from a platform such as Kubernetes and stores no secret.`
	cmd.Example += "\n  deputy token key --new-file key.pem | deputy " + r.path + " create " + r.sample + " --jwks-file -"
	cmd.Flags().Var(inSeconds(&expiresIn), "expires-in", expiresInUsage)
	cmd.Flags().StringVar(&keys, "jwks-file", "", "file with a public JWK or a JWK set, instead of a secret (- for standard input)")
	cmd.Flags().StringVar(&request.JWKSURI, "jwks-uri", "", "URL of the public keys, instead of a secret")
	cmd.Flags().StringVar(&request.Issuer, "issuer", "", "iss claim of the platform's tokens; its keys come from discovery, --jwks-file or --jwks-uri")
	cmd.Flags().StringVar(&request.Subject, "subject", "", "sub claim of the platform's tokens: a service account or a SPIFFE ID")
	cmd.MarkFlagsMutuallyExclusive("jwks-file", "jwks-uri")
	return cmd
}

func (s *sheet) credentials(list []wire.Credential) {
	for _, c := range list {
		kind := string(c.Kind)
		if c.Subject != "" {
			kind += " of " + c.Subject
		}
		line := c.ID + " " + kind + ", created " + s.when(c.CreatedAt)
		if !c.ExpiresAt.IsZero() {
			line += ", expires " + s.when(c.ExpiresAt)
		}
		s.field("Credential", line)
	}
}

func (s *sheet) newCredential(c *wire.NewCredential) {
	if c == nil {
		return
	}
	s.field("New credential", c.ID)
	s.field("Client id", c.ClientID)
	s.field("Expires", s.when(c.ExpiresAt))
	if c.Kind == identity.CredentialWorkload {
		s.field("Authentication", "tokens of "+cmp.Or(c.Issuer, "its trust domain")+" for "+c.Subject)
		return
	}
	if c.Kind == identity.CredentialKeys {
		s.field("Authentication", "private_key_jwt")
		s.field("Keys at", c.JWKSURI)
		return
	}
	s.secret("Client secret", c.Secret, c.Hint)
}
