package console

import (
	"slices"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// These limits keep a page small. A row links to its agent for the rest.
const (
	applicationRowScopes = 4
	applicationRowPeople = 12
)

// applicationAccess lists the agents that are assigned to an application, with the scopes that each can use.
type applicationAccess struct {
	*wire.Application
	client.Page[applicationAgent]
	Problem *web.Problem
}

type applicationAgent struct {
	Name       string
	Status     identity.Status
	Scopes     []applicationScope
	MoreScopes int
	Problem    *web.Problem
}

type applicationScope struct {
	wire.ScopeAccess
	Alone      bool // the agent needs no person
	People     []string
	MorePeople bool
	Unknown    bool // the API did not read all delegations, and found none with this scope
}

func loadApplicationAccess(r *web.Request, app *wire.Application) applicationAccess {
	page := applicationAccess{Application: app}
	list, scopes := r.List(), app.Scopes
	list.Search = "application:" + app.Name + " " + list.Search // terms come first, or an unclosed quote would include them
	if scope := r.FormValue("scope"); scope != "" {
		if !scopes.Contains(scope) {
			page.Problem = &web.Problem{Title: "This application has no such scope", Hint: "Choose one of its scopes above."}
			return page
		}
		list.Search, scopes = "scope:"+scope+" "+list.Search, identity.Scopes(scope)
	}
	agents, err := r.API.Agents(r.Context(), list)
	if err != nil {
		page.Problem = r.Explain(err)
		return page
	}
	page.Next = agents.Next
	for _, agent := range agents.Items {
		row := applicationAgent{Name: agent.ID, Status: agent.Status}
		if access, err := r.API.AgentAccess(r.Context(), agent.ID); err != nil {
			row.Problem = r.Explain(err)
		} else {
			row.fill(access, scopes)
		}
		page.Items = append(page.Items, row)
	}
	return page
}

func (a *applicationAgent) fill(access *wire.Access, scopes identity.Scopes) {
	held := slices.DeleteFunc(access.Scopes, func(s wire.ScopeAccess) bool { return !scopes.Contains(s.Scope) })
	shown := min(len(held), applicationRowScopes)
	a.MoreScopes = len(held) - shown
	for _, s := range held[:shown] {
		scope := applicationScope{
			ScopeAccess: s, MorePeople: access.Truncated, Unknown: access.Truncated && len(s.From) == 0 && access.Status == identity.StatusActive,
		}
		for _, source := range s.From {
			switch {
			case source.Kind == wire.FromDefaultScopes:
				scope.Alone = true
			case slices.Contains(scope.People, source.PrincipalID):
			case len(scope.People) < applicationRowPeople/shown:
				scope.People = append(scope.People, source.PrincipalID)
			default:
				scope.MorePeople = true
			}
		}
		a.Scopes = append(a.Scopes, scope)
	}
}
