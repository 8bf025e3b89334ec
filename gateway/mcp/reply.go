package mcp

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// maxListTTL is the longest time that a client may cache a filtered list, in milliseconds.
const maxListTTL = 60000

// Reply is a response, request or notification from a server.
type Reply struct {
	ID     ID
	Method string // "" in a response

	call    *Call // that the reply belongs to; may be nil
	data    []byte
	body    value // result or params
	isError bool
	code    identity.Code
	task    taskState
}

// Split yields a server's message, or each message of a batch, which revision 2025-03-26 allows.
func Split(data []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		root := valueOf(data)
		if root.kind() != '[' || !root.whole() {
			yield(data)
			return
		}
		root.elements(func(message value) bool { return yield(message.raw) })
	}
}

// ReadReply returns false unless data is one JSON object. The reply refers to data.
func ReadReply(data []byte) (Reply, bool) {
	r, root := Reply{data: data}, valueOf(data)
	end := root.at + 1
	for name, member := range root.members {
		switch end = member.at + len(member.raw); string(name) {
		case "id":
			r.ID = member.id()
		case "method":
			r.Method = member.text()
		case "result", "params":
			if member.present() {
				r.body = member
			}
		case "error":
			if r.isError = member.present(); r.isError {
				r.code = guard.CodeToolError
			}
		}
	}
	return r, root.kind() == '{' && valueOf(data[end:]).is("}")
}

// filter edits one reply for one caller.
type filter struct {
	*Enforcer
	caller  *guard.Caller
	edits   edits
	call    *Call
	created string // the id of a task that call has just started
}

// Filter returns the reply as the caller may see it, or nil. It must precede Call.Answer.
func (e *Enforcer) Filter(caller *guard.Caller, r *Reply) []byte {
	f := filter{Enforcer: e, caller: caller, call: r.call}
	switch r.Method {
	case "":
		f.result(r)
		return f.edits.apply(r.data)
	case "notifications/resources/updated":
		if !f.shows(e.resources.uriScope(r.body.get("uri").text())) {
			return nil
		}
	case "notifications/tasks", "notifications/tasks/status":
		if t, _ := e.findTask(caller, f.task(r.body).id); t.stopped {
			return nil
		}
	case "notifications/subscriptions/acknowledged":
		for id := range r.body.get("notifications", "taskIds").elements {
			f.sealTask(id)
		}
	}
	f.sealTask(r.body.get("_meta", metaTask, "taskId"))
	return f.edits.apply(r.data)
}

// result recognizes lists by their shape. The request is unknown on a resumed stream, and an agent could confuse ids on purpose.
func (f *filter) result(r *Reply) {
	var listed, cacheable, modern bool
	var task value
	for name, member := range r.body.members {
		switch string(name) {
		case "isError":
			if member.is("true") {
				r.code = guard.CodeToolError
			}
		case "tools", "prompts", "resources", "resourceTemplates", "tasks":
			listed = true
			f.list(string(name), member)
		case "resultType":
			modern = true
		case "cacheScope", "ttlMs":
			cacheable = true
		case "task":
			task = member
		case "taskId":
			task = r.body
		case "_meta":
			f.sealTask(member.get(metaTask, "taskId"))
		}
	}
	switch {
	case task.present():
		if f.call.startsTasks() {
			f.created = task.get("taskId").text()
		}
		r.task = f.task(task)
	case !f.route.ReportOnly && (cacheable || listed && modern):
		f.edits.set(r.body, "cacheScope", `"private"`) // a shared cache would bypass the scopes
		if ttl, ok := r.body.get("ttlMs").integer(); !ok {
			f.edits.set(r.body, "ttlMs", "0")
		} else if ttl > maxListTTL {
			f.edits.set(r.body, "ttlMs", strconv.Itoa(maxListTTL))
		}
	}
}

// list keeps the server's order, which feeds prompt caches.
func (f *filter) list(kind string, list value) {
	kept, changed := []byte("["), false
	for entry := range list.elements {
		text := f.entry(kind, entry)
		if changed = changed || len(text) != len(entry.raw); text != nil {
			kept = append(append(kept, text...), ',')
		}
	}
	if changed {
		f.edits.replace(list, append(bytes.TrimSuffix(kept, []byte(",")), ']'))
	}
}

// entry returns the text of a list's entry, or nil to hide it.
func (f *filter) entry(kind string, entry value) []byte {
	var scopes []string
	switch kind {
	case "tools":
		f.parameters.learn(entry)
		scopes = []string{f.tools.nameScope(entry.get("name").text())}
	case "prompts":
		scopes = []string{f.prompts.nameScope(entry.get("name").text())}
	case "resources":
		scopes = []string{f.resources.uriScope(entry.get("uri").text())}
	case "resourceTemplates":
		scopes = f.resources.templateScopes(entry.get("uriTemplate").text())
	case "tasks": // the server lists the tasks of all agents, and a seal would hand them over
		own := filter{Enforcer: f.Enforcer, caller: f.caller}
		if t, ok := f.findTask(f.caller, entry.get("taskId").text()); ok && !t.stopped && (t.scope == "" || f.shows(t.scope)) {
			own.task(valueOf(entry.raw))
			return own.edits.apply(entry.raw)
		}
	}
	if f.route.ReportOnly || slices.ContainsFunc(scopes, f.shows) {
		return entry.raw
	}
	return nil
}

func (f *filter) shows(scope string) bool { return f.route.Lists(f.caller, scope) }

func (f *filter) task(object value) taskState {
	f.sealTask(object.get("taskId"))
	state := readTask(object)
	if state.over {
		f.endTask(f.caller, state.id, state.code)
	}
	return state
}

func (f *filter) sealTask(id value) {
	if id.kind() == '"' {
		t, found := f.findTask(f.caller, id.text())
		if !found || id.text() == f.created { // a restarted server may use an id again
			t.origin = f.call.origin()
		}
		f.edits.replace(id, quote(f.sealTaskID(f.caller, id.text(), t.origin)))
	}
}

// Impersonal reports whether the message belongs to no call.
func (r *Reply) Impersonal() bool {
	return r.Method == "ping" || r.Method == "notifications/subscriptions/acknowledged" || strings.HasSuffix(r.Method, "/list_changed")
}

// ListChanges returns the notifications that make a client reload its lists. m is a subscription, or has r as its response to initialize.
func ListChanges(m *Message, r *Reply) (notifications [][]byte) {
	for _, list := range []string{"tools", "prompts", "resources"} {
		const start = `{"jsonrpc":"2.0","method":"notifications/%s/list_changed"`
		if m.Listens() && slices.Contains(m.changes, list) {
			notifications = append(notifications, fmt.Appendf(nil, start+`,"params":{"_meta":{"io.modelcontextprotocol/subscriptionId":%s}}}`, list, m.ID))
		} else if r != nil && r.body.get("capabilities", list).present() {
			notifications = append(notifications, fmt.Appendf(nil, start+"}", list))
		}
	}
	return notifications
}
