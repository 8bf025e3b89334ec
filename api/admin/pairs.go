package admin

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
)

func (a *handlers) pairRoutes() []api.Route {
	return []api.Route{{
		Method: "POST", Path: agents.path + "/{id}/principals/{principal}/activate", Name: "activatePair", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQuery, Since: 2,
		Request: wire.Reason{}, Optional: true, Response: wire.Change{}, Status: 200, Summary: "Let a user consent again to an agent that was stopped for them", Handler: a.activatePair,
	}}
}

func planPairKill(c *api.Call, request wire.KillRequest) (*wire.Kill, fsm.Body, error) {
	answer, command, err := planPairStop(c, fsm.StopPair{Principal: request.Principal, Reason: request.Reason, Block: !request.KeepActive})
	if err == nil {
		answer.Similar = c.View().SimilarPrincipals(answer.Principal)
	}
	return answer, command, err
}

// planPairStop refuses an unknown principal, so that a misspelled address does not look like a successful stop.
func planPairStop(c *api.Call, command fsm.StopPair) (*wire.Kill, fsm.Body, error) {
	c.Audit.SetPair(command.Principal)
	agent, err := agents.find(c)
	if err != nil {
		return nil, nil, err
	}
	principal, ok := c.View().Principal(command.Principal)
	if !ok {
		return nil, nil, api.NotFound("principal", command.Principal).WithHint("`deputy delegation list --agent %s` shows the agent's users", agent.Name)
	}
	c.Audit.SetPair(principal.ID)
	command.Agent, command.Principal = agent.Name, principal.ID
	handles, active := c.View().PairHandles(agent.Name, principal.ID, c.Now())
	return &wire.Kill{
		ID: agent.Name, Status: agent.Status, Principal: principal.ID, Blocked: command.Block, Known: true,
		Handles: api.NonNil(handles), ActiveDelegations: active, Agents: 1, Principals: 1,
	}, command, nil
}

// readReasonBody reads an optional wire.Reason.
func readReasonBody(c *api.Call) (string, error) {
	var request wire.Reason
	if err := c.OptionalBody(&request); err != nil {
		return "", err
	}
	return request.Reason, checkReason(request.Reason)
}

func (a *handlers) activatePair(c *api.Call) error {
	agent, err := agents.find(c)
	if err != nil {
		return err
	}
	principal, err := c.Param("principal")
	if err != nil {
		return err
	}
	if _, err := readReasonBody(c); err != nil {
		return err
	}
	result, err := a.Propose(c, fsm.ActivatePair{Agent: agent.Name, Principal: principal})
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, wire.Change{Index: result.Index})
}
