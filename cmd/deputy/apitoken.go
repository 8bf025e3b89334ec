package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func (a *app) apiTokenCommand() *cobra.Command {
	r := resource{app: a, path: "api-token", noun: "API token", idName: "ID", sample: "tok_01ks8n1x5b5e5fh2wwt0rrnq7a"}
	return group(&cobra.Command{Use: "api-token", Aliases: []string{"api-tokens"}, Short: "Manage the API tokens of operators, runtimes and gateways"},
		a.apiTokenCreate(r), a.apiTokenDelete(r),
		r.list("List API tokens without their secrets", "", func(in *input) (any, error) {
			return list(in, in.client.APITokens, "ID NAME ROLES AGENTS CREATED BY EXPIRES APPLICATIONS PERSON", func(s *sheet, t *wire.APIToken) {
				s.row(t.ID, t.Name, limitedRoles(t.Roles, t.Approves), brief(joined(t.Agents)), s.when(t.CreatedAt), t.CreatedBy, s.when(t.ExpiresAt), brief(joined(t.Applications)), t.Person)
			})
		}),
	)
}

func (a *app) apiTokenForm() *form {
	var r wire.APITokenRequest
	var roles names
	var limit wire.ApproverLimit
	var expiresIn int64
	f := &form{request: &r, name: &r.Name, finish: func() error {
		if len(roles) == 0 {
			return usagef("at least one --role is required: %s", joined(identity.Roles()))
		}
		for _, role := range roles {
			r.Roles = append(r.Roles, identity.Role(role))
		}
		if len(limit.OwnerGroups)+len(limit.Applications) > 0 {
			r.Approves = &limit
		}
		r.ExpiresAt = a.expiry(expiresIn)
		return nil
	}}
	f.flag(&roles, "role", "admin, operator, provisioner, runtime, approver, auditor or gateway (repeatable)", asStrings(identity.Roles())...)
	f.flag((*names)(&r.Agents), "agent", "agent that the role runtime may run, or * for all (repeatable)")
	f.flag((*names)(&r.Applications), "application", "application that the role gateway guards (repeatable)")
	f.flag(&limit.OwnerGroups, "approve-owner-group", "limit the role approver to agents of this owner group (repeatable)")
	f.flag(&limit.Applications, "approve-application", "limit the role approver to this application (repeatable)")
	f.flag(inSeconds(&expiresIn), "expires-in", expiresInUsage)
	return f
}

func (a *app) apiTokenCreate(r resource) *cobra.Command {
	const examples = "--role provisioner --expires-in 720h\n--role runtime --agent inbox-assistant\n--role gateway --application files,crm"
	r.idName, r.sample = "NAME", "ci"
	return r.create("create", "Create an API token and show it once", examples, a.apiTokenForm(), func(in *input) (any, error) {
		token, err := in.client.CreateAPIToken(in.ctx, in.body)
		return view{value: token, draw: func(s *sheet) {
			s.field("Id", token.ID)
			s.field("Name", token.Name)
			s.field("Roles", limitedRoles(token.Roles, token.Approves))
			s.field("Agents", joined(token.Agents))
			s.field("Applications", joined(token.Applications))
			s.field("Expires", s.when(token.ExpiresAt))
			s.secret("Token", token.Token, token.Hint)
		}}, err
	})
}

func (a *app) apiTokenDelete(r resource) *cobra.Command {
	var dryRun *bool
	cmd := r.item("delete", "Delete an API token", "\n--compromised --dry-run", func(in *input) (any, error) {
		deleted, err := in.client.DeleteAPIToken(in.ctx, in.id, a.stop.options()...)
		if !*dryRun {
			return deleted, err
		}
		return view{value: deleted, draw: func(s *sheet) {
			s.field("Would delete", deleted.ID)
			s.made(deleted, "Would end")
		}}, err
	})
	cmd.Long = `Delete an API token. This ends its sessions and its unused join tokens and approvals. Other objects that it
created remain valid, so you can replace a token safely. The command lists them.

If the token has leaked, add --compromised. This also revokes the delegations, credentials, trusted issuers and
API tokens that it created, directly or indirectly. The API token that runs this command remains valid.`
	optionFlag(cmd, client.Compromised(), "compromised", "also revoke the objects that the token created")
	dryRun = optionFlag(cmd, client.DryRun(), "dry-run", "show what would be revoked, and change nothing")
	return a.waitFlags(aliased(cmd, "revoke"), wire.WaitCommitted)
}

// made lists what an API token has made.
func (s *sheet) made(d *wire.Deleted, ended string) {
	for _, o := range d.Ended {
		s.field(ended, madeText(&o))
	}
	for _, o := range d.Remaining {
		s.field("Still valid", madeText(&o))
	}
	s.field("Note", d.Note)
}

func madeText(o *wire.MadeObjects) string {
	number := count(int(o.Count))
	if o.AtLeast {
		number = "at least " + number
	}
	ids := joined(o.IDs)
	if int(o.Count) > len(o.IDs) {
		ids += " …"
	}
	return fmt.Sprintf("%s: %s (%s)", o.Kind, number, ids)
}
