package api

import (
	"bytes"
	"iter"
	"strconv"

	"github.com/deputy-id/deputy/identity"
)

// Names of form parameters.
const (
	FormGrantType     = "grant_type"
	FormScope         = "scope"
	FormAudience      = "audience"
	FormResource      = "resource"
	FormTriggerReason = "trigger_reason"
	FormMaxDuration   = "max_duration_seconds"
	formClientID      = "client_id"
	formClientSecret  = "client_secret"
	FormTool          = "tool"
	FormToken         = "token"
	formAssertion     = "client_assertion"
	formAssertionType = "client_assertion_type"
	FormSubjectToken  = "subject_token"
	FormSubjectType   = "subject_token_type"
	FormActorToken    = "actor_token"
	FormActorType     = "actor_token_type"
	FormRequestedType = "requested_token_type"
	FormNonce         = "nonce"
)

// maxFormFields bounds a form: the check for repeats compares each field with the ones before it.
const maxFormFields = 96

// form holds the fields of an application/x-www-form-urlencoded body (URL standard, section 5.1) in their order. They
// lie in the body where nothing in them is escaped, as nothing in a token is, and in text where something is.
type form struct {
	Fields []formField
	text   []byte // unescaped
}

type formField struct{ Name, Value []byte }

// Parse takes over a body, which is not changed and has to outlive the form. A parameter without a value is as good as none
// (RFC 6749 section 3.2), and so is not kept.
func (f *form) Parse(body []byte) error {
	for len(body) > 0 {
		var field []byte
		field, body = CutAt(body, '&')
		name, value := CutAt(field, '=')
		if len(value) == 0 {
			continue
		}
		if len(f.Fields) == maxFormFields {
			return identity.Errorf(identity.CodeInvalid, "the form has more than %d fields", maxFormFields)
		}
		f.Fields = append(f.Fields, formField{f.plain(name), f.plain(value)})
	}
	return nil
}

// CutAt is bytes.Cut for one byte.
func CutAt(b []byte, separator byte) (before, after []byte) {
	if i := bytes.IndexByte(b, separator); i >= 0 {
		return b[:i], b[i+1:]
	}
	return b, nil
}

// plain is b without escapes. A percent sign that no two hexadecimal digits follow stands for itself.
func (f *form) plain(b []byte) []byte {
	if bytes.IndexByte(b, '%') < 0 && bytes.IndexByte(b, '+') < 0 {
		return b
	}
	from := len(f.text)
	f.text, _ = appendUnescaped(f.text, b)
	return f.text[from:len(f.text):len(f.text)]
}

// appendUnescaped decodes application/x-www-form-urlencoded text; dst may be the beginning of b. A percent sign that no two
// hexadecimal digits follow stands for itself, and then exact is false.
func appendUnescaped(dst, b []byte) (_ []byte, exact bool) {
	exact = true
	for i := 0; i < len(b); i++ {
		c := b[i]
		switch c {
		case '+':
			c = ' '
		case '%':
			high, low := -1, -1
			if i+2 < len(b) {
				high, low = unhex(b[i+1]), unhex(b[i+2])
			}
			if high >= 0 && low >= 0 {
				c = byte(high<<4 | low)
				i += 2
			} else {
				exact = false
			}
		}
		dst = append(dst, c)
	}
	return dst, exact
}

// Value of the first field of that name; empty where there is none.
func (f *form) Value(name string) []byte {
	for i := range f.Fields {
		if string(f.Fields[i].Name) == name {
			return f.Fields[i].Value
		}
	}
	return nil
}

func (f *form) Has(name string) bool {
	for i := range f.Fields {
		if string(f.Fields[i].Name) == name {
			return true
		}
	}
	return false
}

// All are the names and values in their order.
func (f *form) All() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for i := range f.Fields {
			if !yield(TextOf(f.Fields[i].Name), f.Fields[i].Value) {
				return
			}
		}
	}
}

// reset keeps the room of a form of usual size, and nothing of what stood in it.
func (f *form) reset() {
	clear(f.Fields)
	clear(f.text)
	f.Fields, f.text = f.Fields[:0], f.text[:0]
	if cap(f.text) > maxKeptBuffer {
		f.text = nil
	}
}

// ReadForm holds the request to a form in which no parameter comes twice (RFC 6749 section 3.2). Only resource
// (RFC 8707 section 2) and audience (RFC 8693 section 2.1) may.
func (c *Call) ReadForm() error {
	if err := c.WantMedia(MediaForm); err != nil {
		return err
	}
	if err := c.form.Parse(c.ctx.PostBody()); err != nil {
		return err
	}
	fields := c.form.Fields
	for i := range fields {
		name := fields[i].Name
		if string(name) == FormResource || string(name) == FormAudience {
			continue
		}
		for j := range i {
			if bytes.Equal(fields[j].Name, name) {
				return identity.Errorf(identity.CodeInvalid, "the parameter %.64q is there more than once", name)
			}
		}
	}
	return nil
}

// FormText copies a form parameter.
func (c *Call) FormText(name string) string { return string(c.form.Value(name)) }

// FormSeconds reads a whole number of seconds; absent is 0.
func (c *Call) FormSeconds(name string) (int64, error) {
	text := c.form.Value(name)
	if len(text) == 0 {
		return 0, nil
	}
	n, err := strconv.ParseInt(TextOf(text), 10, 64)
	if err != nil || n <= 0 {
		return 0, identity.Errorf(identity.CodeInvalid, "the parameter %s is %.20q; it must be a positive whole number", name, text)
	}
	return n, nil
}

// unhex returns the value of a hexadecimal digit, or -1.
func unhex(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c >= 'a' && c <= 'f':
		return int(c-'a') + 10
	case c >= 'A' && c <= 'F':
		return int(c-'A') + 10
	}
	return -1
}
