package mcp

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

// value locates a JSON value in a message without validating it. A server's result must reach the agent unchanged, even if it is
// deep or contains half a surrogate pair. An agent's message passes Parse first. The zero value means absent.
type value struct {
	raw []byte
	at  int // offset in the message
}

func valueOf(message []byte) value {
	at := skipSpace(message, 0)
	return value{bytes.TrimRight(message[at:], " \t\r\n"), at}
}

func (v value) kind() byte {
	if len(v.raw) == 0 {
		return 0
	}
	return v.raw[0]
}

func (v value) is(literal string) bool { return string(v.raw) == literal }

func (v value) present() bool { return len(v.raw) > 0 && !v.is("null") }

// whole reports whether v is one value with balanced brackets.
func (v value) whole() bool { return endOfValue(v.raw, 0) == len(v.raw) }

// children yields an array's elements, or an object's names and values in turn.
func (v value) children(yield func(value) bool) {
	for at := 0; at < len(v.raw); {
		at = skipSpace(v.raw, at+1) // after a bracket, colon or comma
		end := endOfValue(v.raw, at)
		if end <= at || !yield(value{v.raw[at:end], v.at + at}) {
			return
		}
		at = skipSpace(v.raw, end)
	}
}

func (v value) elements(yield func(value) bool) {
	if v.kind() == '[' {
		v.children(yield)
	}
}

func (v value) members(yield func([]byte, value) bool) {
	if v.kind() != '{' {
		return
	}
	var name []byte
	isName := false
	for child := range v.children {
		if isName = !isName; isName {
			name = child.unquoted()
		} else if !yield(name, child) {
			return
		}
	}
}

func (v value) get(path ...string) value {
	if len(path) == 0 {
		return v
	}
	for name, member := range v.members {
		if string(name) == path[0] {
			return member.get(path[1:]...)
		}
	}
	return value{}
}

func (v value) unquoted() []byte {
	if v.kind() != '"' || len(v.raw) < 2 {
		return nil
	}
	if bytes.IndexByte(v.raw, '\\') < 0 {
		return v.raw[1 : len(v.raw)-1]
	}
	text, _ := jsontext.AppendUnquote(nil, v.raw) // invalid characters become U+FFFD
	return text
}

func (v value) text() string { return string(v.unquoted()) }

func (v value) integer() (int64, bool) {
	n, err := strconv.ParseFloat(string(v.raw), 64)
	return int64(n), err == nil && n >= -maxSafeInteger && n <= maxSafeInteger && n == float64(int64(n))
}

func (v value) id() ID {
	if text := v.text(); v.kind() == '"' && len(text) <= maxID {
		return ID(quote(text))
	}
	if n, ok := v.integer(); ok {
		return ID(strconv.FormatInt(n, 10))
	}
	return ""
}

func quote(text string) []byte {
	quoted, _ := jsontext.AppendQuote(nil, text) // invalid characters become U+FFFD
	return quoted
}

func skipSpace(data []byte, at int) int {
	for at < len(data) && (data[at] == ' ' || data[at] == '\n' || data[at] == '\t' || data[at] == '\r') {
		at++
	}
	return at
}

// endOfValue returns the offset after the value that starts at the given one, or -1.
func endOfValue(data []byte, at int) int {
	for depth := 0; at < len(data); at++ {
		switch data[at] {
		case '"':
			if at = closingQuote(data, at); at < 0 {
				return -1
			}
			if depth == 0 {
				return at + 1
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth <= 1 {
				return at + depth
			}
			depth--
		case ',', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return at
			}
		}
	}
	return -1
}

func closingQuote(data []byte, at int) int {
	for {
		next := bytes.IndexByte(data[at+1:], '"')
		if next < 0 {
			return -1
		}
		at += 1 + next
		escaped := false
		for i := at - 1; data[i] == '\\'; i-- {
			escaped = !escaped
		}
		if !escaped {
			return at
		}
	}
}

// edits replace values that do not overlap, and keep all other bytes.
type edits []edit

type edit struct {
	old value
	new []byte
}

func (e *edits) replace(old value, text []byte) { *e = append(*e, edit{old, text}) }

// set replaces or adds a member of an object that is not empty.
func (e *edits) set(object value, name, text string) {
	if old := object.get(name); old.kind() != 0 {
		e.replace(old, []byte(text))
		return
	}
	e.replace(value{at: object.at + 1}, []byte(`"`+name+`":`+text+","))
}

func (e edits) apply(message []byte) []byte {
	if len(e) == 0 {
		return message
	}
	slices.SortStableFunc(e, func(a, b edit) int { return a.old.at - b.old.at })
	var parts [][]byte
	at := 0
	for _, edit := range e {
		parts, at = append(parts, message[at:edit.old.at], edit.new), edit.old.at+len(edit.old.raw)
	}
	return slices.Concat(append(parts, message[at:])...)
}
