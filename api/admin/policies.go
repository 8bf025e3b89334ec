package admin

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// Only an admin changes policies: whoever could turn one off could do all that it forbids. To those who provision and
// operate they are there to be read, as they are the ones who are asked why something was refused.
func (a *handlers) policyRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: policiesPath, Name: "createPolicy", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Request: wire.PolicyRequest{}, Response: wire.Policy{}, Status: 201, Summary: "Create a policy, which is in force at every node from the index of the answer on", Handler: a.createPolicy,
		},
		{
			Method: "GET", Path: policiesPath, Name: "listPolicies", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.Policy{}, Status: 200, Summary: "List policies by id", Handler: a.listPolicies,
		},
		{
			Method: "GET", Path: policiesPath + "/{id}", Name: "getPolicy", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Policy{}, Status: 200, Summary: "Get a policy", Handler: a.getPolicy,
		},
		{
			Method: "PUT", Path: policiesPath + "/{id}", Name: "replacePolicy", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision),
			Request: wire.PolicyRequest{}, Response: wire.Policy{}, Status: 200, Summary: "Replace text, description and mode of a policy", Handler: a.replacePolicy,
		},
		{
			Method: "DELETE", Path: policiesPath + "/{id}", Name: "deletePolicy", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision),
			Response: wire.Deleted{}, Status: 200, Summary: "Delete a policy", Handler: a.deletePolicy,
		},
		{
			Method: "POST", Path: policiesPath + "/{id}/mode", Name: "setPolicyMode", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision),
			Request: wire.PolicyModeRequest{}, Response: wire.Policy{}, Status: 200, Summary: "Enforce a policy, only count what it would deny, or turn it off", Handler: a.setPolicyMode,
		},
		{
			Method: "GET", Path: policiesPath + "/{id}/hits", Name: "getPolicyHits", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.PolicyHits{}, Status: 200, Summary: "What a policy has denied, or in mode monitor would have, by agent and scope", Handler: a.policyHits,
		},
		{
			Method: "GET", Path: "/api/v1/policy-hits", Name: "listPolicyHits", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.PolicyHitsList{}, Status: 200, Summary: "What each policy has denied, or would have", Handler: a.listPolicyHits,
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
	created, _, err := api.Propose[*identity.Policy](c, fsm.PutPolicy{Policy: p, IfAbsent: true})
	if err != nil {
		return err
	}
	c.SetETag(created.Revision)
	return c.Created(policiesPath, created.ID, showPolicy(created))
}

func (a *handlers) listPolicies(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	return api.AnswerList(c, c.View().Policies(c.QueryID("after"), limit+1), limit, showPolicy, func(p *identity.Policy) string { return p.ID })
}

// findPolicy finds the policy that the path names.
func findPolicy(c *api.Call) (*identity.Policy, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	p, ok := c.View().Policy(id)
	if !ok {
		return nil, api.NotFound("policy", id)
	}
	return p, nil
}

func (a *handlers) getPolicy(c *api.Call) error {
	p, err := findPolicy(c)
	if err != nil {
		return err
	}
	c.SetETag(p.Revision)
	return c.Answer(fasthttp.StatusOK, showPolicy(p))
}

// ifPolicyRevision is the revision that the policy must still have: the one that the client has seen, or else the one that
// this request was decided by.
func ifPolicyRevision(c *api.Call, current *identity.Policy) (uint64, error) {
	revision, err := c.IfRevision(current.Revision)
	return cmp.Or(revision, current.Revision), err
}

func (a *handlers) replacePolicy(c *api.Call) error {
	current, err := findPolicy(c)
	if err != nil {
		return err
	}
	revision, err := ifPolicyRevision(c, current)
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
	return a.answerPolicy(c, fsm.PutPolicy{Policy: p, IfRevision: revision})
}

func (a *handlers) setPolicyMode(c *api.Call) error {
	current, err := findPolicy(c)
	if err != nil {
		return err
	}
	revision, err := ifPolicyRevision(c, current)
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
	return a.answerPolicy(c, fsm.SetPolicyMode{ID: current.ID, Mode: request.Mode, IfRevision: revision})
}

func (a *handlers) answerPolicy(c *api.Call, body fsm.Body) error {
	changed, _, err := api.Propose[*identity.Policy](c, body)
	if err != nil {
		return err
	}
	c.SetETag(changed.Revision)
	return c.Answer(fasthttp.StatusOK, showPolicy(changed))
}

func (a *handlers) deletePolicy(c *api.Call) error {
	current, err := findPolicy(c)
	if err != nil {
		return err
	}
	revision, err := ifPolicyRevision(c, current)
	if err != nil {
		return err
	}
	deleted, result, err := api.Propose[*identity.Policy](c, fsm.DeletePolicy{ID: current.ID, IfRevision: revision})
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: deleted.ID, Known: true, Index: result.Index}, nil)
}

const policiesPath = "/api/v1/policies"
