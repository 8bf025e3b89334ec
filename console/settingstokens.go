package console

import (
	"fmt"
	"net/http"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/web"
)

const maxAPITokenDays = 3650

func showAPITokens(r *web.Request, rejection error) error {
	rows, err := web.Fetch(r, r.API.APITokens, web.Columns[wire.APIToken]{
		"name":    func(t wire.APIToken) string { return t.Name + " " + t.ID },
		"roles":   func(t wire.APIToken) string { return fmt.Sprint(t.Roles) },
		"creator": func(t wire.APIToken) string { return t.Person + " " + t.CreatedBy },
		"created": func(t wire.APIToken) string { return t.CreatedAt.String() },
		"expires": func(t wire.APIToken) string { return t.ExpiresAt.String() },
	})
	if err != nil {
		return err
	}
	return renderOrReject(r, rejection, "settings-tokens.html", rows)
}

func createAPIToken(r *web.Request) error {
	request := wire.APITokenRequest{Name: settingText(r, "name"), Agents: settingWords(r, "agents"), Applications: settingWords(r, "applications")}
	if request.Roles, request.Approves = settingRoles(r); len(request.Roles) == 0 {
		return showAPITokens(r, web.Invalid("roles", "select at least one role"))
	}
	if settingText(r, "days") != "" {
		days, err := settingNumber(r, "days")
		if err != nil || days < 1 || days > maxAPITokenDays {
			return showAPITokens(r, web.Invalid("days", fmt.Sprint("enter a whole number from 1 to ", maxAPITokenDays)))
		}
		request.ExpiresAt = identity.InstantOf(r.Now().Add(time.Duration(days) * 24 * time.Hour))
	}
	token, err := r.API.CreateAPIToken(r.Context(), request)
	if err != nil {
		return showAPITokens(r, err)
	}
	return r.Render("settings-token-created.html", token)
}

func showAPIToken(r *web.Request, rejection error) error {
	id := r.PathValue("id")
	// The API only lists tokens. They are ordered by id, so the page after a prefix of the id contains this one.
	page, err := r.API.APITokens(r.Context(), client.List{After: id[:len(id)-1], Limit: 100})
	if err != nil {
		return err
	}
	for _, token := range page.Items {
		if token.ID == id {
			return renderOrReject(r, rejection, "settings-token.html", token)
		}
	}
	return &web.Problem{
		Status: http.StatusNotFound, Title: "API token not found", Hint: "It may have been deleted.",
		Action: "Show the API tokens", Link: r.PublicURL(settingsPath + "/tokens"),
	}
}

// deleteAPIToken shows what would end with the token, until the form confirms it.
func deleteAPIToken(r *web.Request) error {
	options := []client.Option{client.DryRun()}
	if settingIsOn(r, "confirmed") {
		options = nil
	}
	compromised := settingIsOn(r, "compromised")
	if compromised {
		options = append(options, client.Compromised())
	}
	deleted, err := r.API.DeleteAPIToken(r.Context(), r.PathValue("id"), options...)
	switch {
	case err != nil:
		return showAPIToken(r, err)
	case deleted.DryRun:
		return r.Render("settings-token-delete.html", deleted)
	case !deleted.Committed || compromised:
		return login.FollowStop(r, deleted.Index, &deleted.Stop)
	}
	return r.Redirect(settingsPath + "/tokens")
}
