package stdio

import (
	"context"
	"fmt"
	"net/http"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/mcp"
)

func (r *relay) fromServer(l line) bool {
	if l.tail != nil {
		m, refusal := mcp.Salvage(l.data, l.tail), r.tooLarge("the MCP server's message")
		if r.Logger.Warn(refusal.Message); m.Method != "" {
			r.decline(m, refusal)
			return true
		}
		l.data = refusal.Response(&mcp.Message{ID: m.ID, Method: "unknown"})
	}
	for data := range mcp.Split(l.data) {
		switch reply, ok := mcp.ReadReply(data); {
		case !ok || reply.Method == "" && reply.ID == "":
			r.printStray(l.data)
			return true
		case reply.Method == "":
			r.respond(&reply)
		case !r.notify(&reply):
			r.decline(&mcp.Message{ID: reply.ID, Method: reply.Method},
				mcp.Refused(guard.Refuse(http.StatusForbidden, guard.CodeStopped, "the agent's session has ended; restart this MCP server")))
		}
	}
	return true
}

// printStray logs output that is not MCP, such as a banner. It would break the client's parser.
func (r *relay) printStray(text []byte) {
	r.Logger.Warn("the server's output is not an MCP message", "text", fmt.Sprintf("%.200s", text))
}

// respond drops a response that no request waits for.
func (r *relay) respond(reply *mcp.Reply) {
	if waiting, ok := r.cancellations.LoadAndDelete(reply.ID); ok {
		waiting.(chan mcp.Cancellation) <- reply.Cancellation()
		return
	}
	r.mu.Lock()
	q := r.pending[reply.ID]
	delete(r.abandoned, reply.ID)
	if q != nil && q.Request.Method == "initialize" {
		r.listChanges = mcp.ListChanges(&q.Request, reply)
	}
	r.mu.Unlock()
	if q == nil || q.AwaitLease() != nil || !r.take(q, false) {
		return
	}
	defer r.responded(q)
	data := r.enforcer.Filter(q.Caller, reply)
	q.Answer(reply)
	close(q.answered)
	if !r.write(data, q.Call.Call) {
		r.write(mcp.Refused(q.Ended()).Response(&q.Request), nil)
	}
}

// notify passes on a notification or request of the server, and reports whether it did.
func (r *relay) notify(reply *mcp.Reply) bool {
	for {
		call := r.carrier(reply)
		if call == nil {
			return false
		}
		// Each further round has one open call less.
		if call.AwaitLease() == nil {
			data := r.enforcer.Filter(call.Caller, reply)
			return data != nil && r.carrier(reply) != nil && r.write(data, call)
		}
	}
}

// carrier returns an open call whose token allows the message, or nil. On a pipe, logs and requests do not name their call.
// After a stop, any of them could come from a stopped call, so even a new token does not receive them.
func (r *relay) carrier(reply *mcp.Reply) (call *guard.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for q := range r.open {
		if r.interrupted = r.interrupted || q.interrupted(); q.Context().Err() == nil {
			call = q.Call.Call // it may continue after its token has expired
		}
	}
	if r.interrupted && !reply.Impersonal() {
		return nil
	}
	if watch := r.session.current.Load().watch; watch.Context().Err() == nil {
		return watch
	}
	return call
}

// decline answers a server's request that the agent will not see.
func (r *relay) decline(m *mcp.Message, refusal *mcp.Refusal) {
	if m.IsRequest() {
		ctx, cancel := context.WithTimeout(r.life, exitGrace)
		defer cancel()
		_ = r.server.write(ctx, refusal.Response(m)) // the server has a timeout of its own
	}
}
