package admin

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// What the requests that end something are about to end, in the view of the node that was asked. These look at a
// request before the handler does, which runs at the leader and says what is wrong with it: here only what would
// have the wrong thing denied is an error.

// stopRequest is that of POST /api/v1/revocations.
func (a *handlers) stopRequest(c *api.Call) (*api.Stop, error) {
	request, err := readRevocation(c)
	if err != nil {
		return nil, err
	}
	handles, known := request.Handles, false
	var keep fsm.Body = fsm.Revoke{Handles: handles, Reason: request.Reason, Replay: request.Replay}
	switch {
	case request.SessionID != "":
		handles = []identity.Handle{identity.SessionHandle(request.SessionID)}
		keep = fsm.Revoke{Handles: handles, Reason: request.Reason}
	case request.DelegationID != "":
		handles = []identity.Handle{identity.DelegationHandle(request.DelegationID)}
		keep = fsm.Revoke{Handles: handles, Reason: request.Reason}
		if _, known = c.View().Delegation(request.DelegationID); known {
			keep = fsm.WithdrawDelegation{ID: request.DelegationID, Reason: request.Reason}
		}
	case request.AgentID != "":
		handles, known = agentHandles(c, request.AgentID)
		keep = fsm.KillAgent{Name: request.AgentID, Reason: request.Reason}
	case request.PrincipalID != "":
		handles, known = principalHandles(c, request.PrincipalID)
		keep = fsm.KillPrincipal{ID: request.PrincipalID, Reason: request.Reason}
	}
	return &api.Stop{Handles: handles, Keep: keep, Answer: &wire.Revocation{Handles: api.NonNil(handles), Known: known}}, nil
}

// agentHandles are those of the agent's generation here, if this node knows the agent.
func agentHandles(c *api.Call, name string) (handles []identity.Handle, known bool) {
	agent, known := c.View().Agent(name)
	if !known {
		return nil, false
	}
	return []identity.Handle{agent.Handle()}, true
}

func principalHandles(c *api.Call, id string) (handles []identity.Handle, known bool) {
	handles = c.View().PersonHandles(id)
	return handles, len(handles) > 0
}

// stopAgentKill is that of an agent's kill switch. An agent that this node does not know it leaves to the leader.
func (a *handlers) stopAgentKill(c *api.Call) (*api.Stop, error) {
	request, dryRun, err := readKill(c)
	if err != nil {
		return nil, err
	}
	agent, err := findAgent(c)
	if err != nil || dryRun {
		return &api.Stop{}, nil
	}
	handles := []identity.Handle{agent.Handle()}
	return &api.Stop{
		Handles: handles,
		Keep:    fsm.KillAgent{Name: agent.Name, KeepActive: request.KeepActive, Reason: request.Reason},
		Answer:  &wire.Kill{ID: agent.Name, Status: agent.Status, Handles: handles, Known: true},
	}, nil
}

// stopPrincipalKill is that of a principal's kill switch.
func (a *handlers) stopPrincipalKill(c *api.Call) (*api.Stop, error) {
	request, dryRun, err := readKill(c)
	if err != nil {
		return nil, err
	}
	principal, err := findPrincipal(c)
	if err != nil || dryRun {
		return &api.Stop{}, nil
	}
	handles := c.View().PersonHandles(principal.ID)
	return &api.Stop{
		Handles: handles,
		Keep:    fsm.KillPrincipal{ID: principal.ID, KeepActive: request.KeepActive, Reason: request.Reason},
		Answer:  &wire.Kill{ID: principal.ID, Status: principal.Status, Handles: handles, Known: true},
	}, nil
}

// stopStatus is that of an agent's step in life: each but from active to active ends what runs.
func stopStatus(status identity.Status) func(*api.Call) (*api.Stop, error) {
	return func(c *api.Call) (*api.Stop, error) {
		agent, err := findAgent(c)
		if err != nil || agent.Status == identity.StatusActive && status == identity.StatusActive {
			return &api.Stop{}, nil
		}
		return &api.Stop{Handles: []identity.Handle{agent.Handle()}}, nil
	}
}

// stopAgent is that of an agent's deletion.
func (a *handlers) stopAgent(c *api.Call) (*api.Stop, error) {
	agent, err := findAgent(c)
	if err != nil || a.RefusesToWeaken(c, fsm.DeleteAgent{Name: agent.Name}) {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: []identity.Handle{agent.Handle()}}, nil
}

// stopPrincipal is that of a principal's deletion.
func (a *handlers) stopPrincipal(c *api.Call) (*api.Stop, error) {
	principal, err := findPrincipal(c)
	if err != nil || a.RefusesToWeaken(c, fsm.DeletePrincipal{ID: principal.ID}) {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: c.View().PersonHandles(principal.ID)}, nil
}

// stopPatched is that of a principal's change: a change of status ends what runs.
func (a *handlers) stopPatched(c *api.Call) (*api.Stop, error) {
	current, err := findPrincipal(c)
	if err != nil {
		return &api.Stop{}, nil
	}
	request, err := api.MergePatch(principalUpdateOf(current), c.HTTP().PostBody())
	if err != nil || request.Status == current.Status || !validStatus(request.Status) {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: c.View().PersonHandles(current.ID)}, nil
}

// stopDelegation is that of a withdrawal of consent.
func (a *handlers) stopDelegation(c *api.Call) (*api.Stop, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	if _, known := c.View().Delegation(id); !known {
		return &api.Stop{}, nil
	}
	reason, err := readReason(c)
	if err != nil {
		return nil, err
	}
	handles := []identity.Handle{identity.DelegationHandle(id)}
	return &api.Stop{
		Handles: handles,
		Keep:    fsm.WithdrawDelegation{ID: id, Reason: reason},
		Answer:  &wire.Deleted{ID: id, Handles: handles, Known: true},
	}, nil
}

// stopSession is that of a session's end.
func (a *handlers) stopSession(c *api.Call) (*api.Stop, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	if _, err := identity.ParseID(identity.PrefixSession, id); err != nil {
		return nil, api.NotFound("session", id)
	}
	reason, err := readReason(c)
	if err != nil {
		return nil, err
	}
	if err := a.mayEndSession(c, id); err != nil {
		return nil, err
	}
	handles := []identity.Handle{identity.SessionHandle(id)}
	return &api.Stop{Handles: handles, Keep: fsm.Revoke{Handles: handles, Reason: reason}, Answer: &wire.Revocation{Handles: handles}}, nil
}

// stop is that of a credential's removal.
func (o credentialOwner) stop(c *api.Call) (*api.Stop, error) {
	_, credentials, err := o.find(c)
	if err != nil {
		return &api.Stop{}, nil
	}
	id, err := c.Param("credential")
	if err != nil {
		return nil, err
	}
	for i := range credentials {
		if credentials[i].ID == id {
			return &api.Stop{Handles: []identity.Handle{identity.CredentialHandle(id)}}, nil
		}
	}
	return &api.Stop{}, nil
}
