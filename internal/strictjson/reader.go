// Package strictjson reads untrusted JSON (RFC 8259) value by value: request bodies, tokens and key sets.
//
// Package jsontext checks the syntax, and refuses invalid UTF-8, lone surrogates and repeated names. This package adds size
// limits, refuses trailing data, and keeps the first error, so that callers check only the result of Close.
package strictjson

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/go-json-experiment/json/jsontext"
)

// Limits bound a text. Depth is required; for the other fields, zero means no limit.
type Limits struct {
	Depth    int // nested objects and arrays, including the outermost
	Members  int // of one object
	Elements int // of one array
	Number   int // characters of a number
	Exponent int // digits of a number's exponent
}

// Error describes a refused value. Pointer and Syntax can quote the input; this package never puts input into Detail.
type Error struct {
	Pointer string // RFC 6901
	Offset  int64  // in bytes, at or just after the value
	Detail  string // a predicate, such as "is repeated"
	Syntax  error  // the cause, if the text is not JSON
}

func (e *Error) Error() string { return fmt.Sprintf("the value near byte %d %s", e.Offset, e.Detail) }

// Reader reads one JSON value. After an error, all reads return zero values.
type Reader struct {
	decoder jsontext.Decoder
	input   bytes.Buffer // the decoder reads a bytes.Buffer in place
	data    []byte
	text    string // the argument of OpenString
	copied  []byte // reused for the bytes of text
	limits  Limits
	err     error
}

var readers = sync.Pool{New: func() any { return new(Reader) }}

// Open returns a reader whose strings are copies. The caller must read one value and then call Close.
func Open(data []byte, limits Limits) *Reader { return readers.Get().(*Reader).reset(data, limits) }

// OpenString is like Open, but strings without escapes share the memory of text.
func OpenString(text string, limits Limits) *Reader {
	r := readers.Get().(*Reader)
	r.text, r.copied = text, append(r.copied[:0], text...)
	return r.reset(r.copied, limits)
}

func (r *Reader) reset(data []byte, limits Limits) *Reader {
	r.data, r.limits, r.input = data, limits, *bytes.NewBuffer(data)
	r.decoder.Reset(&r.input)
	return r
}

// Close refuses trailing data, releases the reader, and returns the first error.
func (r *Reader) Close() error {
	if !Blank(r.data[r.decoder.InputOffset():]) {
		r.Fail("is followed by more data")
	}
	err := r.err
	r.text, r.err = "", nil
	readers.Put(r)
	return err
}

// Blank reports whether data holds only white space.
func Blank(data []byte) bool { return len(bytes.TrimLeft(data, " \t\r\n")) == 0 }

// Abort records err, unless there is an earlier error.
func (r *Reader) Abort(err error) {
	if r.err == nil {
		r.err = err
	}
}

// Fail records an *Error for the name or value that was read last, unless there is an earlier error.
func (r *Reader) Fail(format string, args ...any) {
	if r.err == nil {
		r.err = &Error{Pointer: string(r.decoder.StackPointer()), Offset: r.decoder.InputOffset(), Detail: fmt.Sprintf(format, args...)}
	}
}

func (r *Reader) failSyntax(err error) {
	e := &Error{Detail: "is not JSON", Syntax: err}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		e.Pointer, e.Offset, e.Syntax = string(syntax.JSONPointer), syntax.ByteOffset, syntax.Err
	}
	if errors.Is(err, jsontext.ErrDuplicateName) {
		e.Detail, e.Syntax = "is repeated", nil
	}
	r.Abort(e)
}

// Peek returns the first byte of the next token, '0' for any number, or 0 if there is no valid token.
func (r *Reader) Peek() byte {
	if r.err != nil {
		return 0
	}
	return byte(r.decoder.PeekKind())
}

func (r *Reader) advance() bool {
	_, err := r.decoder.ReadToken()
	if err != nil {
		r.failSyntax(err)
	}
	return err == nil
}

var kindNames = map[byte]string{'{': "an object", '[': "an array", '"': "a string", '0': "a number", 't': "a boolean", 'f': "a boolean", 'n': "null"}

// expect fails unless the next token is of the given kind.
func (r *Reader) expect(kind byte) bool {
	next := r.Peek()
	if next != kind && r.err == nil && r.advance() {
		r.Fail("is %s; it must be %s", kindNames[next], kindNames[kind])
	}
	return r.err == nil
}

// Object enters an object. The loop `for r.Object(); r.More(); {…}` must read one name and one value in each round.
func (r *Reader) Object() { r.enter('{') }

// Array enters an array. The loop `for r.Array(); r.More(); {…}` must read one value in each round.
func (r *Reader) Array() { r.enter('[') }

func (r *Reader) enter(kind byte) {
	if r.expect(kind) && r.advance() && r.decoder.StackDepth() > r.limits.Depth {
		r.Fail("nests deeper than %d levels", r.limits.Depth)
	}
}

// More reports whether the current object or array has another entry. After the last one, it leaves the object or array.
func (r *Reader) More() bool {
	if next := r.Peek(); next == '}' || next == ']' {
		r.advance()
		return false
	}
	kind, n := r.decoder.StackIndex(r.decoder.StackDepth())
	limit := r.limits.Elements
	if kind == '{' {
		limit, n = r.limits.Members, n/2 // the decoder counts names and values
	}
	if limit > 0 && n >= int64(limit) {
		r.Fail("is followed by too many entries; at most %d are allowed", limit)
	}
	return r.err == nil
}

func (r *Reader) scalar(kind byte) []byte {
	if !r.expect(kind) {
		return nil
	}
	value, err := r.decoder.ReadValue()
	if err != nil {
		r.failSyntax(err)
	}
	return value
}

// Bytes reads a string or a name. The result is valid until Close.
func (r *Reader) Bytes() []byte {
	quoted := r.scalar('"')
	if r.err != nil {
		return nil
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	text, _ := jsontext.AppendUnquote(nil, quoted) // the decoder has validated it
	return text
}

// Text reads a string or a name.
func (r *Reader) Text() string {
	b := r.Bytes()
	if end := int(r.decoder.InputOffset()) - 1; r.text != "" && len(b) > 0 && r.text[end-len(b):end] == string(b) {
		return r.text[end-len(b) : end]
	}
	return string(b)
}

// Number reads a number and returns its characters, which are valid until Close.
func (r *Reader) Number() []byte {
	text := r.scalar('0')
	if limit := r.limits.Number; limit > 0 && len(text) > limit {
		r.Fail("has more than %d characters", limit)
	}
	if limit := r.limits.Exponent; limit > 0 {
		if e := max(bytes.IndexByte(text, 'e'), bytes.IndexByte(text, 'E')); e >= 0 && len(bytes.TrimLeft(text[e+1:], "+-")) > limit {
			r.Fail("has an exponent of more than %d digits", limit)
		}
	}
	return text
}

// Bool reads true or false.
func (r *Reader) Bool() bool {
	if r.Peek() == 't' {
		return r.advance()
	}
	r.scalar('f')
	return false
}

// Null reads null if it comes next, and reports whether it did.
func (r *Reader) Null() bool { return r.Peek() == 'n' && r.advance() }

// Skip validates and discards the next value.
func (r *Reader) Skip() {
	switch r.Peek() {
	case '{':
		r.RawObject()
	case '[':
		for r.Array(); r.More(); {
			r.Skip()
		}
	case '0':
		r.Number()
	default:
		r.advance()
	}
}

// RawObject validates an object and returns it as a part of the data that was passed to Open.
func (r *Reader) RawObject() []byte {
	r.Object()
	start := r.decoder.InputOffset() - 1
	for r.More() {
		r.scalar('"')
		r.Skip()
	}
	if r.err != nil {
		return nil
	}
	end := r.decoder.InputOffset()
	return r.data[start:end:end]
}
