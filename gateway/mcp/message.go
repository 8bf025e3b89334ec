package mcp

import (
	"bytes"
	"errors"
	"strconv"
	"strings"
	"unicode"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/internal/strictjson"
)

// revision is the first revision without sessions, and the latest one that the gateway knows. Revisions sort as text.
const revision = "2026-07-28"

const (
	maxDepth       = 64
	maxMembers     = 10000   // of one object; the search for repeated names needs memory for each
	maxID          = 256     // bytes; an id stays in memory as long as its call
	maxName        = 8 << 10 // bytes of a method, name or URI
	maxNames       = 256     // URIs or tasks of one subscription
	maxSafeInteger = 1<<53 - 1

	metaVersion = "io.modelcontextprotocol/protocolVersion"
	metaTask    = "io.modelcontextprotocol/related-task"
)

// ID is a JSON-RPC id as JSON, in one spelling. It is "" if the message has none.
type ID string

// Message is a checked request, notification or response from an agent.
type Message struct {
	Data   []byte // the bytes for the server
	ID     ID
	Method string // "" in a response

	target
	version       string // from _meta
	arguments     []byte
	reference     target   // of a completion
	completing    []string // the values that a completion fills into its template
	subscriptions []string // resource URIs
	changes       []string // the lists whose changes a subscription requests
	task          string
	namesTasks    bool // Data contains a task id
	cancels       ID

	hasInput  bool // Data contains requestState or inputResponses
	round     round
	opensURLs bool // the client has declared URL elicitation at initialize
}

// target names a tool, prompt or resource.
type target struct{ kind, name, uri string }

// IsRequest reports whether the message needs a response.
func (m *Message) IsRequest() bool { return m.Method != "" && m.ID != "" }

// Listens reports whether the request opens a stream without an end of its own.
func (m *Message) Listens() bool { return m.Method == "subscriptions/listen" }

func (m *Message) updatesTask() bool { return m.Method == "tasks/update" }

func (m *Message) modern() bool { return m.version >= revision }

// Parse refuses every text that a server could read differently. With a refusal, the message serves only to write the response.
func Parse(data []byte) (*Message, *Refusal) {
	m, refusal := parse(data)
	if refusal == nil && m.hasInput {
		return m.withoutOwnRound()
	}
	return m, refusal
}

func parse(data []byte) (*Message, *Refusal) {
	m := &Message{Data: data}
	r := strictjson.Open(data, strictjson.Limits{Depth: maxDepth, Members: maxMembers})
	if r.Peek() == '[' {
		r.Fail("is a batch")
	}
	m.read(r)
	if err := r.Close(); err != nil {
		code := codeInvalidRequest
		if e, ok := errors.AsType[*strictjson.Error](err); ok && e.Syntax != nil {
			code = codeParse
		}
		return Salvage(data, nil), &Refusal{guard.Invalid("%v; send one JSON-RPC 2.0 message in UTF-8", err), code, ""}
	}
	return m, m.checkParams()
}

func (m *Message) read(r *strictjson.Reader) {
	var versioned, nullID, failed bool
	kinds := 0
	for r.Object(); r.More(); {
		switch string(r.Bytes()) {
		case "jsonrpc":
			versioned = string(r.Bytes()) == "2.0"
		case "id":
			if nullID = r.Null(); !nullID {
				m.ID = readID(r)
			}
		case "method":
			kinds++
			if m.Method = readName(r); m.Method == "" || strings.ContainsFunc(m.Method, unicode.IsControl) {
				r.Fail("is not a method")
			}
		case "params":
			m.readParams(r)
		case "result":
			kinds++
			readObject(r, func(string) { m.readMeta(r) }, "_meta")
		case "error":
			kinds, failed = kinds+1, true
			r.RawObject()
		default:
			r.Fail("is not a member of a JSON-RPC message")
		}
	}
	switch notification := strings.HasPrefix(m.Method, "notifications/"); {
	case !versioned:
		r.Fail(`needs "jsonrpc":"2.0"`)
	case kinds != 1:
		r.Fail("needs exactly one of method, result and error")
	case notification && (m.ID != "" || nullID):
		r.Fail("is a notification with an id")
	case !notification && !failed && m.ID == "": // a server might run it, and no cancellation could name it
		r.Fail("needs an id")
	}
}

func (m *Message) readParams(r *strictjson.Reader) {
	readObject(r, func(name string) {
		switch name {
		case "name":
			m.name = readName(r)
		case "uri":
			m.uri = readName(r)
		case "arguments":
			if m.arguments = r.RawObject(); hasTwins(valueOf(m.arguments)) {
				r.Fail("has names that differ only in case")
			}
		case "_meta":
			m.readMeta(r)
		case "taskId":
			m.task, m.namesTasks = readName(r), true
		case "inputResponses", "requestState":
			m.hasInput = true
			r.Skip()
		case "requestId":
			m.cancels = readID(r)
		case "notifications":
			m.readSubscription(r)
		default:
			m.readCompletion(r, name)
		}
	}, "name", "uri", "arguments", "_meta", "taskId", "inputResponses", "requestState", "requestId", "notifications", "ref", "argument", "context")
}

func (m *Message) readMeta(r *strictjson.Reader) {
	readObject(r, func(name string) {
		if name == metaVersion {
			m.version = readName(r)
			return
		}
		m.namesTasks = true
		readObject(r, func(string) { readName(r) }, "taskId")
	}, metaVersion, metaTask)
}

func (m *Message) readSubscription(r *strictjson.Reader) {
	readObject(r, func(name string) {
		switch name {
		case "resourceSubscriptions":
			m.subscriptions = readNames(r)
		case "taskIds":
			m.namesTasks = true
			readNames(r)
		default:
			if r.Bool() {
				m.changes = append(m.changes, strings.TrimSuffix(name, "ListChanged"))
			}
		}
	}, "resourceSubscriptions", "taskIds", "toolsListChanged", "promptsListChanged", "resourcesListChanged")
}

func (m *Message) readCompletion(r *strictjson.Reader, member string) {
	switch {
	case r.Peek() != '{': // an extension's member of the same name
		r.Skip()
	case member == "ref":
		fields := map[string]*string{"type": &m.reference.kind, "name": &m.reference.name, "uri": &m.reference.uri}
		readObject(r, func(name string) { *fields[name] = readName(r) }, "type", "name", "uri")
	case member == "argument":
		readObject(r, func(string) { m.completing = append(m.completing, r.Text()) }, "value")
	default:
		readObject(r, func(string) {
			for r.Object(); r.More(); {
				r.Bytes()
				m.completing = append(m.completing, r.Text())
			}
		}, "arguments")
	}
}

// subject returns the parameter that the method acts on, which the header Mcp-Name repeats.
func (m *Message) subject() (parameter, text string) {
	switch m.Method {
	case "tools/call", "prompts/get":
		return "name", m.name
	case "resources/read", "resources/subscribe", "resources/unsubscribe":
		return "uri", m.uri
	case "tasks/get", "tasks/result", "tasks/update", "tasks/cancel":
		return "taskId", m.task
	}
	return "", ""
}

func (m *Message) checkParams() *Refusal {
	if parameter, text := m.subject(); parameter != "" && (text == "" || strings.ContainsFunc(text, unicode.IsControl)) {
		return invalidParams("%s needs params.%s, without control characters", m.Method, parameter)
	}
	ref := m.reference
	prompt, resource := ref.kind == "ref/prompt" && ref.uri == "", ref.kind == "ref/resource" && ref.name == ""
	if m.Method == "completion/complete" && !prompt && !resource {
		return invalidParams("params.ref must be a ref/prompt with a name, or a ref/resource with a uri")
	}
	return nil
}

// readObject calls read for the known members, and treats null as absent. It refuses other spellings of their names.
func readObject(r *strictjson.Reader, read func(name string), known ...string) {
	if r.Null() {
		return
	}
	for r.Object(); r.More(); {
		if name := readMemberName(r, known); name == "" {
			r.Skip()
		} else if !r.Null() {
			read(name)
		}
	}
}

func readMemberName(r *strictjson.Reader, known []string) string {
	name := r.Bytes()
	for _, candidate := range known {
		if string(name) == candidate {
			return candidate
		}
		if resembles(name, candidate) {
			r.Fail("is another spelling of %q", strings.Clone(candidate))
		}
	}
	return ""
}

// resembles reports whether some decoder takes name for an ASCII name. Decoders ignore case, '_' and '-', or stop at NUL.
func resembles(name []byte, known string) bool {
	name, _, _ = bytes.Cut(name, []byte{0})
	for _, c := range string(name) {
		if c == '_' || c == '-' {
			continue
		}
		if known != "" && (known[0] == '_' || known[0] == '-') {
			known = known[1:]
		}
		if known == "" || foldRune(c) != foldRune(rune(known[0])) {
			return false
		}
		known = known[1:]
	}
	return known == ""
}

// foldRune also maps the long s, the Kelvin sign and the Turkish forms of i to ASCII.
func foldRune(c rune) rune { return unicode.ToLower(unicode.ToUpper(c)) }

func fold(name string) string {
	name, _, _ = strings.Cut(name, "\x00")
	return strings.Map(foldRune, name)
}

func hasTwins(object value) bool {
	seen := map[string]bool{}
	for name := range object.members {
		folded := fold(string(name))
		if seen[folded] {
			return true
		}
		seen[folded] = true
	}
	return false
}

// readID refuses numbers that a server would round, because a cancellation must find the request.
func readID(r *strictjson.Reader) ID {
	if r.Peek() != '0' {
		text := r.Text()
		if len(text) > maxID {
			r.Fail("is an id of more than %d bytes", maxID)
		}
		return ID(quote(text))
	}
	text := string(r.Number())
	if n, err := strconv.ParseInt(text, 10, 64); err != nil || n > maxSafeInteger || n < -maxSafeInteger || text == "-0" {
		r.Fail("is an id that is neither a string nor an integer of at most 53 bits")
	}
	return ID(text)
}

func readName(r *strictjson.Reader) string {
	name := r.Text()
	if len(name) > maxName {
		r.Fail("exceeds %d bytes", maxName)
	}
	return name
}

func readNames(r *strictjson.Reader) (names []string) {
	for r.Array(); r.More(); {
		if names = append(names, readName(r)); len(names) > maxNames {
			r.Fail("exceeds the limit of %d entries", maxNames)
		}
	}
	return names
}

// Salvage finds the method and id of a malformed or oversized message in its first and last bytes. An error with that id
// saves the client from waiting for its timeout. The TypeScript SDK writes the id last.
func Salvage(head, tail []byte) *Message {
	root := valueOf(head)
	m := &Message{ID: root.get("id").id(), Method: root.get("method").text()}
	if at := bytes.LastIndex(tail, []byte(`"id"`)); m.ID == "" && at >= 0 {
		if last := valueOf(append([]byte("{"), tail[at:]...)); last.whole() {
			m.ID = last.get("id").id()
		}
	}
	return m
}
