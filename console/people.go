package console

import (
	"slices"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

func peoplePages() []web.Page {
	writers := roles(identity.RoleProvisioner)
	return slices.Concat([]web.Page{
		{Pattern: "GET /console/people", Handler: listPeople, Roles: readers(), Nav: "People"},
		{Pattern: "GET /console/people/{id}", Handler: showPerson, Roles: readers()},
		{Pattern: "GET /console/new-person", Handler: showNewPerson, Roles: writers},
		{Pattern: "POST /console/new-person", Handler: createPerson, Roles: writers},
		{Pattern: "GET /console/people/{id}/edit", Handler: editPerson, Roles: writers},
		{Pattern: "POST /console/people/{id}/edit", Handler: editPerson, Roles: writers},
	},
		partyActionPages("/console/people/{id}/activate", writers, personActivation),
		partyActionPages("/console/people/{id}/delete", writers, personDeletion),
		partyActionPages("/console/people/{id}/sign-out", stoppers(), personSignOut),
		partyActionPages("/console/people/{id}/link", roles(identity.RoleAdmin), personLinkDecision),
	)
}

func personPath(id string) string { return web.Path("/console/people", id) }

func listPeople(r *web.Request) error {
	page, err := r.API.Principals(r.Context(), r.List())
	if err != nil {
		return r.Reject(err, "people.html", nil)
	}
	return r.Render("people.html", page)
}

type personPage struct {
	partyPage
	Person  *wire.Principal
	SignIns []wire.SignIn
}

func showPerson(r *web.Request) error {
	person, err := r.API.Principal(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	page := &personPage{partyPage: partyPage{PrincipalID: person.ID}, Person: person}
	page.selectTab(r, personPath(person.ID), "Overview", "Delegations", "Sessions", "Sign-ins", "Activity")
	load := page.loadTab
	if page.Tab == "sign-ins" {
		load = page.loadSignIns
	}
	if err := load(r); err != nil {
		return r.Reject(err, "person.html", page)
	}
	return r.Render("person.html", page)
}

func (p *personPage) loadSignIns(r *web.Request) error {
	all, err := r.API.SignIns(r.Context(), p.PrincipalID)
	if err != nil {
		return err
	}
	rows := web.Arrange(r, all.Items, web.Columns[wire.SignIn]{
		"label":   func(s wire.SignIn) string { return s.Label + " " + s.ID },
		"created": func(s wire.SignIn) string { return s.CreatedAt.String() },
		"expires": func(s wire.SignIn) string { return s.ExpiresAt.String() },
	})
	p.SignIns, p.Next = rows.Items, rows.Next
	return nil
}
