package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/deputy-id/deputy/api/wire"
)

const (
	// checkInEvery is the longest pause between check-ins, and the time that a node has for the first attempt.
	// A gateway checks in where it follows the stream, so it leaves a paused node within twice this time.
	checkInEvery = 500 * time.Millisecond
	// registerWait bounds a registration, which is a replicated write.
	registerWait = 3 * time.Second
)

// checkIn is a completed check-in at one node.
type checkIn struct {
	node    int
	sent    wire.GatewayCheckIn
	granted grantedLease
}

// renew checks in until ctx ends.
func (g *GatewayValidator) renew(ctx context.Context) {
	v := g.validator
	failed, periodic := 0, true
	for ctx.Err() == nil {
		limit := checkInEvery
		if failed > 0 {
			limit = maxQuestion // the network may just be slow
		}
		c, err := g.checkInAnywhere(ctx, limit)
		if err == nil {
			err = v.take(ctx, c.granted, limit)
		}
		v.noteRenewal(err)
		var wait time.Duration
		if err == nil {
			failed, wait = 0, g.pauseAfter(c, periodic)
		} else {
			v.logger.Debug("checking in", "error", err)
			failed++
			wait = minQuestion << min(failed, leaseBackoff)
		}
		select {
		case <-time.After(wait):
			periodic = wait > 0
		case <-g.due:
			periodic = false
		case <-ctx.Done():
		}
	}
}

// Deregister reports the last counts and removes the process from the cluster. Call it once, after Run has returned and all calls are closed.
func (g *GatewayValidator) Deregister(ctx context.Context) error {
	nodes := g.validator.client
	_, _ = g.checkInAt(ctx, int(nodes.preferred.Load()), checkInEvery) // a failure can only lower a receipt's counts
	return nodes.DeregisterGateway(ctx, g.registration.Instance)
}

// pauseAfter returns the time until the next check-in.
func (g *GatewayValidator) pauseAfter(c *checkIn, periodic bool) time.Duration {
	wanted := g.wanted.Load()
	if periodic { // a check-in event can be lost between two streams
		wanted = max(wanted, c.granted.Index)
	}
	next := g.enforcer.CheckIn(c.granted.Sequence)
	switch {
	case c.granted.Sequence < c.sent.Sequence: // the node lacks earlier counts, and has ignored the acknowledgement
		return minQuestion
	case c.sent.Acknowledged < min(wanted, next.Acknowledged):
		return 0
	case c.granted.Applied < wanted || len(next.Ended) > 0:
		return minQuestion
	}
	return min(max(c.granted.valid/leaseQuestions, minQuestion), checkInEvery)
}

// checkInAnywhere begins at the node of the stream. It moves on if that node fails or has used up half of its own lease:
// such a node is probably cut off from the leader, and misses stops.
func (g *GatewayValidator) checkInAnywhere(ctx context.Context, limit time.Duration) (*checkIn, error) {
	v := g.validator
	v.mu.Lock()
	first := v.node
	v.mu.Unlock()
	var best *checkIn
	var failure error
	for i := range v.client.addresses {
		c, err := g.checkInRegistered(ctx, (first+i)%len(v.client.addresses), limit)
		if err != nil {
			if !errors.As(failure, new(*Error)) { // a refusal explains more than a dead node
				failure = err
			}
			continue
		}
		if best == nil || c.granted.until > best.granted.until {
			best = c
		}
		if c.granted.valid >= g.usual/2 {
			break
		}
	}
	if best == nil {
		return nil, failure
	}
	if valid := best.granted.valid; valid > g.usual || valid < g.usual/2 {
		g.usual = valid
	}
	g.moveTo(first, best.node)
	return best, nil
}

// moveTo directs the stream and the client's other requests to the node that has granted a lease.
func (g *GatewayValidator) moveTo(from, to int) {
	v := g.validator
	v.client.preferred.Store(int64(to))
	v.mu.Lock()
	defer v.mu.Unlock()
	if from != to && v.node != to {
		if v.node = to; v.hangUp != nil {
			v.hangUp()
		}
	}
}

// checkInRegistered checks in at one node, and registers the process if that node does not know it.
func (g *GatewayValidator) checkInRegistered(ctx context.Context, node int, limit time.Duration) (*checkIn, error) {
	c, err := g.checkInAt(ctx, node, limit)
	if no, ok := errors.AsType[*Error](err); !ok || no.Status != http.StatusNotFound {
		return c, err
	}
	write, cancel := context.WithTimeout(ctx, registerWait)
	defer cancel()
	g.validator.client.preferred.Store(int64(node))
	if err := g.validator.client.RegisterGateway(write, g.registration); err != nil {
		return nil, fmt.Errorf("registering the gateway: %w", err)
	}
	return g.checkInAt(ctx, node, limit)
}

func (g *GatewayValidator) checkInAt(ctx context.Context, node int, limit time.Duration) (*checkIn, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c := &checkIn{node: node, sent: g.enforcer.CheckIn(g.sequences[node])}
	body, err := json.Marshal(&c.sent)
	if err != nil {
		return nil, err
	}
	path := at(gatewayRegistry, g.registration.Instance, "lease")
	if c.granted, err = g.validator.ask(ctx, g.validator.client.addresses[node], path, body); err != nil {
		return nil, err
	}
	g.sequences[node] = c.granted.Sequence
	return c, nil
}
