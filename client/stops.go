package client

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/deputy-id/deputy/api/wire"
)

// KillPair stops an agent for one user. It refuses an empty kill.Principal, for which KillAgent stops the whole agent.
func (c *Client) KillPair(ctx context.Context, agent string, kill wire.KillRequest, dryRun bool, options ...Option) (*wire.Kill, error) {
	if kill.Principal == "" {
		return nil, errors.New("the principal is empty; use KillAgent to stop the agent for all users")
	}
	return c.KillAgent(ctx, agent, kill, dryRun, options...)
}

// ActivatePair lets a user consent to an agent again after KillPair. It revives no delegation or token.
func (c *Client) ActivatePair(ctx context.Context, agent, principal, reason string, options ...Option) (*wire.Change, error) {
	return write[wire.Change](ctx, c, http.MethodPost, at(agentsPath, agent, "principals", principal, "activate"), nil, wire.Reason{Reason: reason}, options...)
}

// Fence returns the progress of the stops at a log index, without waiting. Poll it until Fenced is true.
func (c *Client) Fence(ctx context.Context, index uint64) (*wire.Fence, error) {
	return get[wire.Fence](ctx, c, at("/api/v1/fences", strconv.FormatUint(index, 10)))
}

// Stops lists recent stops, newest first.
func (c *Client) Stops(ctx context.Context, l List) (*Page[wire.StopRecord], error) {
	return page[wire.StopRecord](ctx, c, "/api/v1/stops", l.query())
}
