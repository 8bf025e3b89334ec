package console

import (
	"context"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/web"
)

func showOAuthClients(r *web.Request, rejection error) error {
	rows, err := web.Fetch(r, r.API.OAuthClients, web.Columns[wire.OAuthClient]{
		"agent":  func(c wire.OAuthClient) string { return c.AgentID + " " + c.URL },
		"name":   func(c wire.OAuthClient) string { return c.DisplayName },
		"status": func(c wire.OAuthClient) string { return string(c.Status) },
	})
	if err != nil {
		return err
	}
	return renderOrReject(r, rejection, "settings-clients.html", struct {
		web.Rows[wire.OAuthClient]
		oauthClientForm
	}{rows, oauthClientForm{Client: &wire.OAuthClient{MaxConsentSeconds: wire.DefaultMaxConsentSeconds}}})
}

// oauthClientForm is the data of the component "oauth-client-fields".
type oauthClientForm struct {
	Client       *wire.OAuthClient
	RedirectURIs string
}

func showOAuthClient(r *web.Request, rejection error) error {
	c, err := r.API.OAuthClient(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return renderOrReject(r, rejection, "settings-client.html", oauthClientForm{c, strings.Join(c.RedirectURIs, "\n")})
}

func addOAuthClient(r *web.Request) error {
	agent := settingText(r, "agent")
	if agent == "" {
		return showOAuthClients(r, web.Invalid("agent", "enter the name of a new or existing agent"))
	}
	_, err := r.API.OAuthClient(r.Context(), agent)
	if err == nil { // the API would replace the registration
		err = web.Invalid("agent", "this agent is already a client; open it in the list to change it")
	}
	if identity.CodeOf(err) != identity.CodeNotFound {
		return showOAuthClients(r, err)
	}
	return putOAuthClient(r.Context(), r, agent, showOAuthClients)
}

func saveOAuthClient(r *web.Request) error {
	ctx, err := settingRevision(r)
	if err != nil {
		return err
	}
	stored, err := r.API.OAuthClient(r.Context(), r.PathValue("id"))
	if err != nil {
		return showOAuthClient(r, err)
	}
	if stored.Pasted && settingText(r, "document") == "" && !settingIsOn(r, "fetch") { // the API does not return the document
		return showOAuthClient(r, web.Invalid("document", `paste the document again, or check "Fetch from the URL"`))
	}
	return putOAuthClient(ctx, r, r.PathValue("id"), showOAuthClient)
}

func putOAuthClient(ctx context.Context, r *web.Request, agent string, reject func(*web.Request, error) error) error {
	seconds, err := settingNumber(r, "max_consent_seconds")
	if err != nil {
		return reject(r, err)
	}
	_, err = r.API.PutOAuthClient(ctx, agent, wire.OAuthClientRequest{
		Scopes: settingScopes(r, "scopes"), URL: settingText(r, "url"), Document: settingText(r, "document"), MaxConsentSeconds: seconds,
		DisplayName: settingText(r, "display_name"), RedirectURIs: settingWords(r, "redirect_uris"), Confidential: settingIsOn(r, "confidential"),
	})
	if err != nil {
		return reject(r, err)
	}
	return r.Redirect(web.Path(settingsPath+"/clients", agent) + "?saved=1")
}

func removeOAuthClient(r *web.Request) error {
	deleted, err := r.API.DeleteOAuthClient(r.Context(), r.PathValue("id"), settingText(r, "reason"))
	if err != nil {
		return showOAuthClient(r, err)
	}
	return login.FollowStop(r, deleted.Index, &deleted.Stop)
}
