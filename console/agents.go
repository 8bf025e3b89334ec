package console

import (
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

func agentPages() []web.Page {
	writers := roles(identity.RoleProvisioner)
	return slices.Concat([]web.Page{
		{Pattern: "GET /console/agents", Handler: listAgents, Roles: readers(), Nav: "Agents"},
		{Pattern: "GET /console/agents/{id}", Handler: showAgent, Roles: readers()},
		{Pattern: "GET /console/new-agent", Handler: showNewAgent, Roles: writers},
		{Pattern: "POST /console/new-agent", Handler: createAgent, Roles: writers},
		{Pattern: "GET /console/agents/{id}/edit", Handler: editAgent, Roles: writers},
		{Pattern: "POST /console/agents/{id}/edit", Handler: editAgent, Roles: writers},
		{Pattern: "GET /console/agents/{id}/new-credential", Handler: showNewAgentCredential, Roles: writers},
		{Pattern: "POST /console/agents/{id}/new-credential", Handler: createAgentCredential, Roles: writers},
	},
		partyActionPages("/console/agents/{id}/activate", writers, agentActivation),
		partyActionPages("/console/agents/{id}/deactivate", writers, agentDeactivation),
		partyActionPages("/console/agents/{id}/delete", writers, agentDeletion),
		partyActionPages("/console/agents/{id}/people/{principal}/activate", writers, agentPairActivation),
		partyActionPages("/console/agents/{id}/credentials/{credential}/revoke", writers, agentCredentialRevocation),
	)
}

func agentPath(id string) string { return web.Path("/console/agents", id) }

func listAgents(r *web.Request) error {
	page, err := r.API.Agents(r.Context(), r.List())
	if err != nil {
		return r.Reject(err, "agents.html", nil) // the user can correct the filter
	}
	return r.Render("agents.html", page)
}

type agentPage struct {
	partyPage
	Agent       *wire.Agent
	Credentials []wire.Credential
	Access      *wire.Access
	Now         identity.Instant
}

func showAgent(r *web.Request) error {
	agent, err := r.API.Agent(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	page := &agentPage{partyPage: partyPage{AgentID: agent.ID}, Agent: agent, Now: identity.InstantOf(r.Now())}
	page.selectTab(r, agentPath(agent.ID), "Overview", "Access", "Credentials", "Delegations", "Sessions", "Activity")
	switch page.Tab {
	case "access":
		err = page.loadAccess(r)
	case "credentials":
		page.arrangeCredentials(r)
	default:
		err = page.loadTab(r)
	}
	if err != nil {
		return r.Reject(err, "agent.html", page) // Stop and the other tabs stay available
	}
	return r.Render("agent.html", page)
}

func (p *agentPage) loadAccess(r *web.Request) (err error) {
	if p.Access, err = r.API.AgentAccess(r.Context(), p.AgentID); err != nil {
		return err
	}
	rows := web.Arrange(r, p.Access.Scopes, web.Columns[wire.ScopeAccess]{
		"scope":       func(s wire.ScopeAccess) string { return s.Scope },
		"application": func(s wire.ScopeAccess) string { return s.Application },
		"status": func(s wire.ScopeAccess) string {
			if s.Usable {
				return "usable"
			}
			return "unavailable " + s.Because
		},
		"source": func(s wire.ScopeAccess) string {
			var words []string
			for _, from := range s.From {
				words = append(words, from.Kind, from.PrincipalID)
			}
			return strings.Join(words, " ")
		},
	})
	p.Access.Scopes, p.Next = rows.Items, rows.Next
	return nil
}
