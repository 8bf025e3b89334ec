// Package mcp guards servers of the Model Context Protocol. It translates nothing between revisions: it checks each message,
// forwards the checked bytes, and removes from lists what the agent may not use.
//
// Enforcer contains everything that is independent of the transport. NewHandler adds Streamable HTTP, and package stdio adds pipes.
package mcp

import (
	"fmt"
	"slices"
	"sync"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// Enforcer applies a route's rules to messages, and follows the work that a stop must cancel.
type Enforcer struct {
	route                     *guard.Route
	tools, prompts, resources table
	key                       []byte        // nil: the server has one agent, so ids need no seal
	parameters                *paramHeaders // nil without HTTP

	mu       sync.Mutex
	requests map[requestKey]*Call // unanswered, and able to outlive their connection
	tasks    taskTable
}

// NewEnforcer makes an Enforcer for a server that only one agent and user can reach.
func NewEnforcer(route *guard.Route, rules Rules) (*Enforcer, error) {
	if err := rules.Validate(); err != nil {
		return nil, err
	}
	return &Enforcer{
		route: route, requests: map[requestKey]*Call{}, tasks: taskTable{byKey: map[taskKey]*task{}},
		tools: newTable(rules.Tools, normalName), prompts: newTable(rules.Prompts, normalName), resources: newTable(rules.Resources, normalURI),
	}, nil
}

// Peer is the agent's side of a conversation.
type Peer struct {
	Caller    *guard.Caller
	Session   string // the server's id of the MCP session, if there is one
	OpensURLs bool   // the session's client has declared URL elicitation
}

const (
	kindTool     = "tool"
	kindPrompt   = "prompt"
	kindResource = "resource"
	kindTask     = "task"
	kindMethod   = "method"
)

// need is one thing that a message uses. Its scope is "" if it has no rule.
type need struct{ kind, name, scope string }

// tool returns the name for policies and records.
func (n need) tool() string {
	if n.kind == kindTool || n.kind == "" {
		return n.name
	}
	if n.kind == kindResource {
		n.name = canonicalURI(n.name)
	}
	return n.kind + ":" + n.name
}

func scopesOf(needs []need) (scopes []string) {
	for _, n := range needs {
		if !slices.Contains(scopes, n.scope) {
			scopes = append(scopes, n.scope)
		}
	}
	return scopes
}

// Admit checks a message and passes it to admit, which calls the guard. It removes the seals from m.Data.
func (e *Enforcer) Admit(peer Peer, m *Message, admit func(*guard.Request) (*guard.Call, *guard.Refusal)) (*Call, *Refusal) {
	m.opensURLs = peer.OpensURLs
	needs, runs := e.needs(m)
	c := newCall(e, peer, m)
	tasks, refusal := e.prepare(c, m)
	if refusal != nil {
		e.route.Count(refusal.Refusal)
		return nil, refusal
	}
	needs = append(needs, tasks...)
	// A message that runs nothing gets a record only if it lacks a scope.
	decisive, lacking := firstLacking(peer.Caller, needs)
	if runs && !lacking {
		decisive = needs[0]
	}
	admitted, refused := admit(&guard.Request{
		Caller: peer.Caller, Tool: decisive.tool(), Scope: decisive.scope, Protocol: !runs && !lacking, Listening: m.Listens(),
		AllScopes: scopesOf(needs), Content: m.content, Continues: m.updatesTask(),
	})
	if refused != nil {
		c.forget()
		return nil, notAdmitted(m, decisive, refused)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	c.Call, c.runs, c.Request.task = admitted, runs, m.task
	if runs && !m.updatesTask() {
		c.starts = needs[0]
	}
	return c, nil
}

// content returns what policies read and approvals are bound to.
func (m *Message) content() wire.CallContent {
	content := wire.CallContent{Arguments: m.arguments, Extra: m.furtherParams()}
	switch {
	case m.updatesTask():
		params := valueOf(m.Data).get("params")
		content.Arguments = slices.Concat([]byte(`{"taskId":`), quote(m.task))
		if input := params.get("inputResponses"); input.present() {
			content.Arguments = slices.Concat(content.Arguments, []byte(`,"inputResponses":`), input.raw)
		}
		content.Arguments = append(content.Arguments, '}')
	case m.Method == "resources/read" && canonicalURI(m.uri) != m.uri: // the server may distinguish the spellings
		content.Target = m.Method + " " + m.uri
	}
	if len(content.Arguments) > wire.MaxCallArguments {
		content.Hidden = fmt.Sprintf("the arguments (%d bytes)", len(content.Arguments))
		content.Arguments, content.OpaqueHash = nil, identity.HashArguments(string(content.Arguments))
	}
	if len(content.Extra) > maxFurtherParams {
		content.Extra, content.Hidden = nil, fmt.Sprintf("the parameters beside the arguments (%d bytes)", len(content.Extra))
	}
	return content
}

// prepare checks the revision and the ids, and returns the needs of the message's tasks.
func (e *Enforcer) prepare(c *Call, m *Message) ([]need, *Refusal) {
	if m.version > revision && !e.route.ReportOnly { // it could name things in places that the gateway does not check
		return nil, &Refusal{guard.Invalid("Unsupported protocol version; use %s or an earlier one", revision), codeVersion, m.version}
	}
	needs, refusal := e.unsealTasks(c.peer.Caller, m)
	if refusal != nil {
		return nil, refusal
	}
	return needs, c.claimID()
}

// firstLacking prefers a need without a rule, because no new token would help then.
func firstLacking(caller *guard.Caller, needs []need) (first need, found bool) {
	for _, n := range needs {
		if n.scope == "" {
			return n, true
		}
		if !found && !caller.Claims.Scopes.Contains(n.scope) {
			first, found = n, true
		}
	}
	return first, found
}

// needs lists what a message uses. If it runs something, it gets a decision and a record.
func (e *Enforcer) needs(m *Message) (needs []need, runs bool) {
	if !m.IsRequest() {
		return nil, false
	}
	switch m.Method {
	case "tools/call":
		return []need{{kindTool, m.name, e.tools.nameScope(m.name)}}, true
	case "prompts/get":
		return []need{{kindPrompt, m.name, e.prompts.nameScope(m.name)}}, true
	case "resources/read", "resources/subscribe":
		return []need{{kindResource, m.uri, e.resources.uriScope(m.uri)}}, m.Method == "resources/read"
	case "subscriptions/listen":
		for _, uri := range m.subscriptions {
			needs = append(needs, need{kindResource, uri, e.resources.uriScope(uri)})
		}
		return needs, false
	case "tasks/update": // unsealTasks adds its need
		return nil, true
	case "completion/complete":
		return e.completionNeeds(m), false
	case "initialize", "server/discover", "ping", "logging/setLevel", "resources/unsubscribe",
		"tools/list", "prompts/list", "resources/list", "resources/templates/list",
		"tasks/list", "tasks/get", "tasks/result", "tasks/cancel":
		return nil, false
	}
	return []need{{kindMethod, m.Method, ""}}, true
}

// completionNeeds requires all scopes of a template, because completions reveal the names of its resources.
func (e *Enforcer) completionNeeds(m *Message) (needs []need) {
	ref := m.reference
	if ref.kind == "ref/prompt" {
		return []need{{kindPrompt, ref.name, e.prompts.nameScope(ref.name)}}
	}
	if slices.ContainsFunc(m.completing, func(text string) bool { return text != "." && traverses(text) }) {
		return []need{{kindResource, ref.uri, ""}}
	}
	for _, scope := range e.resources.templateScopes(ref.uri) {
		needs = append(needs, need{kindResource, ref.uri, scope})
	}
	return needs
}
