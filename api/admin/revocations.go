package admin

import (
	"fmt"
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) revocationRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: "/api/v1/revocations", Name: "revoke", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQuery,
			Request: wire.RevocationRequest{}, Response: wire.Revocation{}, Status: 200, Summary: "Stop a session, a delegation, an agent or a principal; operators also by handles", Handler: a.revoke, Stops: a.stopRequest,
		},
		{
			Method: "GET", Path: "/api/v1/revocations", Name: "listRevocations", Kind: api.KindRead, Roles: api.Watchers, Query: api.Paging,
			Response: []wire.RevocationRecord{}, Status: 200, Summary: "List the revocation set by handle", Handler: a.listRevocations,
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
	request, err := readRevocation(c)
	if err != nil {
		return err
	}
	switch {
	case request.SessionID != "":
		return a.deny(c, []identity.Handle{identity.SessionHandle(request.SessionID)}, request.Reason)
	case request.DelegationID != "":
		return a.revokeDelegation(c, request.DelegationID, request.Reason)
	case request.AgentID != "":
		change, result, err := api.ProposeStop[*fsm.AgentChange](c, fsm.KillAgent{Name: request.AgentID, Reason: request.Reason})
		if err != nil {
			return err
		}
		return answerRevocation(c, change.Handles, result)
	case request.PrincipalID != "":
		change, result, err := api.ProposeStop[*fsm.PrincipalChange](c, fsm.KillPrincipal{ID: request.PrincipalID, Reason: request.Reason})
		if err != nil {
			return err
		}
		return answerRevocation(c, change.Handles, result)
	default:
		return a.denyBy(c, fsm.Revoke{Handles: request.Handles, Reason: request.Reason, Replay: request.Replay})
	}
}

func answerRevocation(c *api.Call, handles []identity.Handle, result fsm.Result) error {
	return c.AnswerStop(&wire.Revocation{Handles: api.NonNil(handles), Known: true, Index: result.Index}, handles)
}

// revokeDelegation withdraws a delegation, or denies the handle of one that no node has seen.
func (a *handlers) revokeDelegation(c *api.Call, id, reason string) error {
	if _, known := c.View().Delegation(id); !known {
		return a.deny(c, []identity.Handle{identity.DelegationHandle(id)}, reason)
	}
	change, result, err := api.ProposeStop[*fsm.DelegationChange](c, fsm.WithdrawDelegation{ID: id, Reason: reason})
	if err != nil {
		return err
	}
	return answerRevocation(c, change.Handles, result)
}

func (a *handlers) listRevocations(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	revocations := c.View().Revocations(identity.Handle(c.QueryID("after")), limit+1)
	return api.AnswerList(c, revocations, limit, api.ShowRevocation, func(r *identity.Revocation) string { return string(r.Handle) })
}
