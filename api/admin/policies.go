package admin

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var policies = resource[*identity.Policy]{
	noun: "policy", path: "/api/v1/policies", lookup: (*fsm.View).Policy, page: (*fsm.View).Policies,
	key:  func(x *identity.Policy) (string, uint64) { return x.ID, x.Revision },
	show: func(_ *api.Call, x *identity.Policy) any { return showPolicy(x) },
}

// Only an admin changes policies: a caller who could turn one off could do everything it forbids. Provisioners and
// operators may read them, because they have to explain refusals.
func (a *handlers) policyRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: policies.path, Name: "createPolicy", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Request: wire.PolicyRequest{}, Response: wire.Policy{}, Status: 201, Summary: "Create a policy; every node applies it from the returned index on", Handler: a.createPolicy,
		},
		{
			Method: "GET", Path: policies.path, Name: "listPolicies", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.Policy{}, Status: 200, Summary: "List policies by id", Handler: policies.list,
		},
		{
			Method: "GET", Path: policies.path + "/{id}", Name: "getPolicy", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Policy{}, Status: 200, Summary: "Get a policy", Handler: policies.get,
		},
		{
			Method: "PUT", Path: policies.path + "/{id}", Name: "replacePolicy", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision),
			Request: wire.PolicyRequest{}, Response: wire.Policy{}, Status: 200, Summary: "Replace a policy's text, description and mode", Handler: policies.with(a.replacePolicy),
		},
		{
			Method: "DELETE", Path: policies.path + "/{id}", Name: "deletePolicy", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision),
			Response: wire.Deleted{}, Status: 200, Summary: "Delete a policy", Handler: policies.with(a.deletePolicy),
		},
		{
			Method: "POST", Path: policies.path + "/{id}/mode", Name: "setPolicyMode", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision),
			Request: wire.PolicyModeRequest{}, Response: wire.Policy{}, Status: 200, Summary: "Set a policy's mode to enforce, monitor or off", Handler: policies.with(a.setPolicyMode),
		},
		{
			Method: "GET", Path: policies.path + "/{id}/hits", Name: "getPolicyHits", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.PolicyHits{}, Status: 200, Summary: "Get a policy's denied and monitored requests by agent and scope", Handler: a.policyHits,
		},
		{
			Method: "GET", Path: "/api/v1/policy-hits", Name: "listPolicyHits", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.PolicyHitsList{}, Status: 200, Summary: "List the denied and monitored requests of each policy", Handler: a.listPolicyHits,
		},
	}
}

func showPolicy(p *identity.Policy) wire.Policy {
	return wire.Policy{
		ID: p.ID, Description: p.Description, Text: p.Text, Mode: p.Mode, Version: p.Version, ChangedBy: p.By,
		CreatedAt: p.Created, UpdatedAt: p.Updated, Revision: p.Revision,
	}
}

func (a *handlers) createPolicy(c *api.Call) error {
	var request wire.PolicyRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	p, err := api.PolicyOf(&request)
	if err != nil {
		return err
	}
	return policies.create(c, fsm.PutPolicy{Policy: p, IfAbsent: true})
}

func (a *handlers) replacePolicy(c *api.Call, current *identity.Policy) error {
	revision, err := pinRevision(c, current.Revision)
	if err != nil {
		return err
	}
	var request wire.PolicyRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	if request.ID != current.ID {
		return api.InvalidField("/id", "is %q; a policy's id can't change from %q", request.ID, current.ID)
	}
	p, err := api.PolicyOf(&request)
	if err != nil {
		return err
	}
	return policies.update(c, fsm.PutPolicy{Policy: p, IfRevision: revision})
}

func (a *handlers) setPolicyMode(c *api.Call, current *identity.Policy) error {
	revision, err := pinRevision(c, current.Revision)
	if err != nil {
		return err
	}
	var request wire.PolicyModeRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	if err := identity.ValidPolicyMode(request.Mode); err != nil {
		return err
	}
	return policies.update(c, fsm.SetPolicyMode{ID: current.ID, Mode: request.Mode, IfRevision: revision})
}

func (a *handlers) deletePolicy(c *api.Call, current *identity.Policy) error {
	revision, err := pinRevision(c, current.Revision)
	if err != nil {
		return err
	}
	deleted, result, err := api.Propose[*identity.Policy](c, fsm.DeletePolicy{ID: current.ID, IfRevision: revision})
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: deleted.ID, Known: true, Index: result.Index}, nil)
}
