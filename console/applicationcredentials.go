package console

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/web"
)

func listApplicationCredentials(r *web.Request, app *wire.Application) applicationList[wire.Credential] {
	return applicationList[wire.Credential]{app, web.Arrange(r, app.Credentials, web.Columns[wire.Credential]{
		"id":      func(c wire.Credential) string { return c.ID + " " + c.Subject },
		"kind":    func(c wire.Credential) string { return string(c.Kind) },
		"created": func(c wire.Credential) string { return c.CreatedAt.String() },
	})}
}

// addApplicationCredential shows a secret in its response, because a redirect would have to carry it.
// The revision keeps a reload from adding another credential.
func addApplicationCredential(r *web.Request, app *wire.Application, revision uint64) error {
	if revision != app.Revision {
		return &web.Problem{
			Status: http.StatusConflict, Title: "No credential was added", Detail: "You have already sent this form, or the application has changed.",
			Hint: "Check the list. If you still need a credential, send the form again.",
		}
	}
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	request := wire.CredentialRequest{JWKS: json.RawMessage(value("jwks")), JWKSURI: value("jwks_uri"), Issuer: value("issuer"), Subject: value("subject")}
	if len(request.JWKS) > 0 && !json.Valid(request.JWKS) {
		return web.Invalid("jwks", "is not JSON; paste a public JWK or a JWK set")
	}
	if value("days") != "" {
		days, err := strconv.ParseUint(value("days"), 10, 16)
		if err != nil || days == 0 {
			return web.Invalid("days", "must be a whole number from 1 to 65535, or empty")
		}
		request.ExpiresAt = identity.InstantOf(r.Now().AddDate(0, 0, int(days)))
	}
	credential, err := r.API.CreateApplicationCredential(r.Context(), app.Name, request)
	if err != nil {
		return err
	}
	if credential.Secret == "" && credential.Hint == "" {
		return r.Redirect(web.Path(applicationsPath, app.Name) + "?tab=credentials")
	}
	return r.Render("application-secret.html", credential)
}

func revokeApplicationCredential(r *web.Request, app *wire.Application) error {
	deleted, err := r.API.RevokeApplicationCredential(r.Context(), app.Name, r.PostFormValue("credential"), r.PostFormValue("reason"))
	if err != nil {
		return err
	}
	return login.FollowStop(r, deleted.Index, &deleted.Stop)
}
