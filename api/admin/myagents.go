package admin

import (
	"maps"
	"slices"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
)

// maxMyDelegations bounds the active delegations that one request reads, and likewise the ended ones.
const maxMyDelegations = 10_000

func (a *handlers) myAgentRoutes() []api.Route {
	const path = "/api/v1/me/agents"
	takeBack := killSwitch{plan: planTakeBack, read: func(c *api.Call) (wire.KillRequest, bool, error) {
		reason, err := readReasonBody(c)
		return wire.KillRequest{Reason: reason}, false, err
	}}
	return []api.Route{
		{
			Method: "GET", Path: path, Name: "listMyAgents", Kind: api.KindRead, User: true, Query: api.Paging, Since: 2,
			Response: []wire.MyAgent{}, Status: 200, Summary: "List the agents that I have delegated to", Handler: listMyAgents,
		},
		{
			Method: "POST", Path: path + "/{id}/revoke", Name: "revokeMyAgent", Kind: api.KindWrite, Kept: true, User: true, Query: api.WriteQuery, Since: 2,
			Request: wire.Reason{}, Optional: true, Response: wire.Kill{}, Status: 200, Summary: "Take back all my delegations to an agent", Handler: takeBack.handle, Stops: takeBack.stop,
		},
	}
}

// planTakeBack gives the same error for an unknown agent and an unrelated one, because users may not list agents.
func planTakeBack(c *api.Call, request wire.KillRequest) (*wire.Kill, fsm.Body, error) {
	name, err := c.Param("id")
	if err != nil {
		return nil, nil, err
	}
	user := c.Caller().User.Principal
	if len(c.View().Delegations(fsm.DelegationFilter{Agent: name, Principal: user}, "", 1)) == 0 {
		return nil, nil, api.NotFound("delegation of yours to agent", name).WithHint("`deputy consent list` shows your delegations")
	}
	return planPairStop(c, fsm.StopPair{Principal: user, Reason: request.Reason, ByUser: true})
}

func listMyAgents(c *api.Call) error {
	if err := c.RequireRouteFormat(); err != nil {
		return err
	}
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	view, user, after := c.View(), c.Caller().User.Principal, c.QueryID("after")
	all := view.Delegations(fsm.DelegationFilter{Principal: user}, "", maxMyDelegations)
	byAgent := map[string][]wire.Delegation{}
	for _, d := range all {
		byAgent[d.Agent] = nil
	}
	// A separate walk keeps ended delegations from displacing active ones.
	for _, d := range view.Delegations(fsm.DelegationFilter{Principal: user, ActiveAt: c.Now()}, "", maxMyDelegations) {
		byAgent[d.Agent] = append(byAgent[d.Agent], showDelegation(d, c.Now()))
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(byAgent)), func(name string) bool { return name <= after })
	show := func(name string) wire.MyAgent {
		agent, _ := view.Agent(name) // a view lists no delegation of a deleted agent
		return wire.MyAgent{
			ID: name, Description: agent.Description, OwnerGroup: agent.OwnerGroup, Status: agent.Status, Delegations: api.NonNil(byAgent[name]),
			Withdrawn: len(byAgent[name]) == 0 && view.ConsentBarred(name, user),
			Blocked:   view.PairBlocked(name, user) || len(byAgent[name]) == 0 && view.WithdrawalImposed(name, user),
			Truncated: len(all) == maxMyDelegations,
		}
	}
	return api.AnswerList(c, names, limit, show, func(name string) string { return name })
}
