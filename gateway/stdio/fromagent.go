package stdio

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/identity"
)

// request is a request that has been admitted.
type request struct {
	*mcp.Call
	answered chan struct{}
}

// fromAgent handles one message at a time, so the server receives them in order.
func (r *relay) fromAgent(l line) bool {
	m, refusal := r.parse(l)
	unreadable := refusal != nil && m.Method == ""
	if refusal == nil {
		refusal = r.forwardOrWait(m)
	}
	switch {
	case refusal == nil:
	case m.IsRequest() || unreadable:
		r.write(refusal.Response(m), nil)
	default: // JSON-RPC has no response to a notification or a response
		r.Logger.Warn("the agent's message was not forwarded", "reason", refusal.Message)
	}
	return r.life.Err() == nil
}

func (r *relay) parse(l line) (*mcp.Message, *mcp.Refusal) {
	switch {
	case l.tail != nil:
		return mcp.Salvage(l.data, l.tail), r.tooLarge("the message")
	case bytes.IndexByte(l.data, '\r') >= 0: // Python and Java end a line there, and would run a message that is nested in this one
		return mcp.Salvage(l.data, nil), mcp.Refused(guard.Invalid("the message contains a carriage return; write it on one line"))
	}
	return mcp.Parse(l.data)
}

func (r *relay) tooLarge(what string) *mcp.Refusal {
	return mcp.Refused(guard.Refuse(http.StatusRequestEntityTooLarge, identity.CodeTooLarge, "%s exceeds %d bytes; use less data, or raise --max-message-mib", what, r.MaxMessage))
}

func (r *relay) admit(m *mcp.Message) (*mcp.Call, *mcp.Refusal) {
	if r.life.Err() != nil {
		return nil, mcp.Refused(guard.Refuse(http.StatusServiceUnavailable, identity.CodeDraining, "the gateway is shutting down; the tool was not called"))
	}
	caller, refused := r.session.caller(r.life)
	if refused != nil {
		return nil, mcp.Refused(refused)
	}
	r.mu.Lock()
	used := r.abandoned[m.ID] || r.pending[m.ID] != nil || r.waiting[m.ID] != nil
	r.mu.Unlock()
	if used && m.IsRequest() { // it could collect the result of a stopped call
		return nil, mcp.UsedID(m.ID)
	}
	return r.enforcer.Admit(mcp.Peer{Caller: caller, Session: "stdio", OpensURLs: r.opensURLs}, m, func(request *guard.Request) (*guard.Call, *guard.Refusal) {
		return r.route.Admit(r.life, request)
	})
}

// forward needs the lock admitting.
func (r *relay) forward(m *mcp.Message) *mcp.Refusal {
	call, refusal := r.admit(m)
	if refusal != nil {
		return refusal
	}
	if !m.IsRequest() {
		if r.server.write(call.Context(), m.Data) == nil {
			call.Delivered()
		}
		call.Finish(guard.Outcome{})
		return nil
	}
	q := &request{call, make(chan struct{})}
	r.mu.Lock()
	if r.open[q], r.pending[m.ID] = struct{}{}, q; !m.Listens() {
		r.responses.Add(1)
	}
	r.mu.Unlock()
	if r.server.write(call.Context(), m.Data) == nil || !r.take(q, false) {
		r.calls.Go(func() { r.follow(q) })
		return nil
	}
	why := cmp.Or(ended(call), guard.Refuse(http.StatusServiceUnavailable, guard.CodeToolUnreachable, "the MCP server has closed its input; restart it"))
	call.Finish(guard.Outcome{Code: why.Code})
	r.responded(q)
	r.remove(q)
	return mcp.Refused(why)
}

// follow finishes a request that has reached the server. It never waits for the agent, which could thereby delay a receipt.
func (r *relay) follow(q *request) {
	defer r.remove(q)
	select {
	case <-q.answered:
	case <-q.Settled():
	case <-q.Context().Done():
	}
	switch taken, why := r.take(q, true), ended(q.Call); {
	case !taken:
		<-q.answered
	case why == nil: // the agent has cancelled it
		r.responded(q)
	default:
		r.explained.Go(func() {
			r.write(mcp.Refused(why).Response(&q.Request), nil)
			r.responded(q)
		})
		q.Interrupt(why, 0, r.send)
		return
	}
	q.Watch(0, r.send)
}

func (r *relay) send(ctx context.Context, m *mcp.Message) mcp.Cancellation {
	response := make(chan mcp.Cancellation, 1)
	if m.IsRequest() {
		r.cancellations.Store(m.ID, response)
		defer r.cancellations.Delete(m.ID)
	} else {
		response <- mcp.Accepted
	}
	if r.server.write(ctx, m.Data) != nil {
		return mcp.NotAccepted
	}
	select {
	case result := <-response:
		return result
	case <-ctx.Done():
		return mcp.NotAccepted
	}
}

// take reports whether the caller is the first to end a pending request. It must then call responded.
func (r *relay) take(q *request, abandon bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := q.Request.ID
	if r.pending[id] != q {
		return false
	}
	if delete(r.pending, id); abandon {
		if r.abandoned[id] = true; len(r.abandoned) > maxAbandoned {
			r.fail(fmt.Errorf("more than %d requests were cancelled; restart this MCP server", maxAbandoned))
		}
	}
	return true
}

func (r *relay) responded(q *request) {
	if !q.Request.Listens() {
		r.responses.Done()
	}
}

func (r *relay) remove(q *request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interrupted = r.interrupted || q.interrupted()
	delete(r.open, q)
}

func (q *request) interrupted() bool { return q.Stopped() && !q.Request.Listens() }
