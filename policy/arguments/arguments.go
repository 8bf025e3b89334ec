// Package arguments extracts the declared arguments of a tool call. It refuses a call if the tool's server could read another
// value than the policies do. Its errors name the declaration and never quote the call.
package arguments

import (
	"errors"
	"strings"
	"unicode"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/strictjson"
	"github.com/deputy-id/deputy/policy"
)

// MaxDepth bounds the nesting of a call's arguments, including the outermost object.
const MaxDepth = 64

// Content is everything that a call passes to its tool.
type Content struct {
	JSON       []byte // an object, or empty
	Parameters []Parameter
	Opaque     bool // there is more content, which is not known
}

// Parameter is a value from a path, query or form.
type Parameter struct{ Name, Value string }

// Text is the content of a call that has only JSON arguments. The empty text means that they are not known.
func Text(object string) Content { return Content{JSON: []byte(object), Opaque: object == ""} }

// Fill sets the request's arguments. It leaves an unknown application to the built-in rules.
func Fill(r *policy.ToolRequest, content Content) {
	application, ok := r.Applications.Application(r.Tool.Application)
	if !ok {
		application, ok = r.Applications.ApplicationByAudience(r.Tool.Application)
	}
	if ok {
		r.Arguments = Read(application, r.Tool.Name, content)
	}
}

// Read returns the values of the tool's declared arguments, or the reason to refuse the call.
func Read(application *identity.Application, tool string, content Content) policy.Arguments {
	if !application.Declares(tool) {
		return policy.Arguments{}
	}
	root := new(member)
	for i := range application.Arguments {
		if a := &application.Arguments[i]; a.Of(tool) {
			root.declare(a)
		}
	}
	found := values{}
	fault := found.read(root, content)
	for _, a := range application.Arguments {
		if fault == nil && a.Required && a.Of(tool) && found[a.Name] == nil {
			fault = refuse(a.Name, "is required")
		}
	}
	return policy.Arguments{Values: found, Fault: fault}
}

func refuse(name, fault string) *identity.Error {
	return identity.Errorf(identity.CodeArgumentInvalid, "the argument %q %s", name, fault)
}

// member is a declared argument, or an object that contains one.
type member struct {
	name, path string
	loose      string                // looseName of name
	kind       identity.ArgumentType // empty for an object
	members    []*member
}

func (m *member) declare(a *identity.Argument) {
	end := -1
	for name := range strings.SplitSeq(a.Name, ".") {
		end += 1 + len(name)
		next := m.exactly(name)
		if next == nil {
			next = &member{name: name, path: a.Name[:end], loose: looseName(name)}
			m.members = append(m.members, next)
		}
		m = next
	}
	m.kind = a.Type
}

func (m *member) exactly(name string) *member {
	for _, child := range m.members {
		if child.name == name {
			return child
		}
	}
	return nil
}

// find returns the member with the name, or nil. It refuses a name that a server could take for a member's.
func (m *member) find(name string) (*member, *identity.Error) {
	if child := m.exactly(name); child != nil {
		return child, nil
	}
	whole, head := looseName(name), strings.TrimLeft(name, "[]. ")
	if end := strings.IndexAny(head, "[].\x00"); end >= 0 {
		head = head[:end]
	}
	head = looseName(head)
	for _, child := range m.members {
		if child.loose == whole || child.loose == head {
			return nil, refuse(child.path, "appears in another spelling; use exactly this name")
		}
	}
	return nil, nil
}

// looseName drops what some servers ignore in a name: case and separators.
func looseName(name string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("_-.[]", r) || unicode.IsSpace(r) {
			return -1
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, name)
}

// values becomes policy.Arguments.Values.
type values map[string]any

func (v values) read(root *member, content Content) *identity.Error {
	if content.Opaque {
		return identity.Errorf(identity.CodeArgumentInvalid, "the tool has declared arguments, and the call's arguments are missing or unreadable").
			WithHint("send the arguments as a JSON object")
	}
	if len(content.JSON) > 0 {
		r := strictjson.Open(content.JSON, strictjson.Limits{Depth: MaxDepth})
		v.readObject(r, root)
		err := r.Close()
		if fault, ok := errors.AsType[*identity.Error](err); ok {
			return fault
		}
		if err != nil {
			return identity.Errorf(identity.CodeArgumentInvalid, "the arguments are not a valid JSON object: %v", err)
		}
	}
	for _, p := range content.Parameters {
		m, fault := root.find(p.Name)
		switch {
		case fault != nil:
			return fault
		case m == nil:
			continue
		case v[m.path] != nil:
			return refuse(m.path, "appears more than once")
		}
		var ok bool
		if v[m.path], ok = parseText(m.kind, p.Value); !ok {
			return m.mismatch()
		}
	}
	return nil
}

func (v values) readObject(r *strictjson.Reader, object *member) {
	for r.Object(); r.More(); {
		switch m, fault := object.find(r.Text()); {
		case fault != nil:
			r.Abort(fault)
		case m == nil:
			r.Skip()
		case m.kind == "" && r.Peek() == '{':
			v[m.path] = struct{}{}
			v.readObject(r, m)
		default:
			var ok bool
			if v[m.path], ok = parseJSON(m.kind, r); !ok {
				r.Abort(m.mismatch())
			}
		}
	}
}

func (m *member) mismatch() *identity.Error { return refuse(m.path, "must be "+expected[m.kind]) }
