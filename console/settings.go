package console

import (
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

const settingsPath = "/console/settings"

func settingsPages() []web.Page {
	admins, auditors := roles(identity.RoleAdmin), roles(identity.RoleAuditor)
	return []web.Page{
		{Pattern: "GET /console/settings", Handler: withoutRejection(showSettings), Roles: readers(), Nav: "Settings"},
		{Pattern: "POST /console/settings", Handler: saveSettings, Roles: admins},
		{Pattern: "GET /console/settings/tokens", Handler: withoutRejection(showAPITokens), Roles: auditors},
		{Pattern: "POST /console/settings/tokens", Handler: createAPIToken, Roles: admins},
		{Pattern: "GET /console/settings/tokens/{id}", Handler: withoutRejection(showAPIToken), Roles: auditors},
		{Pattern: "POST /console/settings/tokens/{id}", Handler: deleteAPIToken, Roles: admins},
		{Pattern: "GET /console/settings/providers", Handler: withoutRejection(showProviders), Roles: readers()},
		{Pattern: "POST /console/settings/providers", Handler: addProvider, Roles: admins},
		{Pattern: "GET /console/settings/providers/{id}", Handler: withoutRejection(showProvider), Roles: readers()},
		{Pattern: "POST /console/settings/providers/{id}", Handler: changeProvider, Roles: admins},
		{Pattern: "GET /console/settings/clients", Handler: withoutRejection(showOAuthClients), Roles: readers()},
		{Pattern: "POST /console/settings/clients", Handler: addOAuthClient, Roles: admins},
		{Pattern: "GET /console/settings/clients/{id}", Handler: withoutRejection(showOAuthClient), Roles: readers()},
		{Pattern: "POST /console/settings/clients/{id}", Handler: saveOAuthClient, Roles: admins},
		{Pattern: "POST /console/settings/clients/{id}/remove", Handler: removeOAuthClient, Roles: roles(identity.RoleProvisioner)},
	}
}

func showSettings(r *web.Request, rejection error) error {
	settings, err := r.API.Settings(r.Context())
	if err != nil {
		return err
	}
	return renderOrReject(r, rejection, "settings.html", struct {
		*wire.Settings
		URLs string
	}{settings, strings.Join(settings.ExternalURLs, "\n")})
}

func saveSettings(r *web.Request) error {
	ctx, err := settingRevision(r)
	if err != nil {
		return err
	}
	patch := map[string]any{
		"external_urls":       settingWords(r, "external_urls"),
		"default_signing_alg": settingText(r, "default_signing_alg"),
		"operators_add_nodes": settingIsOn(r, "operators_add_nodes"),
		"protect_policies":    settingIsOn(r, "protect_policies"),
	}
	for _, name := range []string{"lease_milliseconds", "offline_token_ttl_seconds", "key_rotation_seconds"} {
		if patch[name], err = settingNumber(r, name); err != nil {
			return showSettings(r, err)
		}
	}
	if _, err := r.API.PatchSettings(ctx, patch); err != nil {
		return showSettings(r, err)
	}
	return r.Redirect(settingsPath + "?saved=1")
}
