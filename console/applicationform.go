package console

import (
	"context"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// applicationForm has the fields of an application. A new one has no name.
type applicationForm struct{ *wire.Application }

// Lines writes a list for a text area.
func (applicationForm) Lines(list []string) string { return strings.Join(list, "\n") }

// ScopeLines writes each scope with its description. A scope has no spaces, so the separator is unambiguous.
func (f applicationForm) ScopeLines() string {
	lines := f.Scopes.List()
	for i, scope := range lines {
		if text := scopeLineText(f.ScopeDescriptions[scope]); text != "" {
			lines[i] += " = " + text
		}
	}
	return f.Lines(lines)
}

// scopeLineText puts a description on one line, because another line would be another scope.
func scopeLineText(text string) string { return strings.Join(strings.Fields(text), " ") }

// keepScopeDescriptions restores the line breaks of each description that the user did not edit.
func keepScopeDescriptions(sent, stored map[string]string) {
	for scope, text := range sent {
		if text == scopeLineText(stored[scope]) {
			sent[scope] = stored[scope]
		}
	}
}

func applicationLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

func readApplication(r *web.Request) (request wire.ApplicationRequest, err error) {
	request = wire.ApplicationRequest{
		Name: strings.TrimSpace(r.PostFormValue("name")), Description: textareaText(r.PostFormValue("description")),
		Audience: strings.TrimSpace(r.PostFormValue("audience")),
		Tags:     applicationLines(r.PostFormValue("tags")), Addresses: applicationLines(r.PostFormValue("addresses")),
		Verification: identity.Verification(r.PostFormValue("verification")), SigningAlg: identity.SigningAlg(r.PostFormValue("signing_alg")),
		HashedHandles: r.PostFormValue("hashed_handles") == "true", ScopeDescriptions: map[string]string{},
	}
	var scopes []string
	for _, line := range applicationLines(r.PostFormValue("scopes")) {
		scope, text, described := strings.Cut(line, " = ")
		scope = strings.TrimSpace(scope)
		if scopes = append(scopes, scope); described {
			request.ScopeDescriptions[scope] = text
		}
	}
	if request.Scopes, err = identity.NewScopes(scopes); err != nil {
		return request, web.Invalid("scopes", err.Error())
	}
	return request, nil
}

func showNewApplication(r *web.Request) error {
	return r.Render("application-new.html", applicationForm{&wire.Application{}})
}

func createApplication(r *web.Request) error {
	request, err := readApplication(r)
	if err == nil {
		_, err = r.API.CreateApplication(r.Context(), &request, false)
	}
	if err != nil {
		return r.Reject(err, "application-new.html", applicationForm{&wire.Application{}})
	}
	return r.Redirect(web.Path(applicationsPath, request.Name))
}

func saveApplication(ctx context.Context, r *web.Request, app *wire.Application) error {
	request, err := readApplication(r)
	if err != nil {
		return err
	}
	request.Name, request.Arguments = app.Name, app.Arguments
	keepScopeDescriptions(request.ScopeDescriptions, app.ScopeDescriptions)
	if request.SigningAlg == app.SigningAlg {
		request.SigningAlg = "" // the API refuses this field during an upgrade
	}
	if _, err := r.API.ReplaceApplication(ctx, app.Name, &request); err != nil {
		return err
	}
	return r.Redirect(web.Path(applicationsPath, app.Name) + "?tab=settings")
}
