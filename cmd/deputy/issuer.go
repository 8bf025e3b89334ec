package main

import (
	"encoding/json"
	"reflect"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// maxKeysFile bounds a file of public keys; a node takes no more.
const maxKeysFile = identity.MaxKeysLength

func (a *app) issuerCommand() *cobra.Command {
	const examples = "--client-id web-app --email-domain example.com\n--client-id web-app --principal-claim sub --jwks-file keys.json\n" +
		"--sign-in-client-id deputy --sign-in-secret-file secret.txt --group-role platform=admin"
	r := resource{app: a, path: "trusted-issuer", noun: "issuer", idName: "ID", sample: "iss_01ks8n1x5b5e5fh2wwt0rrnq7a"}
	byURL := resource{app: a, path: r.path, noun: r.noun, idName: "URL", sample: "https://login.example.com"}
	add := byURL.create("add", "Trust the ID tokens of an issuer", examples, a.issuerForm(), func(in *input) (any, error) {
		return in.client.TrustIssuer(in.ctx, in.body)
	})
	add.MarkFlagsMutuallyExclusive("jwks-file", "jwks-uri")
	remove := r.item("remove", "Stop trusting an issuer and end its sign-ins; sessions and delegations remain", "", func(in *input) (any, error) {
		deleted, err := in.client.DistrustIssuer(in.ctx, in.id)
		return summary(deleted, "Removed", in.id), err
	})
	return group(&cobra.Command{Use: r.path, Aliases: []string{"trusted-issuers", "issuer"}, Short: "Manage the issuers whose ID tokens identify users"},
		add, a.issuerUpdate(r), conditional(aliased(remove, "delete")),
		r.item("get", "Show a trusted issuer", "", func(in *input) (any, error) {
			return in.client.TrustedIssuer(in.ctx, in.id)
		}),
		r.list("List trusted issuers", "", func(in *input) (any, error) {
			return list(in, in.client.TrustedIssuers, "ID ISSUER CLIENTS PRINCIPAL DOMAINS", func(s *sheet, t *wire.TrustedIssuer) {
				s.row(t.ID, t.Issuer, brief(joined(t.ClientIDs)), string(t.PrincipalClaim), brief(joined(t.EmailDomains)))
			})
		}),
	)
}

func (a *app) issuerForm() *form {
	var r wire.TrustedIssuerRequest
	var keys string
	f := &form{request: &r, name: &r.Issuer}
	signIn, readSecret := a.signInFlags(f)
	f.finish = func() (err error) {
		if signIn.ClientID != "" {
			if r.SignIn = signIn; len(r.ClientIDs) == 0 {
				r.ClientIDs = []string{signIn.ClientID}
			}
		} else if !reflect.ValueOf(*signIn).IsZero() {
			return usagef("the sign-in settings need --sign-in-client-id")
		}
		if err := readSecret(); err != nil {
			return err
		}
		if len(r.ClientIDs) == 0 {
			return usagef("at least one --client-id is required: the aud claim of the ID tokens to accept")
		}
		r.JWKS, err = a.keysFile(keys)
		return err
	}
	f.flag(&r.ClientIDs, "client-id", "accept ID tokens with this aud claim (repeatable)")
	f.flag((*string)(&r.PrincipalClaim), "principal-claim", "claim that contains the principal's id: email, which must be verified, or sub (default email)")
	f.flag((*names)(&r.EmailDomains), "email-domain", "accept email addresses in this domain (repeatable; default: any)")
	f.flag(inSeconds(&r.MaxAgeSeconds), "max-age", "maximum age of an ID token (default 1h)")
	f.flag(&keys, "jwks-file", "file with the issuer's public keys, - for standard input (default: use discovery)")
	f.flag(&r.JWKSURI, "jwks-uri", "URL of the issuer's public keys (default: use discovery)")
	f.flag(&r.IdentityGrants, "identity-grants", "accept identity assertion grants (ID-JAG), which let agents act for users without a delegation")
	return f
}

// keysFile reads public keys, which the node looks at; none where no file is named.
func (a *app) keysFile(path string) (json.RawMessage, error) {
	if path == "" {
		return nil, nil
	}
	text, err := a.readFile(path, maxKeysFile)
	if err != nil {
		return nil, err
	}
	if !json.Valid(text) {
		return nil, usagef("%s is not JSON; it must contain a JWK or a JWK set", path)
	}
	return text, nil
}

func (a *app) showIssuer(t *wire.TrustedIssuer) error {
	return a.show(t, func(s *sheet) {
		s.field("Id", t.ID)
		s.field("Issuer", t.Issuer)
		s.field("Clients", joined(t.ClientIDs))
		s.field("Principal claim", string(t.PrincipalClaim))
		s.field("Domains", joined(t.EmailDomains))
		s.field("Maximum age", secondsText(t.MaxAgeSeconds))
		if t.IdentityGrants {
			s.field("Grants", "agents may act for its users without a delegation from the user")
		}
		switch {
		case len(t.JWKS) > 0:
			s.field("Keys", "registered")
		case t.JWKSURI != "":
			s.field("Keys", t.JWKSURI)
		default:
			s.field("Keys", "by discovery")
		}
		s.signInSettings(t)
		s.field("Created", s.when(t.CreatedAt))
	})
}
