package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// The kinds of a pattern's segments, from the most specific to the least.
const (
	literal  = iota
	variable // {id}: one segment
	rest     // {path...}: all remaining segments
)

// maxToolName keeps names readable in policies and records.
const maxToolName = 128

type segment struct {
	kind int
	text string // the literal, or the variable's name
}

// operation is one line of an http route's table.
type operation struct {
	pattern, method string
	segments        []segment
	tool, scope     string
}

// operations are sorted by specificity. http.ServeMux would redirect unclean paths, and cannot detect near misses.
type operations []*operation

func newOperations(table map[string]OperationConfig) (operations, error) {
	var all operations
	for _, pattern := range slices.Sorted(maps.Keys(table)) {
		o, err := parseOperation(pattern, table[pattern])
		if err != nil {
			return nil, fmt.Errorf("%q: %w", pattern, err)
		}
		if i := slices.IndexFunc(all, o.equals); i >= 0 {
			return nil, fmt.Errorf("%q and %q match the same requests; remove one", all[i].pattern, pattern)
		}
		all = append(all, o)
	}
	slices.SortStableFunc(all, bySpecificity)
	return all, nil
}

func parseOperation(pattern string, c OperationConfig) (*operation, error) {
	method, path, _ := strings.Cut(pattern, " ")
	if !forwardable(method) || checkPath(&url.URL{Path: path}) != nil {
		return nil, errors.New(`write a method in capitals and a path without a query, such as "GET /contacts/{id}"`)
	}
	if _, err := identity.NewScopes([]string{c.Scope}); err != nil {
		return nil, fmt.Errorf("give one scope: %w", err)
	}
	o := &operation{pattern: pattern, method: method, tool: cmp.Or(c.Tool, pattern), scope: c.Scope}
	if len(o.tool) > maxToolName {
		return nil, fmt.Errorf("set tool to a name of at most %d bytes", maxToolName)
	}
	parts := strings.Split(path[1:], "/")
	for i, part := range parts {
		s := segment{literal, part}
		if len(part) > 2 && part[0] == '{' && part[len(part)-1] == '}' {
			s = segment{variable, part[1 : len(part)-1]}
			if name, ok := strings.CutSuffix(s.text, "..."); ok {
				s = segment{rest, name}
			}
		}
		if strings.ContainsAny(s.text, "{}*") || s.kind == rest && (i < len(parts)-1 || s.text == "") {
			return nil, errors.New("a variable is a whole segment such as {id}, or {path...} at the end")
		}
		o.segments = append(o.segments, s)
	}
	return o, nil
}

func (o *operation) equals(other *operation) bool {
	return o.method == other.method && slices.EqualFunc(o.segments, other.segments, func(a, b segment) bool {
		return a.kind == b.kind && (a.kind != literal || strings.EqualFold(a.text, b.text))
	})
}

func bySpecificity(a, b *operation) int {
	return slices.CompareFunc(a.segments, b.segments, func(a, b segment) int { return a.kind - b.kind })
}

// find returns the most specific operation for the segments of a path, or nil.
//
// Many servers read /users/EXPORT, /users/export.json and /users/export/ as /users/export. If that operation has its own line,
// such a path must not pass as /users/{id}.
func (all operations) find(method string, parts []string) *operation {
	i := slices.IndexFunc(all, func(o *operation) bool { return o.method == method && o.matches(parts, equal) })
	if i < 0 {
		return nil
	}
	found := all[i]
	if !slices.ContainsFunc(found.segments, func(s segment) bool { return s.kind != literal }) {
		return found
	}
	otherSlash := parts[:len(parts)-1]
	if parts[len(parts)-1] != "" {
		otherSlash = append(slices.Clip(parts), "")
	}
	for _, o := range all[:i] {
		if o.method == method && bySpecificity(o, found) < 0 && (o.matches(parts, resembles) || o.matches(otherSlash, resembles)) {
			return nil
		}
	}
	return found
}

func equal(part, text string) bool { return part == text }

func resembles(part, text string) bool {
	part = strings.TrimSpace(part)
	return strings.EqualFold(part, text) || text != "" && len(part) > len(text) && part[len(text)] == '.' && strings.EqualFold(part[:len(text)], text)
}

func (o *operation) matches(parts []string, same func(part, text string) bool) bool {
	for i, s := range o.segments {
		switch {
		case i == len(parts), s.kind == literal && !same(parts[i], s.text), s.kind != literal && parts[i] == "":
			return false
		case s.kind == rest:
			return true
		}
	}
	return len(parts) == len(o.segments)
}

// variables returns the values in a path that matches.
func (o *operation) variables(parts []string) (values []wire.CallParameter) {
	for i, s := range o.segments {
		switch s.kind {
		case variable:
			values = append(values, wire.CallParameter{Name: s.text, Value: parts[i], Location: identity.ArgumentInPath})
		case rest:
			values = append(values, wire.CallParameter{Name: s.text, Value: strings.Join(parts[i:], "/"), Location: identity.ArgumentInPath})
		}
	}
	return values
}
