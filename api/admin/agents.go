package admin

import (
	"cmp"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) agentRoutes() []api.Route {
	const path = "/api/v1/agents"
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
			Method: "GET", Path: path, Name: "listAgents", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.Agent{}, Status: 200, Summary: "List agents by id", Handler: a.listAgents,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getAgent", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Agent{}, Status: 200, Summary: "Get an agent", Handler: a.getAgent,
		},
		{
			Method: "PUT", Path: path + "/{id}", Name: "replaceAgent", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryRevoke, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Request: wire.AgentRequest{}, Response: wire.Agent{}, Status: 200, Summary: "Replace what may be set of an agent", Handler: a.replaceAgent,
		},
		{
			Method: "PATCH", Path: path + "/{id}", Name: "patchAgent", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryRevoke, api.QueryIfRevision), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.AgentRequest{}, Response: wire.Agent{}, Status: 200, Summary: "Change some of an agent (RFC 7396)", Handler: a.patchAgent,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deleteAgent", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Delete an agent, its delegations and its sessions", Handler: a.deleteAgent, Stops: a.stopAgent,
		},
		{
			Method: "GET", Path: path + "/{id}/access", Name: "getAgentAccess", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Access{}, Status: 200, Summary: "What the agent may get right now, and where each scope comes from", Handler: a.agentAccess,
		},
		{
			Method: "POST", Path: path + "/{id}/revoke", Name: "revokeAgent", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQueryWith(api.QueryDryRun),
			Request: wire.KillRequest{}, Optional: true, Response: wire.Kill{}, Status: 200, Summary: "The kill switch: end every session of the agent", Handler: a.revokeAgent, Stops: a.stopAgentKill,
		},
		lifecycle("activate", "activateAgent", "Let the agent start sessions again", identity.StatusActive),
		lifecycle("suspend", "suspendAgent", "End the agent's sessions and let none start", identity.StatusSuspended),
		lifecycle("deactivate", "deactivateAgent", "Take the agent out of service", identity.StatusDeactivated),
	}, a.credentialRoutes(path, "Agent", credentialOwner{fsm.OwnerAgent})...)
}

// agentOf makes the domain's agent of a request.
func agentOf(c *api.Call, r *wire.AgentRequest) identity.Agent {
	longest := r.MaxSessionDuration
	if longest == 0 {
		longest = wire.DefaultMaxSessionSeconds
	}
	applications := r.Applications
	if applications == nil && c.View().Format() >= 2 { // until then the leader may be of the version that assigns none
		applications = ownersOf(c, r.DefaultScopes)
	}
	return identity.Agent{
		Name: r.Profile.Name, Description: r.Profile.Description, OwnerGroup: r.Profile.OwnerGroup, Type: r.Profile.AgentType,
		DefaultScopes: r.DefaultScopes, MaxSessionSeconds: longest, Applications: sortedSet(applications),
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

// sortedSet sorts names and drops repeats.
func sortedSet(names []string) []string {
	sorted := slices.Clone(names)
	slices.Sort(sorted)
	return slices.Compact(sorted)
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
	created, _, err := api.Propose[*identity.Agent](c, fsm.CreateAgent{Agent: agent})
	if err != nil {
		return err
	}
	answer := showAgent(created)
	answer.Credential = showNewest("/api/v1/agents", created.Name, created.Credentials, secret)
	c.SetETag(created.Revision)
	return c.Created("/api/v1/agents", created.Name, answer)
}

func (a *handlers) listAgents(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	agents := c.View().Agents(c.QueryID("after"), limit+1)
	return api.AnswerList(c, agents, limit, showAgent, func(a *identity.Agent) string { return a.Name })
}

// findAgent finds the agent that the path names.
func findAgent(c *api.Call) (*identity.Agent, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	agent, ok := c.View().Agent(id)
	if !ok {
		return nil, api.NotFound("agent", id)
	}
	return agent, nil
}

func (a *handlers) getAgent(c *api.Call) error {
	agent, err := findAgent(c)
	if err != nil {
		return err
	}
	c.SetETag(agent.Revision)
	return c.Answer(fasthttp.StatusOK, showAgent(agent))
}

func (a *handlers) replaceAgent(c *api.Call) error {
	current, err := findAgent(c)
	if err != nil {
		return err
	}
	var request wire.AgentRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	revision, err := c.IfRevision(current.Revision)
	if err != nil {
		return err
	}
	return a.updateAgent(c, current, &request, revision)
}

func (a *handlers) patchAgent(c *api.Call) error {
	current, err := findAgent(c)
	if err != nil {
		return err
	}
	if err := c.WantMedia(api.MediaMergePatch, api.ContentTypeJSON); err != nil {
		return err
	}
	request, err := api.MergePatch(agentRequestOf(current), c.HTTP().PostBody())
	if err != nil {
		return err
	}
	request.Applications = api.NonNil(request.Applications) // a patch changes what it names: null takes all of them away
	revision, err := c.IfRevision(current.Revision)
	if err != nil {
		return err
	}
	return a.updateAgent(c, current, &request, cmp.Or(revision, current.Revision))
}

func (a *handlers) updateAgent(c *api.Call, current *identity.Agent, request *wire.AgentRequest, ifRevision uint64) error {
	if request.Profile.Name != current.Name {
		return api.InvalidField("/profile/name", "is %q; an agent's name is its id and can't change from %q", request.Profile.Name, current.Name)
	}
	revoke, err := c.Flag("revoke")
	if err != nil {
		return err
	}
	agent := agentOf(c, request)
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
	c.SetETag(updated.Revision)
	return c.Answer(fasthttp.StatusOK, showAgent(updated))
}

func (a *handlers) deleteAgent(c *api.Call) error {
	name, err := c.Param("id")
	if err != nil {
		return err
	}
	reason, err := readReason(c)
	if err != nil {
		return err
	}
	// Whether there is one, Apply decides: repeated after an unknown outcome, the agent is gone already.
	var current uint64
	if agent, ok := c.View().Agent(name); ok {
		current = agent.Revision
	}
	revision, err := c.IfRevision(current)
	if err != nil {
		return err
	}
	change, result, err := api.ProposeStop[*fsm.AgentChange](c, fsm.DeleteAgent{Name: name, Reason: reason, IfRevision: revision})
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: name, Handles: change.Handles, Known: true, Index: result.Index}, change.Handles)
}

// setAgentStatus makes the handler of one lifecycle operation.
func (a *handlers) setAgentStatus(status identity.Status) func(*api.Call) error {
	return func(c *api.Call) error {
		agent, err := findAgent(c)
		if err != nil {
			return err
		}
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
	}
}

func (a *handlers) revokeAgent(c *api.Call) error {
	agent, err := findAgent(c)
	if err != nil {
		return err
	}
	request, dryRun, err := readKill(c)
	if err != nil {
		return err
	}
	answer := &wire.Kill{
		ID: agent.Name, Status: agent.Status, Handles: []identity.Handle{agent.Handle()}, Known: true, DryRun: dryRun,
	}
	showReach(answer, c.View().AgentReach(agent.Name))
	answer.Agents = 1
	if dryRun {
		c.SetIndex(c.View().Index())
		return c.Answer(fasthttp.StatusOK, answer)
	}
	change, result, err := api.ProposeStop[*fsm.AgentChange](c, fsm.KillAgent{Name: agent.Name, KeepActive: request.KeepActive, Reason: request.Reason})
	if err != nil {
		return err
	}
	answer.Status, answer.Handles, answer.Index = change.Agent.Status, api.NonNil(change.Handles), result.Index
	return c.AnswerStop(answer, change.Handles)
}

// showReach tells what a kill touches. Sub-agents are not counted: they live in tokens, and die by the handles of
// those above them.
func showReach(to *wire.Kill, r fsm.Reach) {
	to.ActiveDelegations, to.Agents, to.Principals, to.Truncated = r.Delegations, r.Agents, r.Principals, r.Truncated
}

// readKill reads the body and the query of a kill switch.
func readKill(c *api.Call) (request wire.KillRequest, dryRun bool, err error) {
	if err := c.OptionalBody(&request); err != nil {
		return request, false, err
	}
	c.Audit.SetReason(request.Reason)
	if err := c.WaitFor(request.Wait); err != nil {
		return request, false, err
	}
	if err := checkReason(request.Reason); err != nil {
		return request, false, err
	}
	dryRun, err = c.Flag("dry_run")
	return request, dryRun, err
}

// checkReason bounds what is kept with every revocation.
func checkReason(reason string) error {
	if len(reason) > identity.MaxReasonLength {
		return api.InvalidField("/reason", "has %d bytes; at most %d are allowed", len(reason), identity.MaxReasonLength)
	}
	return nil
}

// readReason reads the query parameter of a deletion.
func readReason(c *api.Call) (string, error) {
	reason := c.Query("reason")
	if len(reason) > identity.MaxReasonLength {
		return "", api.InvalidParameter("reason", "has %d bytes; at most %d are allowed", len(reason), identity.MaxReasonLength)
	}
	return reason, nil
}
