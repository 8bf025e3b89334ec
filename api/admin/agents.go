package admin

import (
	"cmp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var agents = resource[*identity.Agent]{
	noun: "agent", path: "/api/v1/agents", lookup: (*fsm.View).Agent, page: (*fsm.View).Agents,
	key:  func(x *identity.Agent) (string, uint64) { return x.Name, x.Revision },
	show: func(_ *api.Call, x *identity.Agent) any { return showAgent(x) },
}

func (a *handlers) agentRoutes() []api.Route {
	path := agents.path
	kill := killSwitch{plan: planAgentKill, reach: agentReach, read: readKill}
	lifecycle := func(verb, name, summary string, status identity.Status) api.Route {
		return api.Route{
			Method: "POST", Path: path + "/{id}/lifecycle/" + verb, Name: name, Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Request: wire.Reason{}, Optional: true, Response: wire.AgentStatus{}, Status: 200, Summary: summary, Handler: a.setAgentStatus(status), Stops: stopStatus(status),
		}
	}
	return append([]api.Route{
		{
			Method: "POST", Path: path, Name: "createAgent", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryCredentials),
			Request: wire.AgentRequest{}, Response: wire.Agent{}, Status: 201, Summary: "Create an agent", Handler: a.createAgent,
		},
		{
			Method: "GET", Path: path, Name: "listAgents", Kind: api.KindRead, Roles: api.Readers, Query: agentSearch().params(),
			Response: []wire.Agent{}, Status: 200, Summary: "List or search agents", Handler: agentSearch().list,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getAgent", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Agent{}, Status: 200, Summary: "Get an agent", Handler: agents.get,
		},
		{
			Method: "PUT", Path: path + "/{id}", Name: "replaceAgent", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryRevoke, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Request: wire.AgentRequest{}, Response: wire.Agent{}, Status: 200, Summary: "Replace an agent's profile and settings", Handler: agents.with(a.updateAgent),
		},
		{
			Method: "PATCH", Path: path + "/{id}", Name: "patchAgent", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryRevoke, api.QueryIfRevision), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.AgentRequest{}, Response: wire.Agent{}, Status: 200, Summary: "Update an agent's profile and settings (RFC 7396)", Handler: agents.with(a.updateAgent),
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deleteAgent", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Delete an agent, its delegations and its sessions", Handler: a.deleteAgent, Stops: a.stopAgent,
		},
		{
			Method: "GET", Path: path + "/{id}/access", Name: "getAgentAccess", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Access{}, Status: 200, Summary: "List the scopes that an agent can get now, and their sources", Handler: agents.with(a.agentAccess),
		},
		{
			Method: "POST", Path: path + "/{id}/revoke", Name: "revokeAgent", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQueryWith(api.QueryDryRun),
			Request: wire.KillRequest{}, Optional: true, Response: wire.Kill{}, Status: 200, Summary: "Revoke all sessions of an agent, or those for one user (kill switch)", Handler: kill.handle, Stops: kill.stop,
		},
		lifecycle("activate", "activateAgent", "Activate an agent, so that it can start sessions again", identity.StatusActive),
		lifecycle("suspend", "suspendAgent", "Suspend an agent: revoke its sessions and refuse new ones", identity.StatusSuspended),
		lifecycle("deactivate", "deactivateAgent", "Deactivate an agent", identity.StatusDeactivated),
	}, a.credentialRoutes(path, "Agent", credentialOwner{fsm.OwnerAgent})...)
}

// agentOf makes the domain's agent of a request.
func agentOf(c *api.Call, r *wire.AgentRequest) identity.Agent {
	longest := cmp.Or(r.MaxSessionDuration, wire.DefaultMaxSessionSeconds)
	assigned := r.Applications
	if assigned == nil && c.View().Format() >= 2 { // until then the leader may be of the version that assigns none
		assigned = ownersOf(c, r.DefaultScopes)
	}
	return identity.Agent{
		Name: r.Profile.Name, Description: r.Profile.Description, OwnerGroup: r.Profile.OwnerGroup, Type: r.Profile.AgentType,
		DefaultScopes: r.DefaultScopes, MaxSessionSeconds: longest, Applications: sortedSet(assigned),
		Groups: sortedSet(r.Groups), Labels: r.Labels, Status: identity.StatusActive, Created: c.Now(),
	}
}

// ownersOf returns the applications that own the scopes. An agent that was not assigned to them would get no session with
// these scopes.
func ownersOf(c *api.Call, scopes identity.Scopes) (names []string) {
	for scope := range scopes.All() {
		if owner, owned := c.View().ApplicationOwning(scope); owned {
			names = append(names, owner.Name)
		}
	}
	return names
}

// agentRequestOf is the request that would make the agent as it stands: what a merge patch is applied to.
func agentRequestOf(a *identity.Agent) wire.AgentRequest {
	return wire.AgentRequest{
		Profile:       profileOf(a),
		DefaultScopes: a.DefaultScopes, MaxSessionDuration: a.MaxSessionSeconds,
		Applications: a.Applications, Groups: a.Groups, Labels: a.Labels,
	}
}

func profileOf(a *identity.Agent) wire.Profile {
	return wire.Profile{Name: a.Name, Description: a.Description, OwnerGroup: a.OwnerGroup, AgentType: a.Type}
}

func showAgent(a *identity.Agent) wire.Agent {
	labels := a.Labels
	if labels == nil {
		labels = map[string]string{}
	}
	return wire.Agent{
		ID: a.Name, Profile: profileOf(a), DefaultScopes: a.DefaultScopes, MaxSessionDuration: a.MaxSessionSeconds,
		Applications: api.NonNil(a.Applications), Groups: api.NonNil(a.Groups), Labels: labels, Status: a.Status,
		Credentials: showCredentials(a.Credentials), Handle: a.Handle(),
		CreatedAt: a.Created, UpdatedAt: a.Updated, Revision: a.Revision,
	}
}

func (a *handlers) createAgent(c *api.Call) error {
	var request wire.AgentRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	agent := agentOf(c, &request)
	secret, err := wantCredential(c, &agent.Credentials)
	if err != nil {
		return err
	}
	if err := agent.Validate(); err != nil {
		return err
	}
	return agents.createShowing(c, fsm.CreateAgent{Agent: agent}, func(created *identity.Agent) any {
		answer := showAgent(created)
		answer.Credential = showNewest(agents.path, created.Name, created.Credentials, secret)
		return answer
	})
}

func (a *handlers) updateAgent(c *api.Call, current *identity.Agent) error {
	request, ifRevision, err := readUpdate(c, agentRequestOf(current), current.Revision)
	if err != nil {
		return err
	}
	if c.Route().Media == api.MediaMergePatch {
		request.Applications = api.NonNil(request.Applications) // in a patch, null removes all assignments
	}
	if request.Profile.Name != current.Name {
		return api.InvalidField("/profile/name", "is %q; an agent's name is its id and can't change from %q", request.Profile.Name, current.Name)
	}
	revoke, err := c.Flag("revoke")
	if err != nil {
		return err
	}
	agent := agentOf(c, &request)
	if err := agent.Validate(); err != nil {
		return err
	}
	updated, _, err := api.Propose[*identity.Agent](c, fsm.UpdateAgent{Agent: agent, IfRevision: ifRevision})
	if err != nil {
		return err
	}
	if revoke {
		// A command of its own, after the update: no session may start from the old profile in between.
		kill := fsm.KillAgent{Name: current.Name, KeepActive: true, Reason: "narrowed by " + c.Caller().ID()}
		change, _, err := api.ProposeStop[*fsm.AgentChange](c.NextCommand(), kill)
		if err != nil {
			return err
		}
		updated = change.Agent
	}
	return agents.respond(c, updated)
}

func (a *handlers) deleteAgent(c *api.Call) error {
	return agents.delete(c, func(id, reason string, ifRevision uint64) fsm.Body {
		return fsm.DeleteAgent{Name: id, Reason: reason, IfRevision: ifRevision}
	})
}

// setAgentStatus makes the handler of one lifecycle operation.
func (a *handlers) setAgentStatus(status identity.Status) func(*api.Call) error {
	return agents.with(func(c *api.Call, agent *identity.Agent) error {
		var request wire.Reason
		if err := c.OptionalBody(&request); err != nil {
			return err
		}
		if err := checkReason(request.Reason); err != nil {
			return err
		}
		revision, err := c.IfRevision(agent.Revision)
		if err != nil {
			return err
		}
		change, result, err := api.ProposeStop[*fsm.AgentChange](c, fsm.SetAgentStatus{
			Name: agent.Name, Status: status, Reason: request.Reason, IfRevision: revision,
		})
		if err != nil {
			return err
		}
		c.SetETag(change.Agent.Revision)
		return c.AnswerStop(&wire.AgentStatus{
			Agent: showAgent(change.Agent), Handles: api.NonNil(change.Handles), Index: result.Index,
		}, change.Handles)
	})
}

func planAgentKill(c *api.Call, request wire.KillRequest) (*wire.Kill, fsm.Body, error) {
	if request.Principal != "" {
		return planPairKill(c, request)
	}
	agent, err := agents.find(c)
	if err != nil {
		return nil, nil, err
	}
	answer := &wire.Kill{ID: agent.Name, Status: agent.Status, Handles: []identity.Handle{agent.Handle()}, Known: true}
	return answer, fsm.KillAgent{Name: agent.Name, KeepActive: request.KeepActive, Reason: request.Reason}, nil
}

// agentReach does not count sub-agents. They exist only in tokens, and end with the handles of their parents.
func agentReach(v *fsm.View, name string) fsm.Reach {
	reach := v.AgentReach(name)
	reach.Agents = 1
	return reach
}

// stopStatus is the Stops function of an agent's step in life: each but from active to active ends what runs.
func stopStatus(status identity.Status) func(*api.Call) (*api.Stop, error) {
	return func(c *api.Call) (*api.Stop, error) {
		agent, err := agents.find(c)
		if err != nil || agent.Status == identity.StatusActive && status == identity.StatusActive {
			return &api.Stop{}, nil
		}
		return &api.Stop{Handles: []identity.Handle{agent.Handle()}}, nil
	}
}

// stopAgent is the Stops function of an agent's deletion.
func (a *handlers) stopAgent(c *api.Call) (*api.Stop, error) {
	agent, err := agents.find(c)
	if err != nil || a.RefusesToWeaken(c, fsm.DeleteAgent{Name: agent.Name}) {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: []identity.Handle{agent.Handle()}}, nil
}
