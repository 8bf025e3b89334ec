package api

import (
	"encoding/json"
	"net/url"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
)

// ConsentsPath receives the user's answer on the consent page.
const ConsentsPath = "/api/v1/me/consents"

// fillConsent records what the user allowed. It reads the request and the result, because the handler may have run on another node.
func (c *Call) fillConsent(r *audit.Record) {
	var decision wire.ConsentDecision
	if json.Unmarshal(c.ctx.PostBody(), &decision) != nil {
		return
	}
	query, _ := url.ParseQuery(decision.Query) // a malformed query names no client
	if agent, ok := c.view.OAuthClient(query.Get(formClientID)); ok {
		r.Agent = agent.Name
	}
	result, _ := c.outcome.body.(wire.ConsentResult)
	if relayed := c.outcome.relayed; relayed != nil && json.Unmarshal(relayed.body, &result) != nil {
		return
	}
	if r.Delegation = result.DelegationID; r.Delegation != "" {
		r.Target = "delegations/" + r.Delegation
	} else if result.Redirect != "" {
		r.Decision, r.Detail = audit.Denied, "the request was cancelled or invalid"
	}
	if d, ok := c.api.FSM.View().Delegation(r.Delegation); ok {
		r.Scope, r.Expires = string(d.Scopes), d.Expires
	}
}
