package main

import (
	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func (a *app) applications() resource {
	return resource{app: a, path: "application", noun: "application", idName: "NAME", sample: "zendesk", idsFrom: "/api/v1/applications"}
}

func (a *app) applicationCommand() *cobra.Command {
	const example = "--audience https://company.zendesk.com --scope zendesk.tickets.read --with-secret"
	r := a.applications()
	var withSecret bool
	create := r.create("create", "Create an application", example, applicationForm(), func(in *input) (any, error) {
		return in.client.CreateApplication(in.ctx, in.body, withSecret)
	})
	create.Flags().BoolVar(&withSecret, "with-secret", false, "also create a credential for introspection and show its secret once")
	update := r.update("Update an application", "--tag production-write", applicationForm(), func(in *input) (any, error) {
		return in.client.PatchApplication(in.ctx, in.id, in.body)
	})
	for _, cmd := range []*cobra.Command{create, update} {
		optionFlag(cmd, client.Force(), "force", "apply --signing-alg even if some agents must then request a separate token per application")
	}
	return group(&cobra.Command{Use: "application", Aliases: []string{"applications", "app"}, Short: "Manage the applications that agents call"},
		create, update,
		r.item("get", "Show an application", "", func(in *input) (any, error) {
			return in.client.Application(in.ctx, in.id)
		}),
		r.search("List applications", "", "tag:production", "name, created or updated", func(in *input) (any, error) {
			return list(in, in.client.Applications, "NAME AUDIENCE VERIFICATION SCOPES TAGS", func(s *sheet, p *wire.Application) {
				s.row(p.ID, p.Audience, string(p.Verification), brief(string(p.Scopes)), brief(joined(p.Tags)))
			})
		}),
		conditional(r.item("delete", "Delete an application", "", func(in *input) (any, error) {
			return in.client.DeleteApplication(in.ctx, in.id)
		})),
		a.credentialCommand(r, credentialAPI{
			create: (*client.Client).CreateApplicationCredential,
			list:   (*client.Client).ApplicationCredentials,
			revoke: (*client.Client).RevokeApplicationCredential,
		}),
	)
}

func applicationForm() *form {
	r := &wire.ApplicationRequest{Verification: identity.VerifyOnline}
	f := &form{request: r, name: &r.Name}
	f.field("description", &r.Description, "description", "description of the application")
	f.field("audience", &r.Audience, "audience", "audience of its tokens: an absolute URI such as https://company.zendesk.com")
	f.field("addresses", (*names)(&r.Addresses), "address", "another URI that clients request it by, such as its URL at a gateway (repeatable)")
	f.field("arguments", (*declarations)(&r.Arguments), "argument",
		"argument that policies may read; TYPE is string, bool, long, decimal or set, optionally with ,required or ,nullable and ,path ,query or ,form (repeatable)")
	f.field("scopes", &r.Scopes, "scope", "scope that the application owns (repeatable)")
	f.field("scope_descriptions", (*scopeDescriptions)(&r.ScopeDescriptions), "describe-scope", "SCOPE=TEXT for the consent page (repeatable; other descriptions remain)")
	f.field("tags", (*names)(&r.Tags), "tag", "tag for policies, such as production-write (repeatable)")
	f.field("verification", (*string)(&r.Verification), "verification", "how the application verifies tokens: online or offline",
		string(identity.VerifyOnline), string(identity.VerifyOffline))
	f.field("hashed_handles", &r.HashedHandles, "hashed-handles", "send it revocations only as hashes, without the names of agents and users")
	f.field("signing_alg", (*string)(&r.SigningAlg), "signing-alg",
		"signature algorithm of its tokens: EdDSA, or ES256 for platforms without EdDSA (default: the cluster setting)",
		string(identity.EdDSA), string(identity.ES256))
	return f
}

func (a *app) showApplication(p *wire.Application) error {
	return a.show(p, func(s *sheet) {
		s.field("Name", p.ID)
		s.field("Description", p.Description)
		s.field("Audience", p.Audience)
		s.field("Addresses", joined(p.Addresses))
		s.field("Arguments", (*declarations)(&p.Arguments).String())
		s.field("Scopes", string(p.Scopes))
		s.field("In words", (*scopeDescriptions)(&p.ScopeDescriptions).String())
		s.field("Tags", joined(p.Tags))
		s.field("Verification", string(p.Verification))
		if p.HashedHandles {
			s.field("Revocations", "by hashes only")
		}
		if p.SigningAlg == identity.ES256 {
			s.field("Signatures", signingText(s, p))
		}
		s.credentials(p.Credentials)
		s.field("Created", s.when(p.CreatedAt))
		s.field("Updated", s.when(p.UpdatedAt))
		s.newCredential(p.Credential)
	})
}

// signingText names the algorithm, and since when it is in force if that lies ahead.
func signingText(s *sheet, p *wire.Application) string {
	if p.SigningAlgFrom.IsZero() {
		return string(p.SigningAlg)
	}
	return string(p.SigningAlg) + " from " + s.when(p.SigningAlgFrom) + " on, when verifiers have the new keys"
}
