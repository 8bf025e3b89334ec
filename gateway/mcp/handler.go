package mcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/upstream"
	"github.com/deputy-id/deputy/identity"
)

// Options configure a route of kind mcp. Route, Upstream and Key are required.
type Options struct {
	Route    *guard.Route
	Upstream *upstream.Upstream
	Rules    Rules
	MaxBody  int64  // bytes of a request; 0: 1 MiB
	Key      []byte // seals the ids of sessions, events and tasks; gateways with the same key accept each other's
	Logger   *slog.Logger
}

type handler struct {
	*Enforcer
	upstream *upstream.Upstream
	maxBody  int64
	logger   *slog.Logger
}

// NewHandler serves an endpoint of the Streamable HTTP transport. The caller checks the path, Host and Origin.
func NewHandler(o Options) (http.Handler, error) {
	if o.Route == nil || o.Upstream == nil || len(o.Key) < sealBytes {
		return nil, errors.New("an MCP handler needs a route, an upstream and a key of at least 16 bytes")
	}
	e, err := NewEnforcer(o.Route, o.Rules)
	if err != nil {
		return nil, err
	}
	e.key, e.parameters = o.Key, &paramHeaders{}
	return &handler{e, o.Upstream, cmp.Or(o.MaxBody, wire.MaxCallArguments), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}, nil
}

// exchange is one HTTP request with its response.
type exchange struct {
	*handler
	request *http.Request
	agent   agentWriter
	peer    Peer
	message *Message // empty for GET and DELETE
	call    *Call

	version, resumeAfter string
	params               map[string]string // the checked Mcp-Param-* headers
	reserved             int               // bytes of the request's body

	in        *buffer
	problem   *guard.Refusal // why the gateway refused the rest of a stream
	answered  bool           // the server's response has arrived
	delivered bool           // an event with that response was written
	resumable atomic.Bool    // the stream has event ids
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	caller, refused := h.route.Authenticate(r)
	if refused != nil {
		Refused(refused).write(w, &Message{})
		return
	}
	x := &exchange{handler: h, request: r, agent: agentWriter{ResponseWriter: w}, peer: Peer{Caller: caller}, version: r.Header.Get(headerVersion)}
	defer func() {
		h.route.Release(caller, x.reserved)
		x.in.release()
	}()
	refusal := x.read()
	if refusal == nil {
		refusal = x.serveOrWait()
	} else {
		h.route.Count(refusal.Refusal)
	}
	if refusal != nil {
		refusal.write(w, cmp.Or(x.message, &Message{}))
	}
}

// read checks the request's form.
func (x *exchange) read() *Refusal {
	r := x.request
	for _, name := range []string{headerVersion, headerSession, headerLastEvent} {
		if len(r.Header[name]) > 1 {
			return mismatch(name)
		}
	}
	switch {
	case strings.Contains(x.version, ",") || x.peer.Caller.Exposes(x.version):
		return mismatch(headerVersion)
	case r.Method == http.MethodPost:
		if refusal := x.readMessage(); refusal != nil {
			return refusal
		}
	case x.version >= revision, r.Method != http.MethodGet && r.Method != http.MethodDelete:
		x.agent.Header().Set("Allow", http.MethodPost)
		return Refused(guard.Refuse(http.StatusMethodNotAllowed, identity.CodeMethodNotAllowed, "send MCP messages with POST"))
	case r.ContentLength != 0:
		return Refused(guard.Invalid("%s takes no body; send MCP messages with POST", r.Method))
	default:
		x.message = &Message{}
	}
	if x.message.modern() {
		return x.checkParamHeaders()
	}
	return x.unsealHeaders()
}

func (x *exchange) readMessage() (refusal *Refusal) {
	if refused := checkEncoding(x.request.Header); refused != nil {
		return Refused(refused)
	}
	body, refused := x.route.ReadBody(x.peer.Caller, x.request, x.maxBody)
	if refused != nil {
		return Refused(refused)
	}
	x.reserved = cap(body)
	if x.message, refusal = Parse(body); refusal != nil {
		return refusal
	}
	return checkMirrors(x.request.Header, x.message)
}

func (x *exchange) unsealHeaders() *Refusal {
	var ok bool
	if sealed := x.request.Header.Get(headerSession); sealed != "" {
		if x.peer.Session, ok = x.unseal(x.peer.Caller, sealSession, sealed); !ok {
			_, x.peer.OpensURLs = x.unseal(x.peer.Caller, sealURLSession, sealed)
		}
		if !ok && !x.peer.OpensURLs { // a 404 makes the client start a new session
			return Refused(guard.Refuse(http.StatusNotFound, identity.CodeNotFound, "this agent and user have no such MCP session; send initialize without Mcp-Session-Id"))
		}
	}
	if sealed := x.request.Header.Get(headerLastEvent); sealed != "" && x.request.Method == http.MethodGet {
		if x.resumeAfter, ok = x.unseal(x.peer.Caller, sealEvent, sealed); !ok {
			return Refused(guard.Invalid("this agent and user have received no such event; open the stream without Last-Event-ID"))
		}
	}
	return nil
}

// serveOrWait gives a call that waits for its approval a second attempt.
func (x *exchange) serveOrWait() *Refusal {
	sealed := *x.message
	refusal := x.serve()
	if !refusal.Waits(&sealed) {
		return refusal
	}
	if x.route.AwaitApproval(x.request.Context(), x.peer.Caller, refusal.Pending()); x.request.Context().Err() != nil {
		return refusal // the approval stays for the agent's next call
	}
	*x.message = sealed
	return x.serve()
}

// serve admits and forwards the request. It returns a refusal if no response has begun.
func (x *exchange) serve() (refusal *Refusal) {
	var forwarded *upstream.Call
	x.call, refusal = x.Admit(x.peer, x.message, func(request *guard.Request) (_ *guard.Call, refused *guard.Refusal) {
		request.Listening = request.Listening || x.request.Method == http.MethodGet
		// The call's context must survive the request's, because a stop has to find work that continues.
		if forwarded, refused = x.upstream.Admit(context.WithoutCancel(x.request.Context()), request); refused != nil {
			return nil, refused
		}
		return forwarded.Call, nil
	})
	if refusal != nil {
		return refusal
	}
	x.agent.outlivesAgent = x.call.runs && x.call.outlivesConnection()
	connection, hangUp := context.WithCancel(x.call.Context())
	defer hangUp()
	defer context.AfterFunc(x.request.Context(), func() {
		x.linger(connection)
		hangUp()
	})()
	result := forwarded.Forward(&x.agent, x.request, &upstream.Exchange{
		Context: connection, Body: x.message.Data, Header: x.setHeaders, Response: x.inspect, LastEvent: x.lastEvent,
	})
	x.conclude(result)
	if result.Refusal != nil {
		return Refused(result.Refusal)
	}
	return nil
}

// linger runs when the agent has disconnected. An earlier server continues the call, so the gateway reads on to learn its outcome.
// A resumable stream must close instead, because a server lets only one connection have it.
func (x *exchange) linger(connection context.Context) {
	if !x.agent.outlivesAgent || x.resumable.Load() {
		return
	}
	x.call.EndAtShutdown()
	select {
	case <-x.call.settled:
	case <-connection.Done():
	case <-time.After(maxWatch):
		x.call.Cancel(guard.ErrTimeout)
	}
}

// conclude finishes the call, or leaves it to a goroutine, so that the agent's response does not wait for the server.
func (x *exchange) conclude(result upstream.Result) {
	c, outcome := x.call, result.Outcome
	state, why := c.state(), c.Ended()
	running := x.agent.outlivesAgent && result.Sent && !state.answered && result.Status < http.StatusMultipleChoices
	switch {
	case state.task.id != "", running && why == nil && x.resumable.Load():
		go c.Watch(result.Status, x.sender())
		return
	case running && (why != nil || !state.settled):
		go c.Interrupt(cmp.Or(why, guard.Refuse(0, guard.CodeToolError, "the gateway has lost the response")), result.Status, x.sender())
		return
	case state.answered && (x.delivered || why == nil):
		outcome.Code = state.code
	case why == nil && outcome.Code != "" && x.request.Context().Err() != nil, why == nil && state.settled:
		outcome.Code = guard.CodeAgentLeft
	case c.runs:
		outcome.Code = cmp.Or(outcome.Code, guard.CodeToolError)
	}
	if result.Status/100 == 2 {
		if c.Delivered(); x.request.Method == http.MethodDelete && x.peer.Session != "" {
			x.endSession(x.peer)
		}
	}
	outcome.Interrupted = outcome.Interrupted && !state.answered
	c.Finish(outcome)
}

// setHeaders replaces all Mcp-* headers with checked values.
func (x *exchange) setHeaders(h http.Header) {
	for name := range h {
		if strings.HasPrefix(name, "Mcp-") || strings.HasPrefix(name, "Content-") || name == headerLastEvent || name == "Range" {
			delete(h, name)
		}
	}
	h["Accept-Encoding"] = []string{"identity"}
	setNonEmpty(h, headerVersion, x.version)
	setNonEmpty(h, headerSession, x.peer.Session)
	setNonEmpty(h, headerLastEvent, x.resumeAfter)
	if x.request.Method == http.MethodPost {
		setMirrors(h, x.message)
	}
	for name, text := range x.params {
		h[name] = []string{text}
	}
}

func setNonEmpty(h http.Header, name, text string) {
	if text != "" {
		h[name] = []string{text}
	}
}

// ownHeaders returns the headers for a message of the gateway's own.
func ownHeaders(m *Message, version, session string) http.Header {
	h := http.Header{"Accept": {typeJSON + ", " + typeEvents}, "Accept-Encoding": {"identity"}}
	setNonEmpty(h, headerVersion, version)
	setNonEmpty(h, headerSession, session)
	setMirrors(h, m)
	return h
}

// sender does not refer to the exchange, whose buffers are released.
func (x *exchange) sender() Sender {
	h, c, version := x.handler, x.call, x.version
	return func(ctx context.Context, m *Message) Cancellation {
		header := ownHeaders(m, version, c.peer.Session)
		upstream.Identify(header, c.Call)
		result := NotAccepted
		err := h.upstream.Ask(ctx, header, m.Data, func(response *http.Response) error {
			if response.StatusCode/100 != 2 {
				return fmt.Errorf("status %d", response.StatusCode)
			}
			in := h.newBuffer(ctx, c.Caller, response.Body)
			defer in.release()
			if !m.IsRequest() {
				_, _ = in.readAll(response.ContentLength) // a server may drop the message if its connection closes early
				result = Accepted
				return nil
			}
			reply, err := firstResponse(in, response)
			result = reply.Cancellation()
			return err
		})
		if result == NotAccepted {
			h.logger.Warn("the MCP server did not accept a cancellation", "call", c.ID, "error", err)
		}
		return result
	}
}
