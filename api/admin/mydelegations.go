package admin

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) userRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: myDelegationsPath, Name: "listMyDelegations", Kind: api.KindRead, User: true, Query: append([]api.Param{activeParam}, api.Paging...),
			Response: []wire.Delegation{}, Status: 200, Summary: "List what I have lent to agents, by an ID token", Handler: a.myDelegations,
		},
		{
			Method: "POST", Path: myDelegationsPath, Name: "grantMyDelegation", Kind: api.KindWrite, User: true, Query: api.WriteQuery, Since: 2,
			Request: wire.ConsentRequest{}, Response: wire.Delegation{}, Status: 201, Summary: "Lend to an agent, by an ID token; this also gives consent again that I have withdrawn", Handler: a.grantMine,
		},
		{
			Method: "DELETE", Path: myDelegationsPath + "/{id}", Name: "withdrawMyDelegation", Kind: api.KindWrite, Kept: true, User: true, Query: api.ReasonQuery,
			Response: wire.Deleted{}, Status: 200, Summary: "Withdraw my consent, by an ID token: end the delegation and what rests on it", Handler: a.withdrawMine, Stops: a.stopMine,
		},
	}
}

// What users do for themselves. They are known by an ID token of a trusted issuer and see their own delegations and
// nothing else: those of others are not there.

const myDelegationsPath = "/api/v1/me/delegations"

func (a *handlers) myDelegations(c *api.Call) error {
	return a.answerDelegations(c, "", c.Caller().User.Principal)
}

// grantMine has a user lend for themselves, which nobody but they and an admin may do once they have withdrawn consent.
func (a *handlers) grantMine(c *api.Call) error {
	var request wire.ConsentRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	if who := c.Caller().User; !who.Allows(c.View().Settings().Issuer, request.AgentID) {
		return identity.Errorf(identity.CodeForbidden, "the ID token names who may act for its user, and agent %.64q is not among them", request.AgentID)
	}
	c.Audit.SetReason(request.Reason)
	lent := wire.DelegationRequest{
		PrincipalID: c.Caller().User.Principal, AgentID: request.AgentID, Scopes: request.Scopes,
		Duration: request.Duration, Reason: request.Reason, MaxHops: request.MaxHops,
	}
	byUser := c.Caller().User.Grant == nil
	if !byUser {
		lent.Origin = c.Caller().User.Issuer
	}
	return a.lend(c, &lent, true, byUser) // an identity provider does not lift what the user has withdrawn
}

// findMine returns the delegation that the path names, if the user has lent it.
func findMine(c *api.Call) (*identity.Delegation, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	delegation, ok := c.View().Delegation(id)
	if !ok || !identity.SamePerson(delegation.Principal, c.Caller().User.Principal) {
		return nil, api.NotFound("delegation", id)
	}
	return delegation, nil
}

func (a *handlers) stopMine(c *api.Call) (*api.Stop, error) {
	if _, err := findMine(c); err != nil {
		return &api.Stop{}, nil // the leader may know more
	}
	return a.stopDelegation(c)
}

func (a *handlers) withdrawMine(c *api.Call) error {
	if _, err := findMine(c); err != nil {
		return err
	}
	return a.withdrawDelegation(c)
}
