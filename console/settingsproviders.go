package console

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

const providersPath = settingsPath + "/providers"

func showProviders(r *web.Request, rejection error) error {
	rows, err := web.Fetch(r, r.API.TrustedIssuers, web.Columns[wire.TrustedIssuer]{
		"issuer":  func(t wire.TrustedIssuer) string { return t.Issuer + " " + t.ID },
		"name":    func(t wire.TrustedIssuer) string { return providerSignIn(&t).Name },
		"domains": func(t wire.TrustedIssuer) string { return strings.Join(t.EmailDomains, " ") },
	})
	if err != nil {
		return err
	}
	return renderOrReject(r, rejection, "settings-providers.html", rows)
}

func providerSignIn(t *wire.TrustedIssuer) wire.SignInSettings {
	if t.SignIn == nil {
		return wire.SignInSettings{}
	}
	return *t.SignIn
}

func addProvider(r *web.Request) error {
	request := wire.TrustedIssuerRequest{
		Issuer: settingText(r, "issuer"), ClientIDs: settingWords(r, "client_ids"), EmailDomains: settingWords(r, "email_domains"),
	}
	if settingIsOn(r, "by_subject") {
		request.PrincipalClaim = "sub"
	}
	provider, err := r.API.TrustIssuer(r.Context(), request)
	if err != nil {
		return showProviders(r, err)
	}
	return r.Redirect(web.Path(providersPath, provider.ID))
}

type providerPage struct {
	*wire.TrustedIssuer
	web.Rows[wire.GroupRoles]
	Settings wire.SignInSettings
}

func showProvider(r *web.Request, rejection error) error {
	provider, err := r.API.TrustedIssuer(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	page := providerPage{TrustedIssuer: provider, Settings: providerSignIn(provider)}
	page.Rows = web.Arrange(r, page.Settings.Roles, web.Columns[wire.GroupRoles]{
		"group": func(g wire.GroupRoles) string { return g.Group },
		"roles": func(g wire.GroupRoles) string { return fmt.Sprint(g.Roles) },
	})
	return renderOrReject(r, rejection, "settings-provider.html", page)
}

// changeProvider serves all forms of the page at its own address, so the table's links still work after an error.
func changeProvider(r *web.Request) error {
	ctx, err := settingRevision(r)
	if err != nil {
		return err
	}
	next := web.Path(providersPath, r.PathValue("id")) + "?saved=1"
	switch r.PostFormValue("change") {
	case "sign-in":
		err = saveProviderSignIn(ctx, r)
	case "add-group", "remove-group":
		err = saveProviderGroups(ctx, r)
	case "remove":
		_, err = r.API.DistrustIssuer(ctx, r.PathValue("id"))
		next = providersPath
	default:
		err = web.Invalid("change", "is unknown; open the page again")
	}
	if err != nil {
		return showProvider(r, err)
	}
	return r.Redirect(next)
}

func saveProviderSignIn(ctx context.Context, r *web.Request) error {
	patch := map[string]any{"name": nil, "groups_claim": nil, "scopes": nil, "client_id": ""} // null restores a default
	for _, name := range []string{"name", "groups_claim", "client_id", "client_secret"} {
		if text := settingText(r, "sign_in/"+name); text != "" {
			patch[name] = text
		}
	}
	if scopes := settingScopes(r, "sign_in/scopes"); scopes != "" {
		patch["scopes"] = scopes
	}
	_, err := r.API.PatchTrustedIssuer(ctx, r.PathValue("id"), map[string]any{"sign_in": patch})
	return err
}

// saveProviderGroups removes a group's rows, or replaces them with one.
func saveProviderGroups(ctx context.Context, r *web.Request) error {
	provider, err := r.API.TrustedIssuer(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	if fmt.Sprint(provider.Revision) != r.PostFormValue("revision") { // also if this node lags: its table would undo a change
		return identity.Errorf(identity.CodeConflict, "the provider has changed").WithHint("open the page again, and repeat your change")
	}
	group, added := r.PostFormValue("removed"), []wire.GroupRoles{}
	if r.PostFormValue("change") == "add-group" {
		chosen, limit := settingRoles(r)
		if len(chosen) == 0 {
			return web.Invalid("roles", "select at least one role")
		}
		group = settingText(r, "group")
		added = append(added, wire.GroupRoles{Group: group, Roles: chosen, Approves: limit})
	}
	table := slices.DeleteFunc(providerSignIn(provider).Roles, func(g wire.GroupRoles) bool { return g.Group == group })
	_, err = r.API.PatchTrustedIssuer(ctx, provider.ID, map[string]any{"sign_in": map[string]any{"roles": append(table, added...)}})
	return err
}
