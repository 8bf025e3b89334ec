package console

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

func personForm(p *wire.Principal) partyForm {
	return partyForm{ID: p.ID, Revision: p.Revision, Values: map[string]string{
		"id": p.ID, "display_name": strings.ReplaceAll(p.DisplayName, "\n", " "), "groups": strings.Join(p.Groups, "\n"),
	}}
}

func personPatch(form partyForm, sent url.Values) map[string]any {
	patch := map[string]any{}
	for name, text := range form.changes(sent) {
		if patch[name] = text; name == "groups" {
			patch[name] = partyLines(text)
		}
	}
	return patch
}

func showNewPerson(r *web.Request) error {
	return r.Render("person-form.html", personForm(&wire.Principal{}))
}

func createPerson(r *web.Request) error {
	form := personForm(&wire.Principal{})
	person, err := r.API.CreatePrincipal(r.Context(), personPatch(form, r.PostForm))
	if err != nil {
		return r.Reject(err, "person-form.html", form)
	}
	return r.Redirect(personPath(person.ID))
}

func editPerson(r *web.Request) error {
	person, err := r.API.Principal(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	form := personForm(person)
	if r.Method != http.MethodPost {
		return r.Render("person-form.html", form)
	}
	if err = form.checkRevision(r); err == nil {
		_, err = r.API.PatchPrincipal(r.Context(), form.ID, personPatch(form, r.PostForm), client.IfRevision(form.Revision))
	}
	if err != nil {
		return r.Reject(err, "person-form.html", form)
	}
	return r.Redirect(personPath(form.ID))
}
