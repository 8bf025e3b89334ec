package mcp

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

const (
	// maxWatch bounds the wait for work that no agent is connected to. A task's own lifetime replaces it, up to maxTaskWatch.
	maxWatch     = time.Hour
	maxTaskWatch = 24 * time.Hour
	// cancelTimeout is the longest time that a server can delay the receipt of a stop.
	cancelTimeout = 2 * time.Second

	codeUnknownOutcome identity.Code = "unknown"
)

// Call is an admitted message. It stays open while the server may work on it, which can be longer than its connection lasts.
type Call struct {
	*guard.Call
	Request Message // only what a response needs, so that the body can be freed

	enforcer *Enforcer
	peer     Peer
	starts   need // zero unless the request can start a task
	runs     bool
	settled  chan struct{} // closed when nothing is left to cancel
	progress progress      // Enforcer.mu guards it
}

type progress struct {
	answered, settled bool
	code              identity.Code
	task              taskState // the running task that the call watches
}

type requestKey struct {
	owner   owner
	session string
	id      ID
}

func (p Peer) key(id ID) requestKey { return requestKey{ownerOf(p.Caller), p.Session, id} }

// Cancellation is a server's reaction to a cancellation.
type Cancellation int

// Only a task's cancellation can be confirmed, because a notification has no response.
const (
	NotAccepted Cancellation = iota
	Accepted
	Confirmed
)

// Cancellation interprets the response to tasks/cancel.
func (r *Reply) Cancellation() Cancellation {
	switch {
	case r.isError || !r.body.present():
		return NotAccepted
	case r.body.get("status").text() == "cancelled":
		return Confirmed
	}
	return Accepted
}

// Sender delivers a cancellation. If that is a request, it waits for the response.
type Sender func(context.Context, *Message) Cancellation

func newCall(e *Enforcer, peer Peer, m *Message) *Call {
	request := Message{ID: m.ID, Method: m.Method, version: m.version, cancels: m.cancels, changes: m.changes}
	return &Call{Request: request, enforcer: e, peer: peer, settled: make(chan struct{})}
}

// outlivesConnection is false where closing the connection cancels a request: over HTTP since 2026-07-28.
func (c *Call) outlivesConnection() bool {
	return c.Request.IsRequest() && (!c.Request.modern() || c.peer.Session != "")
}

// claimID refuses a second open request with one id in a session. A cancellation would reach only one of them.
func (c *Call) claimID() *Refusal {
	if !c.outlivesConnection() {
		return nil
	}
	e, key := c.enforcer, c.peer.key(c.Request.ID)
	e.mu.Lock()
	defer e.mu.Unlock()
	if c.peer.Session != "" && e.requests[key] != nil {
		return UsedID(c.Request.ID)
	}
	e.requests[key] = c
	return nil
}

// UsedID refuses a request whose id belongs to an unanswered one.
func UsedID(id ID) *Refusal {
	return &Refusal{Refusal: guard.Invalid("the server has not answered an earlier request with the id %s; use a new id", id), rpcCode: codeInvalidRequest}
}

// find returns the unanswered request with an id, or nil.
func (e *Enforcer) find(peer Peer, id ID) *Call {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c := e.requests[peer.key(id)]; c != nil && c.Call != nil {
		return c
	}
	return nil
}

// endSession closes the requests of a session that the server has deleted.
func (e *Enforcer) endSession(peer Peer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key, c := range e.requests {
		if key == peer.key(key.id) && c.Call != nil {
			c.settleLocked(guard.CodeAgentLeft)
		}
	}
}

func (c *Call) state() progress {
	c.enforcer.mu.Lock()
	defer c.enforcer.mu.Unlock()
	return c.progress
}

func (c *Call) settle(code identity.Code) {
	c.enforcer.mu.Lock()
	defer c.enforcer.mu.Unlock()
	c.settleLocked(code)
}

func (c *Call) settleLocked(code identity.Code) {
	if !c.progress.settled {
		close(c.settled)
	}
	c.progress.settled, c.progress.code = true, code
}

// Delivered notes that the server has accepted a notification. It closes a request that the agent has cancelled.
func (c *Call) Delivered() {
	if c.Request.Method != "notifications/cancelled" {
		return
	}
	if cancelled := c.enforcer.find(c.peer, c.Request.cancels); cancelled != nil {
		cancelled.settle(guard.CodeAgentLeft)
	}
}

// Answer notes the server's response. Call it before the agent can see the response.
func (c *Call) Answer(reply *Reply) {
	e := c.enforcer
	switch {
	case c.Request.Method == "tasks/result" && !reply.isError:
		e.endTask(c.Caller, c.Request.task, reply.code)
	case c.Request.Method == "tasks/cancel" && !reply.isError:
		e.endTask(c.Caller, c.Request.task, guard.CodeAgentLeft)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if c.progress.answered {
		return
	}
	c.progress.answered = true
	c.releaseID()
	if !c.adopt(reply.task) {
		c.settleLocked(cmp.Or(reply.code, reply.task.code))
	}
}

// adopt makes the call the watcher of a running task. A poll adopts a task that started at another gateway process.
func (c *Call) adopt(state taskState) bool {
	if state.id == "" || len(state.id) > maxName || !c.startsTasks() && c.Request.Method != "tasks/get" {
		return false
	}
	tasks, key := &c.enforcer.tasks, keyOfTask(c.Caller, state.id)
	t := tasks.byKey[key]
	if t == nil || c.startsTasks() {
		t = &task{origin: c.origin()}
		tasks.put(key, t)
	}
	if state.over || t.watcher != nil || c.progress.settled {
		return false
	}
	t.watcher, c.progress.task = c, state
	return true
}

func (c *Call) releaseID() {
	if key := c.peer.key(c.Request.ID); c.enforcer.requests[key] == c {
		delete(c.enforcer.requests, key)
	}
}

// forget removes the call from the enforcer's tables.
func (c *Call) forget() {
	c.enforcer.mu.Lock()
	defer c.enforcer.mu.Unlock()
	c.releaseID()
	c.settleLocked(c.progress.code)
	if id := c.progress.task.id; id != "" {
		if t := c.enforcer.tasks.byKey[keyOfTask(c.Caller, id)]; t != nil && t.watcher == c {
			t.watcher, t.stopped = nil, c.Stopped()
		}
	}
}

// Stopped reports whether a stop has ended the call.
func (c *Call) Stopped() bool {
	why := c.Ended()
	return why != nil && why.Code == guard.CodeStopped
}

// Finish records the outcome. Each call ends with exactly one of Finish, Interrupt and Watch.
func (c *Call) Finish(o guard.Outcome) {
	c.forget()
	c.Call.Finish(o)
}

// Settled is closed when the work has ended, or the agent has cancelled it.
func (c *Call) Settled() <-chan struct{} { return c.settled }

// Watch keeps the call open until its work ends, and cancels the work at a stop. status is that of the HTTP response, or 0.
func (c *Call) Watch(status int, send Sender) {
	c.EndAtShutdown()
	if c.Detach() {
		select {
		case <-c.settled:
		case <-c.Context().Done():
		case <-time.After(cmp.Or(c.state().task.ttl, maxWatch)):
		}
	}
	switch state, why := c.state(), c.Ended(); {
	case state.settled:
		c.Finish(guard.Outcome{Code: state.code, Status: status})
	case why != nil && (why.Code == guard.CodeStopped || why.Code == guard.CodeLeaseLost):
		result := c.cancel(why, send) // without a confirmation, the work may have ended long ago
		c.Finish(guard.Outcome{Code: why.Code, Status: status, Interrupted: true, AskedToCancel: result != NotAccepted, Unknown: result != Confirmed})
	default: // the agent may collect the result through another gateway
		c.Finish(guard.Outcome{Code: codeUnknownOutcome, Status: status})
	}
}

// Interrupt asks the server to cancel the call's request or task, and finishes the call.
func (c *Call) Interrupt(why *guard.Refusal, status int, send Sender) {
	c.Finish(guard.Outcome{Code: why.Code, Status: status, Interrupted: true, AskedToCancel: c.cancel(why, send) != NotAccepted})
}

func (c *Call) cancel(why *guard.Refusal, send Sender) Cancellation {
	if c.Request.Method == "initialize" { // MCP forbids cancelling it
		return NotAccepted
	}
	ctx, cancel := context.WithTimeout(context.Background(), cancelTimeout)
	defer cancel()
	return send(ctx, c.cancellation(why))
}

// ownMeta is the member _meta in the gateway's own requests.
const ownMeta = `"_meta":{"` + metaVersion + `":"` + revision + `","io.modelcontextprotocol/clientInfo":{"name":"deputy-gateway","version":"1"},` +
	`"io.modelcontextprotocol/clientCapabilities":{"extensions":{"io.modelcontextprotocol/tasks":{}}}}`

func (c *Call) cancellation(why *guard.Refusal) *Message {
	m := &Message{Method: "notifications/cancelled", version: c.Request.version, task: c.state().task.id}
	if m.task == "" {
		m.Data = fmt.Appendf(nil, `{"jsonrpc":"2.0","method":%q,"params":{"requestId":%s,"reason":%s}}`, m.Method, c.Request.ID, quote(why.Message))
		return m
	}
	meta := ""
	if m.modern() {
		meta = "," + ownMeta
	}
	m.Method, m.ID = "tasks/cancel", ID(quote(c.ID))
	m.Data = fmt.Appendf(nil, `{"jsonrpc":"2.0","id":%s,"method":%q,"params":{"taskId":%s%s}}`, m.ID, m.Method, quote(m.task), meta)
	return m
}
