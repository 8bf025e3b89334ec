package admin

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) principalRoutes() []api.Route {
	const path = "/api/v1/principals"
	return []api.Route{
		{
			Method: "POST", Path: path, Name: "createPrincipal", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQuery,
			Request: wire.PrincipalRequest{}, Response: wire.Principal{}, Status: 201, Summary: "Create a principal", Handler: a.createPrincipal,
		},
		{
			Method: "GET", Path: path, Name: "listPrincipals", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.Principal{}, Status: 200, Summary: "List principals by id", Handler: a.listPrincipals,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getPrincipal", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Principal{}, Status: 200, Summary: "Get a principal", Handler: a.getPrincipal,
		},
		{
			Method: "PATCH", Path: path + "/{id}", Name: "patchPrincipal", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.PrincipalUpdate{}, Response: wire.Principal{}, Status: 200, Summary: "Change some of a principal (RFC 7396)", Handler: a.patchPrincipal, Stops: a.stopPatched,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deletePrincipal", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Delete a principal, their delegations and what rests on them", Handler: a.deletePrincipal, Stops: a.stopPrincipal,
		},
		{
			Method: "POST", Path: path + "/{id}/revoke", Name: "revokePrincipal", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQueryWith(api.QueryDryRun),
			Request: wire.KillRequest{}, Optional: true, Response: wire.Kill{}, Status: 200, Summary: "End everything that rests on the principal", Handler: a.revokePrincipal, Stops: a.stopPrincipalKill,
		},
		{
			Method: "GET", Path: path + "/{id}/delegations", Name: "listPrincipalDelegations", Kind: api.KindRead, Roles: api.Readers, Query: append([]api.Param{activeParam}, api.Paging...),
			Response: []wire.Delegation{}, Status: 200, Summary: "List what the principal has lent", Handler: a.principalDelegations,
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
		CreatedAt: p.Created, UpdatedAt: p.Updated, Revision: p.Revision,
	}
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
	created, _, err := api.Propose[*identity.Principal](c, fsm.CreatePrincipal{Principal: principal})
	if err != nil {
		return err
	}
	c.SetETag(created.Revision)
	return c.Created("/api/v1/principals", created.ID, showPrincipal(created))
}

func (a *handlers) listPrincipals(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	principals := c.View().Principals(c.QueryID("after"), limit+1)
	return api.AnswerList(c, principals, limit, showPrincipal, func(p *identity.Principal) string { return p.ID })
}

// findPrincipal finds the principal that the path names.
func findPrincipal(c *api.Call) (*identity.Principal, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	principal, ok := c.View().Principal(id)
	if !ok {
		return nil, api.NotFound("principal", id)
	}
	return principal, nil
}

func (a *handlers) getPrincipal(c *api.Call) error {
	principal, err := findPrincipal(c)
	if err != nil {
		return err
	}
	c.SetETag(principal.Revision)
	return c.Answer(fasthttp.StatusOK, showPrincipal(principal))
}

// principalUpdateOf is the change that would leave the principal as it stands: what a merge patch is applied to.
func principalUpdateOf(p *identity.Principal) wire.PrincipalUpdate {
	return wire.PrincipalUpdate{DisplayName: p.DisplayName, Groups: p.Groups, Status: p.Status}
}

func validStatus(s identity.Status) bool {
	return s == identity.StatusActive || s == identity.StatusSuspended || s == identity.StatusDeactivated
}

func (a *handlers) patchPrincipal(c *api.Call) error {
	current, err := findPrincipal(c)
	if err != nil {
		return err
	}
	if err := c.WantMedia(api.MediaMergePatch, api.ContentTypeJSON); err != nil {
		return err
	}
	request, err := api.MergePatch(principalUpdateOf(current), c.HTTP().PostBody())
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
	revision, err := c.IfRevision(current.Revision)
	if err != nil {
		return err
	}
	updated, _, err := api.Propose[*identity.Principal](c, fsm.UpdatePrincipal{Principal: principal, IfRevision: cmp.Or(revision, current.Revision)})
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
	c.SetETag(updated.Revision)
	return c.Answer(fasthttp.StatusOK, showPrincipal(updated))
}

func (a *handlers) deletePrincipal(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	reason, err := readReason(c)
	if err != nil {
		return err
	}
	// Whether there is one, Apply decides: repeated after an unknown outcome, the principal is gone already.
	var current uint64
	if principal, ok := c.View().Principal(id); ok {
		current = principal.Revision
	}
	revision, err := c.IfRevision(current)
	if err != nil {
		return err
	}
	change, result, err := api.ProposeStop[*fsm.PrincipalChange](c, fsm.DeletePrincipal{ID: id, Reason: reason, IfRevision: revision})
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: id, Handles: change.Handles, Known: true, Index: result.Index}, change.Handles)
}

func (a *handlers) revokePrincipal(c *api.Call) error {
	principal, err := findPrincipal(c)
	if err != nil {
		return err
	}
	request, dryRun, err := readKill(c)
	if err != nil {
		return err
	}
	answer := &wire.Kill{
		ID: principal.ID, Status: principal.Status, Handles: c.View().PersonHandles(principal.ID), Known: true, DryRun: dryRun,
	}
	showReach(answer, c.View().PrincipalReach(principal.ID))
	answer.Principals = 1
	if dryRun {
		c.SetIndex(c.View().Index())
		return c.Answer(fasthttp.StatusOK, answer)
	}
	change, result, err := api.ProposeStop[*fsm.PrincipalChange](c, fsm.KillPrincipal{ID: principal.ID, KeepActive: request.KeepActive, Reason: request.Reason})
	if err != nil {
		return err
	}
	answer.Status, answer.Handles, answer.Index = change.Principal.Status, api.NonNil(change.Handles), result.Index
	return c.AnswerStop(answer, change.Handles)
}

func (a *handlers) principalDelegations(c *api.Call) error {
	principal, err := findPrincipal(c)
	if err != nil {
		return err
	}
	return a.answerDelegations(c, "", principal.ID)
}
