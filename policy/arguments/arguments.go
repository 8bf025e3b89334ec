// Package arguments extracts the declared arguments of a tool call. It refuses a call if the tool's server could read another
// value than the policies do. Its errors name the declaration and never quote the call.
package arguments

import (
	"errors"
	"reflect"
	"slices"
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
	Upload     bool // the opaque content is a file, in which servers look for no parameters

	merged bool // JSON has the arguments of all locations
}

// Parameter is a value from a path, query or form.
type Parameter struct {
	Name, Value string
	Location    identity.ArgumentLocation
}

// Text is the content of a call whose arguments are in one JSON object, whatever their declared locations.
// The empty text means that they are not known.
func Text(object string) Content {
	return Content{JSON: []byte(object), Opaque: object == "", merged: true}
}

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
	found := reading{Content: content, values: map[string]any{}}
	fault := found.read(root)
	for _, a := range application.Arguments {
		// A path variable is missing only if the route names it differently, which must not disable a policy.
		required := a.Required || a.In() == identity.ArgumentInPath
		if fault == nil && required && a.Of(tool) && found.values[a.Name] == nil {
			fault = refuse(a.Name, "is required in the "+string(a.In()))
		}
	}
	return policy.Arguments{Values: found.values, Fault: fault}
}

func refuse(name, fault string) *identity.Error {
	return identity.Errorf(identity.CodeArgumentInvalid, "the argument %q %s", name, fault)
}

// member is a declared argument, or an object that contains one.
type member struct {
	name, path string
	loose      string                // looseName of name
	kind       identity.ArgumentType // empty for an object
	location   identity.ArgumentLocation
	nullable   bool // for an object: all its members are
	members    []*member
}

func (m *member) declare(a *identity.Argument) {
	end := -1
	for name := range strings.SplitSeq(a.Name, ".") {
		end += 1 + len(name)
		next := m.exactly(name)
		if next == nil {
			next = &member{name: name, path: a.Name[:end], loose: looseName(name), location: a.In(), nullable: true}
			m.members = append(m.members, next)
		}
		m = next
		m.nullable = m.nullable && a.Nullable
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

// reading collects the values of one call.
type reading struct {
	Content
	values map[string]any // from the declared locations
	copies []occurrence   // from other locations
}

type occurrence struct {
	member *member
	value  any
}

func (v *reading) add(m *member, value any, declaredHere bool) {
	if declaredHere {
		v.values[m.path] = value
	} else {
		v.copies = append(v.copies, occurrence{m, value})
	}
}

func (m *member) inBodyOrForm() bool {
	return m.location == identity.ArgumentInBody || m.location == identity.ArgumentInForm
}

func (v *reading) read(root *member) *identity.Error {
	if v.Opaque && (!v.Upload || slices.ContainsFunc(root.members, (*member).inBodyOrForm)) {
		return identity.Errorf(identity.CodeArgumentInvalid, "the tool has declared arguments, and the call's arguments are missing or unreadable").
			WithHint("send the arguments in their declared locations, and a file as application/octet-stream")
	}
	if len(v.JSON) > 0 {
		r := strictjson.Open(v.JSON, strictjson.Limits{Depth: MaxDepth})
		v.readObject(r, root)
		err := r.Close()
		if fault, ok := errors.AsType[*identity.Error](err); ok {
			return fault
		}
		if err != nil {
			return identity.Errorf(identity.CodeArgumentInvalid, "the arguments are not a valid JSON object: %v", err)
		}
	}
	if fault := v.readParameters(root); fault != nil {
		return fault
	}
	// Some servers merge the locations, and they differ in which one wins.
	for _, c := range v.copies {
		if !reflect.DeepEqual(c.value, v.values[c.member.path]) {
			return refuse(c.member.path, "belongs in the "+string(c.member.location)+"; send it there, and elsewhere only with the same value")
		}
	}
	return nil
}

func (v *reading) readParameters(root *member) *identity.Error {
	seen := map[Parameter]bool{}
	for _, p := range v.Parameters {
		place := Parameter{Name: p.Name, Location: p.Location}
		m, fault := root.find(p.Name)
		switch {
		case fault != nil:
			return fault
		case m == nil:
			continue
		case seen[place]:
			return refuse(m.path, "appears more than once")
		}
		seen[place] = true
		value, ok := parseText(m.kind, p.Value)
		if !ok {
			return m.mismatch()
		}
		v.add(m, value, p.Location == m.location && p.Location != identity.ArgumentInBody)
	}
	return nil
}

func (v *reading) readObject(r *strictjson.Reader, object *member) {
	for r.Object(); r.More(); {
		switch m, fault := object.find(r.Text()); {
		case fault != nil:
			r.Abort(fault)
		case m == nil:
			r.Skip()
		case m.nullable && r.Null(): // counts as absent
		case m.kind == "" && r.Peek() == '{':
			v.values[m.path] = struct{}{}
			v.readObject(r, m)
		default:
			value, ok := parseJSON(m.kind, r)
			if !ok {
				r.Abort(m.mismatch())
			}
			v.add(m, value, v.merged || m.location == identity.ArgumentInBody)
		}
	}
}

func (m *member) mismatch() *identity.Error { return refuse(m.path, "must be "+expected[m.kind]) }
