package console

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// withoutRejection makes a GET handler of a page that also shows the errors of its forms.
func withoutRejection(show func(*web.Request, error) error) func(*web.Request) error {
	return func(r *web.Request) error { return show(r, nil) }
}

func renderOrReject(r *web.Request, rejection error, name string, data any) error {
	if rejection != nil {
		return r.Reject(rejection, name, data)
	}
	return r.Render(name, data)
}

func settingText(r *web.Request, name string) string { return strings.TrimSpace(r.PostFormValue(name)) }

func settingWords(r *web.Request, name string) []string { return strings.Fields(r.PostFormValue(name)) }

func settingScopes(r *web.Request, name string) identity.Scopes {
	return identity.Scopes(strings.Join(settingWords(r, name), " "))
}

// settingIsOn reads the component "setting-switch".
func settingIsOn(r *web.Request, name string) bool { return r.PostFormValue(name) == "true" }

func settingNumber(r *web.Request, name string) (int64, error) {
	n, err := strconv.ParseUint(settingText(r, name), 10, 31)
	if err != nil {
		return 0, web.Invalid(name, "enter a whole number from 0 to 2147483647")
	}
	return int64(n), nil
}

// settingRevision returns a context whose writes fail if the object changed after the form was shown.
func settingRevision(r *web.Request) (context.Context, error) {
	revision, err := strconv.ParseUint(r.PostFormValue("revision"), 10, 64)
	if err != nil {
		return nil, &web.Problem{Status: http.StatusBadRequest, Title: "The form has no revision", Hint: "Open the page again."}
	}
	if revision == 0 { // format 1 has no revision of the settings
		return r.Context(), nil
	}
	return client.With(r.Context(), client.IfRevision(revision)), nil
}

// settingRoles reads the component "setting-roles".
func settingRoles(r *web.Request) (chosen []identity.Role, _ *wire.ApproverLimit) {
	for _, role := range identity.Roles() {
		if settingIsOn(r, "role-"+string(role)) {
			chosen = append(chosen, role)
		}
	}
	limit := &wire.ApproverLimit{Applications: settingWords(r, "approves/applications")}
	for line := range strings.Lines(r.PostFormValue("approves/owner_groups")) {
		if group := strings.TrimSpace(line); group != "" {
			limit.OwnerGroups = append(limit.OwnerGroups, group)
		}
	}
	if len(limit.Applications)+len(limit.OwnerGroups) == 0 {
		return chosen, nil
	}
	return chosen, limit
}
