package admin

import (
	"cmp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var oauthClients = resource[*identity.Agent]{
	noun: "client", path: "/api/v1/clients", page: (*fsm.View).OAuthClients, key: agents.key, show: showOAuthClient,
	lookup: func(v *fsm.View, name string) (*identity.Agent, bool) {
		agent, ok := v.Agent(name)
		return agent, ok && agent.Client != nil
	},
}

func (a *handlers) oauthClientRoutes() []api.Route {
	path := oauthClients.path
	return []api.Route{
		{
			Method: "GET", Path: path, Name: "listClients", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.OAuthClient{}, Status: 200, Summary: "List the agents that can ask users for consent", Handler: oauthClients.list,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getClient", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.OAuthClient{}, Status: 200, Summary: "Get an OAuth client by its agent's name", Handler: oauthClients.get,
		},
		{
			Method: "PUT", Path: path + "/{id}", Name: "putClient", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision), Since: 2,
			Request: wire.OAuthClientRequest{}, Response: wire.OAuthClient{}, Status: 200, Summary: "Register an OAuth client, or replace its registration", Handler: a.putOAuthClient,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deleteClient", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), Since: 2,
			Response: wire.Deleted{}, Status: 200, Summary: "Remove a registration, and end its agent's sessions and refresh tokens", Handler: deleteOAuthClient, Stops: stopOAuthClient,
		},
	}
}

func showOAuthClient(_ *api.Call, a *identity.Agent) any {
	c := a.Client
	return wire.OAuthClient{
		AgentID: a.Name, ClientID: cmp.Or(c.URL, a.Name), URL: c.URL, Pasted: c.Pasted, DisplayName: cmp.Or(c.DisplayName, a.Name),
		RedirectURIs: c.RedirectURIs, Confidential: c.Confidential, MaxConsentSeconds: c.MaxConsentSeconds,
		Scopes: a.DefaultScopes, Applications: api.NonNil(a.Applications), Status: a.Status, Revision: a.Revision,
	}
}

func (a *handlers) putOAuthClient(c *api.Call) error {
	name, err := c.Param("id")
	if err != nil {
		return err
	}
	var request wire.OAuthClientRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	command := fsm.PutOAuthClient{Name: name}
	switch agent, exists := c.View().Agent(name); {
	case !exists:
		command.Create, err = newClientAgent(c, name, request.Scopes)
	case request.Scopes != "" && request.Scopes != agent.DefaultScopes:
		err = identity.Errorf(identity.CodeConflict, "agent %s exists with other scopes", name).
			WithHint("leave the scopes out, or change them first: deputy agent update %s", name)
	default:
		command.IfRevision, err = c.IfRevision(agent.Revision)
	}
	if err != nil {
		return err
	}
	client, err := a.oauthClientOf(&request)
	if err != nil {
		return err
	}
	command.Client = *client
	return oauthClients.update(c, command)
}

func newClientAgent(c *api.Call, name string, scopes identity.Scopes) (*identity.Agent, error) {
	revision, err := c.IfRevision(0)
	if err != nil {
		return nil, err
	}
	if scopes == "" || revision != 0 {
		return nil, api.NotFound("agent", name).WithHint("to create it with the client, name its scopes and no revision")
	}
	for scope := range scopes.All() {
		if _, owned := c.View().ApplicationOwning(scope); !owned {
			return nil, api.InvalidField("/scopes", "has %q, which no application owns; create the application first", scope)
		}
	}
	agent := agentOf(c, &wire.AgentRequest{Profile: wire.Profile{Name: name, AgentType: identity.AgentUserDelegated}, DefaultScopes: scopes})
	return &agent, agent.Validate()
}

func (a *handlers) oauthClientOf(r *wire.OAuthClientRequest) (client *identity.OAuthClient, err error) {
	client = &identity.OAuthClient{
		URL: r.URL, Pasted: r.Document != "", DisplayName: r.DisplayName, RedirectURIs: r.RedirectURIs, Confidential: r.Confidential,
		MaxConsentSeconds: cmp.Or(r.MaxConsentSeconds, wire.DefaultMaxConsentSeconds),
	}
	if r.URL == "" && !client.Pasted {
		return client, client.Validate()
	}
	if err := identity.ValidClientURL(r.URL); err != nil {
		return nil, api.InvalidField("/url", "%v", err)
	}
	if r.DisplayName != "" || len(r.RedirectURIs) > 0 || r.Confidential {
		return nil, api.InvalidField("/url", "supplies display_name, redirect_uris and confidential; leave them out")
	}
	if client.Pasted {
		if client, err = api.ReadClientDocument(*client, []byte(r.Document)); err != nil {
			return nil, api.InvalidField("/document", "is not usable: %v", err)
		}
	} else if client, err = a.FetchClientDocument(*client); err != nil {
		return nil, api.InvalidField("/url", "has no usable document: %v", err).
			WithHint("if the nodes can't reach it, download it and pass it with `deputy client add --document FILE`")
	}
	return client, nil
}

func deleteOAuthClient(c *api.Call) error {
	return oauthClients.delete(c, func(id, reason string, ifRevision uint64) fsm.Body {
		return fsm.DeleteOAuthClient{Name: id, Reason: reason, IfRevision: ifRevision}
	})
}

func stopOAuthClient(c *api.Call) (*api.Stop, error) {
	stop := new(api.Stop)
	if agent, err := oauthClients.find(c); err == nil {
		stop.Handles = []identity.Handle{agent.Handle()}
	}
	return stop, nil
}
