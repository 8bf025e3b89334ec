package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
)

func (a *handlers) policyHits(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	all := api.PolicyHits{Policy: id}
	nodes, complete, err := a.askForHits(c, id, func(h *api.PolicyHits) { all.Merge(h) })
	if err != nil {
		return err
	}
	if _, known := c.View().Policy(id); !known && all.Total.Sum() == 0 && complete {
		return api.NotFound("policy", id)
	}
	return c.Answer(fasthttp.StatusOK, showHits(&all, nodes, complete))
}

func (a *handlers) listPolicyHits(c *api.Call) error {
	all := map[string]*api.PolicyHits{}
	nodes, complete, err := a.askForHits(c, "", func(h *api.PolicyHits) {
		if all[h.Policy] == nil {
			all[h.Policy] = &api.PolicyHits{Policy: h.Policy}
		}
		all[h.Policy].Merge(h)
	})
	if err != nil {
		return err
	}
	list := wire.PolicyHitsList{Policies: []wire.PolicySummary{}, Nodes: nodes, Complete: complete}
	for id, h := range all {
		summary := wire.PolicySummary{PolicyID: id, Agents: int64(len(h.Agents)), Hits: wire.Hits(h.Total)}
		if p, known := c.View().Policy(id); known {
			summary.Mode = p.Mode
		}
		list.Policies = append(list.Policies, summary)
	}
	slices.SortFunc(list.Policies, func(a, b wire.PolicySummary) int { return strings.Compare(a.PolicyID, b.PolicyID) })
	return c.Answer(fasthttp.StatusOK, &list)
}

// askForHits asks every node, and goes on as if the request had come only then.
func (a *handlers) askForHits(c *api.Call, policy string, take func(*api.PolicyHits)) (nodes []wire.HitsNode, complete bool, err error) {
	var answers []api.NodeHits
	if err := a.AskSessions(c, func() { answers = a.PolicyHits.PolicyHits(context.Background(), policy) }); err != nil {
		return nil, false, err
	}
	if err := a.RereadState(c); err != nil {
		return nil, false, err
	}
	nodes, complete = []wire.HitsNode{}, true
	for i := range answers {
		n := &answers[i]
		nodes = append(nodes, wire.HitsNode{ID: n.ID, Replied: n.Error == "", Error: n.Error, Since: n.Since})
		complete = complete && n.Error == ""
		for j := range n.Hits {
			take(&n.Hits[j])
		}
	}
	return nodes, complete, nil
}

func showHits(h *api.PolicyHits, nodes []wire.HitsNode, complete bool) *wire.PolicyHits {
	shown := &wire.PolicyHits{
		PolicyID: h.Policy, Denied: h.Total.Denied, Monitored: h.Total.Monitored, Agents: []wire.AgentHits{},
		Others: wire.Hits(h.Others), Complete: complete, Nodes: nodes,
	}
	for name, a := range h.Agents {
		agent := wire.AgentHits{
			AgentID: name, LastAt: a.Last, Hits: wire.Hits(a.Total), Scopes: []wire.ScopeHits{}, OtherScopes: wire.Hits(a.Others),
		}
		for scope, n := range a.Scopes {
			agent.Scopes = append(agent.Scopes, wire.ScopeHits{Scope: scope, Hits: wire.Hits(*n)})
		}
		slices.SortFunc(agent.Scopes, func(x, y wire.ScopeHits) int {
			return cmp.Or(cmp.Compare(y.Denied+y.Monitored, x.Denied+x.Monitored), strings.Compare(x.Scope, y.Scope))
		})
		shown.Agents = append(shown.Agents, agent)
	}
	slices.SortFunc(shown.Agents, func(x, y wire.AgentHits) int {
		return cmp.Or(cmp.Compare(y.Denied+y.Monitored, x.Denied+x.Monitored), strings.Compare(x.AgentID, y.AgentID))
	})
	return shown
}
