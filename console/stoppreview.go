package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

const (
	// stopPreviewTimeout keeps the button available while the cluster cannot count.
	stopPreviewTimeout = 3 * time.Second
	// stopPreviewSessions bounds the sessions that a preview counts.
	stopPreviewSessions = 500
)

// stopPreview is what a stop would affect. A nil part is unknown, or does not apply to the target.
type stopPreview struct {
	Target     stopTarget
	Reach      *wire.Kill
	Running    *client.SessionPage
	Session    *wire.SessionState
	Delegation *wire.Delegation
	Pairs      []stopTarget // some narrower stops of an agent
}

// previewStop fails only if the API refuses the target. An outage leaves parts unknown.
func previewStop(r *web.Request, t stopTarget) (p stopPreview, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), stopPreviewTimeout)
	defer cancel()
	p.Target = t
	switch t.Kind() {
	case "session":
		p.Session, err = inBackground(ctx, func() (*wire.SessionState, error) { return r.API.Session(ctx, t.Session) })()
	case "delegation":
		p.Delegation, err = r.API.Delegation(ctx, t.Delegation)
	default:
		err = p.count(ctx, r)
	}
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Status < http.StatusTooManyRequests {
		return p, err
	}
	return p, nil
}

func (p *stopPreview) count(ctx context.Context, r *web.Request) (err error) {
	t := p.Target
	running := inBackground(ctx, func() (*client.SessionPage, error) {
		return r.API.Sessions(ctx, client.SessionFilter{Agent: t.Agent, Principal: t.Principal, Active: true}, client.List{Limit: stopPreviewSessions})
	})
	if t.Kind() == "agent" {
		p.suggestPairs(ctx, r.API)
	}
	if r.Can(stoppers()...) {
		p.Reach, err = inBackground(ctx, func() (*wire.Kill, error) { return t.kill(ctx, r.API, wire.KillRequest{}, true) })()
	}
	p.Running, _ = running() // the page shows nil as unknown
	return err
}

func (p *stopPreview) suggestPairs(ctx context.Context, api *client.Client) {
	delegations, err := api.Delegations(ctx, client.DelegationFilter{Agent: p.Target.Agent, Active: true}, client.List{Limit: searchLimit})
	if err != nil {
		return // the page still has a field for the user
	}
	for _, d := range delegations.Items {
		if pair := (stopTarget{Agent: d.AgentID, Principal: d.PrincipalID}); !slices.Contains(p.Pairs, pair) {
			p.Pairs = append(p.Pairs, pair)
		}
	}
}

// inBackground starts a read, and returns a function that waits for it until the context ends.
// A context alone cannot interrupt an in-process call that waits for another node.
func inBackground[T any](ctx context.Context, read func() (T, error)) func() (T, error) {
	var value, none T
	done := make(chan error, 1)
	go func() {
		defer func() {
			if broken := recover(); broken != nil { // as in a handler, it must not end the node
				done <- fmt.Errorf("panic of type %T: %s", broken, debug.Stack())
			}
		}()
		var err error
		value, err = read()
		done <- err
	}()
	return func() (T, error) {
		select {
		case err := <-done:
			return value, err
		case <-ctx.Done():
			if len(done) == 0 {
				return none, ctx.Err()
			}
			err := <-done
			return value, err
		}
	}
}
