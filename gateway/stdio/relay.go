package stdio

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/identity"
)

const (
	// lastAnswers is the time that open requests get after the agent's input has ended, as in a shell pipeline.
	lastAnswers = 10 * time.Second
	// maxAbandoned bounds the ids that stay blocked because the server may still respond to them.
	maxAbandoned = 1 << 16
)

// relay moves messages between the agent and the server.
type relay struct {
	*Options
	route    *guard.Route
	enforcer *mcp.Enforcer
	session  *session
	server   *child

	life     context.Context // the parent of all calls
	end      context.CancelCauseFunc
	failures chan error

	writing   sync.Mutex     // for Out
	admitting sync.Mutex     // no call starts during the wait for calls
	calls     sync.WaitGroup // until each is finished
	responses sync.WaitGroup // until each request has its response, except for subscriptions
	explained sync.WaitGroup // errors of ended calls that are being written

	// admitting guards these.
	opensURLs bool                          // the client has declared URL elicitation
	waiting   map[mcp.ID]context.CancelFunc // requests that wait for an approval

	cancellations sync.Map // from the id of an unanswered tasks/cancel to its chan mcp.Cancellation

	mu          sync.Mutex
	open        map[*request]struct{} // including those that watch a task
	pending     map[mcp.ID]*request   // the goroutine that removes one writes its response
	abandoned   map[mcp.ID]bool
	interrupted bool     // a stop has ended a call, which may still produce messages
	listChanges [][]byte // for a client that has sent initialize
}

func newRelay(o *Options, route *guard.Route, enforcer *mcp.Enforcer) *relay {
	r := &relay{
		Options: o, route: route, enforcer: enforcer, failures: make(chan error, 1),
		open: map[*request]struct{}{}, pending: map[mcp.ID]*request{}, abandoned: map[mcp.ID]bool{}, waiting: map[mcp.ID]context.CancelFunc{},
	}
	r.life, r.end = context.WithCancelCause(context.Background())
	r.session = &session{Tokens: o.Tokens, route: route, life: r.life, scopesChanged: make(chan struct{}, 1)}
	return r
}

func (r *relay) run(ctx context.Context) (code int, err error) {
	maintained := start(r.session.maintain)
	go r.announceScopes()
	serverDone := start(func() { readLines(r.server.out, r.MaxMessage, r.fromServer) })
	agentDone := start(func() {
		if drained, err := readAhead(r.life, r.In, r.MaxMessage, r.fromAgent); err != nil {
			r.fail(err)
			<-r.life.Done()
		} else if drained {
			await(start(r.responses.Wait), lastAnswers)
		}
	})
	const exited = "the MCP server has exited"
	select {
	case <-r.server.exited:
		await(serverDone, exitGrace) // its last responses may still be in the pipe
		r.endCalls(guard.CodeToolError, exited)
	case <-serverDone:
		r.endCalls(guard.CodeToolError, exited)
	case <-agentDone:
		r.endCalls(guard.CodeAgentLeft, "the agent has closed its input")
	case err = <-r.failures:
		r.endCalls(guard.CodeAgentLeft, "the connection to the agent has failed")
	case <-ctx.Done():
		r.endCalls(guard.CodeShutdown, "the gateway is shutting down")
	}
	code = r.server.end()
	await(start(r.explained.Wait), exitGrace)
	<-maintained
	return code, err
}

func start(work func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	return done
}

// endCalls returns when all calls have their outcome records. The first reason counts.
func (r *relay) endCalls(code identity.Code, reason string) {
	r.end(guard.Refuse(http.StatusBadGateway, code, "Deputy ended this call because %s; the tool may have run", reason))
	r.admitting.Lock()
	defer r.admitting.Unlock()
	r.calls.Wait()
}

// ended explains why a call must end, or returns nil.
func ended(c *mcp.Call) *guard.Refusal {
	if why, ok := errors.AsType[*guard.Refusal](context.Cause(c.Context())); ok {
		return why
	}
	return c.Ended()
}

func (r *relay) fail(err error) {
	select {
	case r.failures <- err:
	default:
	}
}

// write sends a message to the agent, unless a stop has ended the call by then. call may be nil.
func (r *relay) write(message []byte, call *guard.Call) bool {
	r.writing.Lock()
	defer r.writing.Unlock()
	if call != nil && call.Ended() != nil && call.Ended().Code == guard.CodeStopped {
		return false
	}
	if _, err := r.Out.Write(append(slices.Clip(message), '\n')); err != nil {
		r.fail(fmt.Errorf("writing to the agent: %w", err))
	}
	return true
}

// announceScopes makes the client reload its lists when a new token has other scopes.
func (r *relay) announceScopes() {
	for {
		select {
		case <-r.life.Done():
			return
		case <-r.session.scopesChanged:
		}
		r.mu.Lock()
		notifications := slices.Clone(r.listChanges)
		for _, q := range r.pending {
			notifications = append(notifications, mcp.ListChanges(&q.Request, nil)...)
		}
		r.mu.Unlock()
		for _, notification := range notifications {
			r.write(notification, nil)
		}
	}
}
