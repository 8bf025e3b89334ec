package console

import (
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

const applicationsPath = "/console/applications"

func applicationPages() []web.Page {
	provisioners := roles(identity.RoleProvisioner)
	return []web.Page{
		{Pattern: "GET " + applicationsPath, Handler: listApplications, Roles: readers(), Nav: "Applications"},
		{Pattern: "GET " + applicationsPath + "/{id}", Handler: showApplication, Roles: readers()},
		{Pattern: "POST " + applicationsPath + "/{id}", Handler: changeApplication, Roles: provisioners},
		{Pattern: "GET /console/new-application", Handler: showNewApplication, Roles: provisioners},
		{Pattern: "POST /console/new-application", Handler: createApplication, Roles: provisioners},
	}
}

func listApplications(r *web.Request) error {
	page, err := r.API.Applications(r.Context(), r.List())
	if err != nil {
		return r.Reject(err, "applications.html", &client.Page[wire.Application]{})
	}
	return r.Render("applications.html", page)
}

// applicationList is a tab with a list.
type applicationList[T any] struct {
	*wire.Application
	web.Rows[T]
}

func showApplication(r *web.Request) error {
	app, err := r.API.Application(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.Render(applicationTab(r, app))
}

// applicationTab returns the template and data of the tab in the address.
func applicationTab(r *web.Request, app *wire.Application) (string, any) {
	switch r.FormValue("tab") {
	case "settings":
		return "application-settings.html", applicationForm{app}
	case "credentials":
		return "application-credentials.html", listApplicationCredentials(r, app)
	case "arguments":
		return "application-arguments.html", listApplicationArguments(r, app)
	}
	return "application.html", loadApplicationAccess(r, app)
}

// changeApplication receives the forms of all tabs. After an error, it shows the same tab with the user's input.
func changeApplication(r *web.Request) error {
	app, err := r.API.Application(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	revision, err := seenRevision(r)
	if err != nil {
		return err
	}
	unchanged := client.With(r.Context(), client.IfRevision(revision))
	switch r.PostFormValue("do") {
	case "save":
		err = saveApplication(unchanged, r, app)
	case "delete":
		if _, err = r.API.DeleteApplication(unchanged, app.Name); err == nil {
			return r.Redirect(applicationsPath)
		}
	case "declare":
		err = declareApplicationArgument(unchanged, r, app)
	case "undeclare":
		err = removeApplicationArgument(unchanged, r, app)
	case "add-credential":
		err = addApplicationCredential(r, app, revision)
	case "revoke-credential":
		err = revokeApplicationCredential(r, app)
	default:
		err = web.Invalid("do", "is not an action of this page; reload the page")
	}
	if err != nil {
		name, data := applicationTab(r, app)
		return r.Reject(err, name, data)
	}
	return nil
}
