package mcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	maxBindingBytes = 4 << 20 // of one route; a full table starts again empty
	maxBindings     = 64      // of one tool
	maxToolPages    = 100
	reloadTimeout   = 5 * time.Second
	reloadPause     = time.Second // forged headers cause at most one reload in this time
)

// paramHeaders knows the argument that each Mcp-Param-* header repeats. Only a tool's inputSchema has that information.
type paramHeaders struct {
	mu     sync.RWMutex
	byTool map[string][]binding
	bytes  int

	reloading sync.Mutex
	reloaded  time.Time
}

type binding struct {
	header string
	path   []string
}

// learn reads an entry of tools/list.
func (p *paramHeaders) learn(tool value) {
	if p == nil {
		return
	}
	name, bindings := tool.get("name").text(), appendBindings(nil, tool.get("inputSchema"), nil)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes -= sizeOf(name, p.byTool[name])
	delete(p.byTool, name)
	if size := sizeOf(name, bindings); size > 0 && size <= maxBindingBytes {
		if p.bytes += size; p.byTool == nil || p.bytes > maxBindingBytes {
			p.byTool, p.bytes = map[string][]binding{}, size
		}
		p.byTool[name] = bindings
	}
}

func sizeOf(tool string, bindings []binding) (size int) {
	const overhead = 64
	for _, b := range bindings {
		for _, step := range b.path {
			size += overhead + len(step)
		}
		size += overhead + len(tool) + len(b.header)
	}
	return size
}

func appendBindings(bindings []binding, schema value, path []string) []binding {
	if len(path) > maxDepth || len(bindings) == maxBindings || !bytes.Contains(schema.raw, []byte("x-mcp-header")) {
		return bindings
	}
	if name := schema.get("x-mcp-header").text(); name != "" {
		bindings = append(bindings, binding{http.CanonicalHeaderKey(headerParam + name), slices.Clone(path)})
	}
	for name, property := range schema.get("properties").members {
		bindings = appendBindings(bindings, property, append(path, string(name)))
	}
	return bindings
}

// check compares the headers with a call's arguments, and returns the headers for the server.
func (p *paramHeaders) check(h http.Header, m *Message) (checked map[string]string, _ *Refusal) {
	p.mu.RLock()
	bindings := p.byTool[m.name]
	p.mu.RUnlock()
	for _, b := range bindings {
		argument := valueOf(m.arguments)
		for _, step := range b.path {
			if hasTwins(argument) {
				return nil, mismatch(b.header)
			}
			argument = argument.get(step)
		}
		if !argument.present() {
			continue
		}
		text, ok := mirrored(h[b.header], argument)
		if !ok {
			return nil, mismatch(b.header)
		}
		if checked == nil {
			checked = map[string]string{}
		}
		checked[b.header] = encodeHeader(text)
	}
	for name := range h {
		if _, ok := checked[name]; !ok && strings.HasPrefix(name, headerParam) {
			return nil, mismatch(name)
		}
	}
	return checked, nil
}

// mirrored returns an argument's text, and whether the header equals it.
func mirrored(header []string, argument value) (string, bool) {
	text, ok := decodeHeader(header)
	switch argument.kind() {
	case '"':
		return text, ok && text == argument.text()
	case 't', 'f':
		return text, ok && argument.is(text)
	}
	want, isInteger := argument.integer()
	got, isNumber := value{raw: []byte(text)}.integer()
	return strconv.FormatInt(want, 10), ok && isInteger && isNumber && got == want
}

// checkParamHeaders reloads the schemas before it refuses, because the client may have its list from another gateway process.
func (x *exchange) checkParamHeaders() (refusal *Refusal) {
	m, p := x.message, x.parameters
	if !m.modern() || m.Method != "tools/call" {
		return nil
	}
	if x.params, refusal = p.check(x.request.Header, m); refusal == nil || !x.route.Lists(x.peer.Caller, x.tools.nameScope(m.name)) {
		return nil // Admit refuses a hidden tool, and reveals nothing about its schema
	}
	p.reloading.Lock()
	if time.Since(p.reloaded) >= reloadPause {
		if err := x.reloadTools(); err != nil {
			x.logger.Warn("cannot list the server's tools to check Mcp-Param headers", "error", err)
		}
		p.reloaded = time.Now()
	}
	p.reloading.Unlock()
	x.params, refusal = p.check(x.request.Header, m)
	return refusal
}

func (x *exchange) reloadTools() error {
	ctx, cancel := context.WithTimeout(context.Background(), reloadTimeout)
	defer cancel()
	header, cursor := ownHeaders(&Message{Method: "tools/list", version: revision}, revision, ""), ""
	for range maxToolPages {
		body := fmt.Appendf(nil, `{"jsonrpc":"2.0","id":"deputy","method":"tools/list","params":{%s%s}}`, cursor, ownMeta)
		err := x.upstream.Ask(ctx, header, body, func(response *http.Response) error {
			in := x.newBuffer(ctx, x.peer.Caller, response.Body)
			defer in.release()
			reply, err := firstResponse(in, response)
			for tool := range reply.body.get("tools").elements {
				x.parameters.learn(tool)
			}
			if cursor = reply.body.get("nextCursor").text(); cursor != "" {
				cursor = fmt.Sprintf(`"cursor":%s,`, quote(cursor))
			}
			return err
		})
		if err != nil || cursor == "" {
			return err
		}
	}
	return errors.New("the list has too many pages")
}
