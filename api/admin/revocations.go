package admin

import (
	"fmt"
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var revocations = resource[*identity.Revocation]{
	noun: "revocation", path: "/api/v1/revocations",
	page: func(v *fsm.View, after string, limit int) []*identity.Revocation {
		return v.Revocations(identity.Handle(after), limit)
	},
	key:  func(x *identity.Revocation) (string, uint64) { return string(x.Handle), 0 },
	show: func(_ *api.Call, x *identity.Revocation) any { return api.ShowRevocation(x) },
}

func (a *handlers) revocationRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: revocations.path, Name: "revoke", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQuery,
			Request: wire.RevocationRequest{}, Response: wire.Revocation{}, Status: 200, Summary: "Revoke a session, delegation, agent or principal; operators can also revoke handles", Handler: a.revoke, Stops: a.stopRequest,
		},
		{
			Method: "GET", Path: revocations.path, Name: "listRevocations", Kind: api.KindRead, Roles: api.Watchers, Query: api.Paging,
			Response: []wire.RevocationRecord{}, Status: 200, Summary: "List the revocation set by handle", Handler: revocations.list,
		},
	}
}

// readRevocation reads the body of POST /api/v1/revocations, which names one thing, or handles.
func readRevocation(c *api.Call) (request wire.RevocationRequest, err error) {
	if err := c.Body(&request); err != nil {
		return request, err
	}
	c.Audit.SetReason(request.Reason)
	if err := c.WaitFor(request.Wait); err != nil {
		return request, err
	}
	if err := checkReason(request.Reason); err != nil {
		return request, err
	}
	named := 0
	for _, id := range []string{request.SessionID, request.DelegationID, request.AgentID, request.PrincipalID} {
		if id != "" {
			named++
		}
	}
	if len(request.Handles) > 0 {
		named++
	}
	if named != 1 {
		return request, api.InvalidField("", "names %d things; it must name exactly one of session_id, delegation_id, agent_id, principal_id, handles", named)
	}
	switch {
	case request.Replay && len(request.Handles) == 0:
		return request, api.InvalidField("/replay", "is for handles only")
	case request.SessionID != "":
		if _, err := identity.ParseID(identity.PrefixSession, request.SessionID); err != nil {
			return request, api.InvalidField("/session_id", "%v", err)
		}
	case request.DelegationID != "":
		if _, err := identity.ParseID(identity.PrefixDelegation, request.DelegationID); err != nil {
			return request, api.InvalidField("/delegation_id", "%v", err)
		}
	case len(request.Handles) > 0:
		return request, mayRevoke(c, request.Handles)
	}
	return request, nil
}

// mayRevoke holds a list of handles to its bounds, and the caller to what may be ended by them. Handles name
// anything, also what a provisioner could not end one by one, and API tokens, which are an admin's.
func mayRevoke(c *api.Call, handles []identity.Handle) error {
	if err := api.RequireRole(c.Caller().Token, api.Operators); err != nil {
		return err
	}
	if len(handles) > wire.MaxHandles {
		return api.InvalidField("/handles", "has %d entries; at most %d are allowed", len(handles), wire.MaxHandles)
	}
	for i, h := range handles {
		if _, err := identity.ParseHandle(string(h)); err != nil {
			return api.InvalidField(fmt.Sprintf("/handles/%d", i), "%v", err)
		}
		if strings.HasPrefix(string(h), identity.PrefixAPIToken) || h.Lender() != "" {
			if err := api.RequireRole(c.Caller().Token, api.Admins); err != nil {
				return err
			}
		}
	}
	return nil
}

// revoke stops what the request names. Naming an agent or a principal is the kill switch; naming a delegation
// withdraws consent.
func (a *handlers) revoke(c *api.Call) error {
	stop, err := a.stopRequest(c)
	if err != nil {
		return err
	}
	return commitRevocation(c, stop.Keep)
}

// stopRequest is the Stops function of POST /api/v1/revocations.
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
		if agent, ok := c.View().Agent(request.AgentID); ok {
			handles, known = []identity.Handle{agent.Handle()}, true
		}
		keep = fsm.KillAgent{Name: request.AgentID, Reason: request.Reason}
	case request.PrincipalID != "":
		handles = c.View().PersonHandles(request.PrincipalID)
		known = len(handles) > 0
		keep = fsm.KillPrincipal{ID: request.PrincipalID, Reason: request.Reason}
	}
	return &api.Stop{Handles: handles, Keep: keep, Answer: &wire.Revocation{Handles: api.NonNil(handles), Known: known}}, nil
}
