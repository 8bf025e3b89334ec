package admin

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var principals = resource[*identity.Principal]{
	noun: "principal", path: "/api/v1/principals", lookup: (*fsm.View).Principal, page: (*fsm.View).Principals,
	key:  func(x *identity.Principal) (string, uint64) { return x.ID, x.Revision },
	show: func(_ *api.Call, x *identity.Principal) any { return showPrincipal(x) },
}

func (a *handlers) principalRoutes() []api.Route {
	path := principals.path
	kill := killSwitch{plan: planPrincipalKill, reach: principalReach, read: readKill}
	return []api.Route{
		{
			Method: "POST", Path: path, Name: "createPrincipal", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQuery,
			Request: wire.PrincipalRequest{}, Response: wire.Principal{}, Status: 201, Summary: "Create a principal", Handler: a.createPrincipal,
		},
		{
			Method: "GET", Path: path, Name: "listPrincipals", Kind: api.KindRead, Roles: api.Readers, Query: principalSearch().params(),
			Response: []wire.Principal{}, Status: 200, Summary: "List or search principals", Handler: principalSearch().list,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getPrincipal", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Principal{}, Status: 200, Summary: "Get a principal", Handler: principals.get,
		},
		{
			Method: "PATCH", Path: path + "/{id}", Name: "patchPrincipal", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.PrincipalUpdate{}, Response: wire.Principal{}, Status: 200, Summary: "Update a principal (RFC 7396)", Handler: principals.with(a.patchPrincipal), Stops: a.stopPatched,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deletePrincipal", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Delete a principal with their delegations and sessions", Handler: a.deletePrincipal, Stops: a.stopPrincipal,
		},
		{
			Method: "POST", Path: path + "/{id}/revoke", Name: "revokePrincipal", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQueryWith(api.QueryDryRun),
			Request: wire.KillRequest{}, Optional: true, Response: wire.Kill{}, Status: 200, Summary: "Revoke all sessions and delegations of a principal (kill switch)", Handler: kill.handle, Stops: kill.stop,
		},
		{
			Method: "GET", Path: path + "/{id}/delegations", Name: "listPrincipalDelegations", Kind: api.KindRead, Roles: api.Readers, Query: append([]api.Param{activeParam}, api.Paging...),
			Response: []wire.Delegation{}, Status: 200, Summary: "List a principal's delegations", Handler: principals.with(a.principalDelegations),
		},
	}
}

func principalOf(r *wire.PrincipalRequest, now identity.Instant) identity.Principal {
	return identity.Principal{
		ID: r.ID, DisplayName: r.DisplayName, Groups: sortedSet(r.Groups), Status: identity.StatusActive, Created: now,
	}
}

func showPrincipal(p *identity.Principal) wire.Principal {
	return wire.Principal{
		ID: p.ID, DisplayName: p.DisplayName, Groups: api.NonNil(p.Groups), Status: p.Status, Handle: p.Handle(),
		CreatedAt: p.Created, UpdatedAt: p.Updated, Revision: p.Revision, Link: showLink(p.Link),
	}
}

func showLink(l *identity.Link) *wire.Link {
	if l == nil {
		return nil
	}
	return &wire.Link{Account: wire.Account(l.Account), Addresses: l.Addresses, Waiting: (*wire.Account)(l.Waiting)}
}

func resolveLink(c *api.Call, p *identity.Principal) error {
	var request wire.LinkResolution
	if err := c.Body(&request); err != nil {
		return err
	}
	if d := request.Decision; d != fsm.LinkSamePerson && d != fsm.LinkNewPerson && d != fsm.LinkReject {
		return api.InvalidField("/decision", "is %.40q; it must be %s, %s or %s", d, fsm.LinkSamePerson, fsm.LinkNewPerson, fsm.LinkReject)
	}
	change, _, err := api.Propose[*fsm.PrincipalChange](c, fsm.ResolveLink{Principal: p.ID, Subject: request.Subject, Decision: request.Decision})
	if err != nil {
		return err
	}
	return principals.respond(c, change.Principal)
}

func (a *handlers) createPrincipal(c *api.Call) error {
	var request wire.PrincipalRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	principal := principalOf(&request, c.Now())
	if err := principal.Validate(); err != nil {
		return err
	}
	return principals.create(c, fsm.CreatePrincipal{Principal: principal})
}

// principalUpdateOf is the change that would leave the principal as it stands: what a merge patch is applied to.
func principalUpdateOf(p *identity.Principal) wire.PrincipalUpdate {
	return wire.PrincipalUpdate{DisplayName: p.DisplayName, Groups: p.Groups, Status: p.Status}
}

func validStatus(s identity.Status) bool {
	return s == identity.StatusActive || s == identity.StatusSuspended || s == identity.StatusDeactivated
}

func (a *handlers) patchPrincipal(c *api.Call, current *identity.Principal) error {
	request, ifRevision, err := readUpdate(c, principalUpdateOf(current), current.Revision)
	if err != nil {
		return err
	}
	principal := *current
	principal.DisplayName, principal.Groups = request.DisplayName, sortedSet(request.Groups)
	if err := principal.Validate(); err != nil {
		return err
	}
	if !validStatus(request.Status) {
		return api.InvalidField("/status", "is %q; it must be one of %s, %s, %s", request.Status,
			identity.StatusActive, identity.StatusSuspended, identity.StatusDeactivated)
	}
	reason, err := readReason(c)
	if err != nil {
		return err
	}
	updated, _, err := api.Propose[*identity.Principal](c, fsm.UpdatePrincipal{Principal: principal, IfRevision: ifRevision})
	if err != nil {
		return err
	}
	if request.Status != current.Status {
		status := fsm.SetPrincipalStatus{ID: current.ID, Status: request.Status, Reason: reason}
		change, _, err := api.ProposeStop[*fsm.PrincipalChange](c.NextCommand(), status)
		if err != nil {
			return err
		}
		updated = change.Principal
	}
	return principals.respond(c, updated)
}

func (a *handlers) deletePrincipal(c *api.Call) error {
	return principals.delete(c, func(id, reason string, ifRevision uint64) fsm.Body {
		return fsm.DeletePrincipal{ID: id, Reason: reason, IfRevision: ifRevision}
	})
}

func planPrincipalKill(c *api.Call, request wire.KillRequest) (*wire.Kill, fsm.Body, error) {
	if request.Principal != "" {
		return nil, nil, api.InvalidField("/principal", "is only for the stop of an agent")
	}
	principal, err := principals.find(c)
	if err != nil {
		return nil, nil, err
	}
	answer := &wire.Kill{ID: principal.ID, Status: principal.Status, Handles: c.View().PersonHandles(principal.ID), Known: true}
	answer.Similar = c.View().SimilarPrincipals(principal.ID)
	return answer, fsm.KillPrincipal{ID: principal.ID, KeepActive: request.KeepActive, Reason: request.Reason}, nil
}

func principalReach(v *fsm.View, id string) fsm.Reach {
	reach := v.PrincipalReach(id)
	reach.Principals = 1
	return reach
}

func (a *handlers) principalDelegations(c *api.Call, principal *identity.Principal) error {
	return a.answerDelegations(c, "", principal.ID)
}

// stopPrincipal is the Stops function of a principal's deletion.
func (a *handlers) stopPrincipal(c *api.Call) (*api.Stop, error) {
	principal, err := principals.find(c)
	if err != nil || a.RefusesToWeaken(c, fsm.DeletePrincipal{ID: principal.ID}) {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: c.View().PersonHandles(principal.ID)}, nil
}

// stopPatched is the Stops function of a principal's change: a change of status ends what runs.
func (a *handlers) stopPatched(c *api.Call) (*api.Stop, error) {
	current, err := principals.find(c)
	if err != nil {
		return &api.Stop{}, nil
	}
	request, err := api.MergePatch(principalUpdateOf(current), c.HTTP().PostBody())
	if err != nil || request.Status == current.Status || !validStatus(request.Status) {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: c.View().PersonHandles(current.ID)}, nil
}
