package api

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strconv"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/strictjson"
)

const (
	// maxDepth bounds the nesting of a body. No wire type needs more than four levels.
	maxDepth = 32
	// maxElements bounds the arrays of a body, so that oversized ones are refused early.
	maxElements = 4096
)

// bodyReader reads a request body. Unlike encoding/json, it refuses unknown and repeated fields, names in another case and
// trailing data. Each error carries the JSON pointer of its field.
type bodyReader struct {
	*strictjson.Reader
	open bool // skip unknown fields
}

// readJSON calls read, which must consume one value, and converts the first error.
func readJSON(data []byte, read func(bodyReader)) error {
	return readNested(data, maxDepth, read)
}

func readNested(data []byte, depth int, read func(bodyReader)) error {
	if strictjson.Blank(data) {
		return identity.Errorf(identity.CodeInvalid, "the request has no body").WithHint("send a JSON object")
	}
	r := strictjson.Open(data, strictjson.Limits{Depth: depth})
	read(bodyReader{Reader: r})
	err := r.Close()
	switch e, ok := errors.AsType[*strictjson.Error](err); {
	case !ok:
		return err
	case e.Syntax != nil:
		return InvalidField(e.Pointer, "%s: %v at byte %d", e.Detail, e.Syntax, e.Offset)
	default:
		return InvalidField(e.Pointer, "%s", e.Detail)
	}
}

// decode reads a request body into a pointer to a wire type.
func decode(data []byte, into any) error {
	return readJSON(data, func(r bodyReader) { r.value(reflect.ValueOf(into).Elem(), false) })
}

// DeepBody is like Body, for a request that may nest to the given depth.
func (c *Call) DeepBody(into any, depth int) error {
	if err := c.WantMedia(ContentTypeJSON); err != nil {
		return err
	}
	return readNested(c.ctx.PostBody(), depth, func(r bodyReader) { r.value(reflect.ValueOf(into).Elem(), false) })
}

// decodeOpen is like decode, but skips unknown fields.
func decodeOpen(data []byte, into any) error {
	return readJSON(data, func(r bodyReader) {
		r.open = true
		r.value(reflect.ValueOf(into).Elem(), false)
	})
}

// decodeObject reads any JSON object. Numbers become json.Number, so they keep their precision.
func decodeObject(data []byte) (members map[string]any, err error) {
	if err := readJSON(data, func(r bodyReader) { r.RawObject() }); err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	err = d.Decode(&members)
	return members, err
}

// value reads the next value into v. The caller passes the result of readsText for v's type.
func (r bodyReader) value(v reflect.Value, text bool) {
	switch t, kind := v.Type(), v.Kind(); {
	case t == scopesType:
		v.SetString(string(r.scopes(maxElements)))
	case t == rawType:
		v.SetBytes(r.RawObject())
	case text:
		if err := v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText(r.Bytes()); err != nil {
			r.Fail("%v", err)
		}
	case kind == reflect.String:
		v.SetString(r.Text())
	case kind == reflect.Int64:
		v.SetInt(r.integer())
	case kind == reflect.Uint64:
		v.SetUint(r.unsigned())
	case kind == reflect.Bool:
		v.SetBool(r.Bool())
	case kind == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		r.value(v.Elem(), readsText(t.Elem()))
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 0, 0)) // an empty list differs from an absent one
		text = readsText(t.Elem())
		r.Array()
		for i := 0; r.hasElement(i, maxElements); i++ {
			v.Grow(1)
			v.SetLen(i + 1)
			r.value(v.Index(i), text)
		}
	case kind == reflect.Map:
		m := map[string]string{}
		for r.Object(); r.More(); {
			key := r.Text()
			m[key] = r.Text()
		}
		v.Set(reflect.ValueOf(m))
	case kind == reflect.Struct:
		r.structure(v)
	default:
		panic("BUG: no request field is of type " + t.String())
	}
}

func (r bodyReader) structure(v reflect.Value) {
	fields := fieldsOf(v.Type())
	for r.Object(); r.More(); {
		switch f, known := fields.byName[string(r.Bytes())]; {
		case !known && r.open:
			r.Skip()
		case !known:
			r.refuseUnknown(v.Type())
		case f.optional && r.Null():
			v.FieldByIndex(f.path).SetZero()
		default:
			to := v.FieldByIndex(f.path)
			r.value(to, f.text)
			if f.nonZero && (to.IsZero() || to.Kind() == reflect.Slice && to.Len() == 0) {
				r.refuseZero()
			}
		}
	}
}

func (r bodyReader) refuseUnknown(t reflect.Type) {
	r.Fail("is unknown; the fields here are %s", fieldsOf(t).names)
}

// refuseZero refuses a value that would look like an absent field. An absent expiry means "never", and an absent duration
// means "the longest". A zero that the client computed must not get that meaning.
func (r bodyReader) refuseZero() {
	r.Fail("is zero or empty, which sets nothing; leave it out, or send null, to use the default")
}

// hasElement reports whether the current array has an element at index i. It refuses arrays that exceed the limit.
func (r bodyReader) hasElement(i, limit int) bool {
	more := r.More()
	if more && i >= limit {
		r.Skip()
		r.Fail("is one entry too many; at most %d are allowed", limit)
		return false
	}
	return more
}

func (r bodyReader) integer() int64 {
	text := r.Number()
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		r.Fail("is %.40s; it must be a whole number between %d and %d", text, int64(math.MinInt64), int64(math.MaxInt64))
	}
	return n
}

func (r bodyReader) unsigned() uint64 {
	n := r.integer()
	if n < 0 {
		r.Fail("is %d; it must not be negative", n)
	}
	return uint64(n)
}

// appendStrings reads null, or an array of at most limit strings.
func (r bodyReader) appendStrings(list []string, limit int) []string {
	if r.Null() {
		return list
	}
	for r.Array(); r.hasElement(len(list), limit); {
		list = append(list, r.Text())
	}
	return list
}

func (r bodyReader) scopes(limit int) identity.Scopes {
	var buffer [8]string // keeps a typical list on the stack
	scopes, err := identity.NewScopes(r.appendStrings(buffer[:0], limit))
	if err != nil {
		r.Fail("%v", err)
	}
	return scopes
}
