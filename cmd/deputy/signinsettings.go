package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const groupRoleSyntax = "GROUP=ROLE[,ROLE][,owner-group:NAME][,application:NAME]"

// signInFlags adds the sign-in settings to a form. It returns them, and a function that reads the secret's file.
func (a *app) signInFlags(f *form) (_ *wire.SignInSettings, readSecret func() error) {
	var s wire.SignInSettings
	f.field("sign_in.client_id", &s.ClientID, "sign-in-client-id", "let people sign in; Deputy's client id at the provider")
	f.field("sign_in.client_secret", &s.ClientSecret, "sign-in-secret-file", "file with the client secret, - for standard input (default: a public client)")
	f.field("sign_in.name", &s.Name, "sign-in-name", "name on the sign-in button (default: the issuer's host)")
	f.field("sign_in.scopes", &s.Scopes, "sign-in-scope", "scope to request from the provider (repeatable; default: openid, email, profile)")
	f.field("sign_in.groups_claim", &s.GroupsClaim, "groups-claim", "claim that lists a person's groups (default groups)")
	f.field("sign_in.roles", (*groupRoles)(&s.Roles), "group-role", "roles of a group, and limits of role approver: "+groupRoleSyntax+" (repeatable)")
	return &s, func() error {
		path := s.ClientSecret
		if path == "" {
			return nil
		}
		text, err := a.readFile(path, maxSecretFile)
		if s.ClientSecret = strings.TrimSpace(string(text)); err == nil && s.ClientSecret == "" {
			return usagef("%s is empty; it must contain the client secret", path)
		}
		return err
	}
}

func (a *app) issuerUpdate(r resource) *cobra.Command {
	f := new(form)
	_, readSecret := a.signInFlags(f)
	const examples = "--sign-in-secret-file secret.txt\n--group-role platform=admin --group-role finance=approver,application:billing"
	return r.update("Update an issuer's sign-in settings", examples, f, func(in *input) (any, error) {
		if err := readSecret(); err != nil { // the patch points to the field
			return nil, err
		}
		return in.client.PatchTrustedIssuer(in.ctx, in.id, in.body)
	})
}

// groupRoles is the value of --group-role.
type groupRoles []wire.GroupRoles

func (*groupRoles) String() string { return "" }
func (*groupRoles) Type() string   { return "strings" }

func (g *groupRoles) Set(text string) error {
	at := strings.LastIndexByte(text, '=') // a distinguished name contains more of them
	if at < 1 || at == len(text)-1 {
		return usagef("use %s", groupRoleSyntax)
	}
	row, limit := wire.GroupRoles{Group: text[:at]}, new(wire.ApproverLimit)
	for part := range strings.SplitSeq(text[at+1:], ",") {
		switch kind, name, _ := strings.Cut(part, ":"); kind {
		case "owner-group":
			limit.OwnerGroups, row.Approves = append(limit.OwnerGroups, name), limit
		case "application":
			limit.Applications, row.Approves = append(limit.Applications, name), limit
		default:
			row.Roles = append(row.Roles, identity.Role(part))
		}
	}
	*g = append(*g, row)
	return nil
}

// limitedRoles describes roles with the limit of role approver.
func limitedRoles(roles []identity.Role, limit *wire.ApproverLimit) string {
	text := joined(roles)
	if limit != nil && len(limit.OwnerGroups) > 0 {
		text += " (owner groups: " + commas(limit.OwnerGroups) + ")"
	}
	if limit != nil && len(limit.Applications) > 0 {
		text += " (applications: " + commas(limit.Applications) + ")"
	}
	return text
}

func (s *sheet) signInSettings(t *wire.TrustedIssuer) {
	if t.SignIn == nil {
		return
	}
	kind := "public"
	if t.HasClientSecret {
		kind = "with a secret"
	}
	s.field("Sign-in name", t.SignIn.Name)
	s.field("Sign-in client", t.SignIn.ClientID+" ("+kind+")")
	s.field("Sign-in scopes", string(t.SignIn.Scopes))
	s.field("Groups claim", t.SignIn.GroupsClaim)
	for _, row := range t.SignIn.Roles {
		s.field("Group", row.Group+": "+limitedRoles(row.Roles, row.Approves))
	}
	for _, uri := range t.RedirectURIs {
		s.field("Redirect URI to register", uri)
	}
}
