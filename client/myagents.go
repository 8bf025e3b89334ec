package client

import (
	"context"
	"net/http"

	"github.com/deputy-id/deputy/api/wire"
)

const myAgentsPath = "/api/v1/me/agents"

// MyAgents lists the agents that the user has delegated to, by name. The client's token is a sign-in or an ID token.
func (c *Client) MyAgents(ctx context.Context, l List) (*Page[wire.MyAgent], error) {
	return page[wire.MyAgent](ctx, c, myAgentsPath, l.query())
}

// TakeBack withdraws all delegations from the user to an agent. The user can consent again later.
func (c *Client) TakeBack(ctx context.Context, agent, reason string, options ...Option) (*wire.Kill, error) {
	return repeat[wire.Kill](ctx, c, at(myAgentsPath, agent, "revoke"), nil, wire.Reason{Reason: reason}, options...)
}

// ActivityPage is one part of a user's activity. It can be empty and still have a next page.
type ActivityPage struct {
	Page[wire.Activity]
	Complete bool // every node has answered
	Nodes    []wire.AuditNode
}

// MyActivity lists what an agent did for the user, newest first. An empty agent selects all agents.
func (c *Client) MyActivity(ctx context.Context, agent string, l List) (*ActivityPage, error) {
	var p wire.ActivityPage
	filter := AuditFilter{Agent: agent}
	answer, err := c.Do(ctx, &Request{Method: http.MethodGet, Path: "/api/v1/me/activity", Query: filter.add(l.query())}, &p)
	if err != nil {
		return nil, err
	}
	return &ActivityPage{Page[wire.Activity]{Items: p.Records, Next: answer.Next}, p.Complete, p.Nodes}, nil
}
