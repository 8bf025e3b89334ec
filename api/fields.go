package api

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var (
	scopesType = reflect.TypeFor[identity.Scopes]()
	textType   = reflect.TypeFor[encoding.TextUnmarshaler]()
	rawType    = reflect.TypeFor[json.RawMessage]()
)

// field describes a field of a wire type for the decoder, the upgrade check and the OpenAPI document.
type field struct {
	path     []int
	name     string
	optional bool
	text     bool // see readsText
	nonZero  bool // clients must not send the zero value; see refuseZero
	doc      string
	since    fsm.Format // the first format that has the field; zero: every format
}

type structFields struct {
	list   []field
	byName map[string]*field
	names  string
}

var fieldCache sync.Map // reflect.Type → *structFields; as many as wire has types

// fieldsOf reads the json, doc, zero and since tags of a wire type.
func fieldsOf(t reflect.Type) *structFields {
	if cached, ok := fieldCache.Load(t); ok {
		return cached.(*structFields)
	}
	s := &structFields{byName: map[string]*field{}}
	var names []string
	for _, tag := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(tag.Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		f := field{
			path: tag.Index, name: name, optional: options == "omitempty" || options == "omitzero", text: readsText(tag.Type), doc: tag.Tag.Get("doc"),
		}
		switch zero := tag.Tag.Get("zero"); zero {
		case "":
			f.nonZero = f.optional && isMeasure(tag.Type)
		case "valid", "invalid":
			f.nonZero = zero == "invalid"
		default:
			panic("BUG: the tag zero of " + tag.Name + " is neither valid nor invalid")
		}
		if since := tag.Tag.Get("since"); since != "" {
			number, err := strconv.ParseUint(since, 10, 16)
			if err != nil {
				panic("BUG: the tag since of " + tag.Name + " is no format")
			}
			f.since = fsm.Format(number)
		}
		s.list = append(s.list, f)
		s.byName[name] = &f
		names = append(names, name)
	}
	s.names = strings.Join(names, ", ")
	fieldCache.Store(t, s)
	return s
}

// isMeasure reports whether values of a type are times, numbers or enum values. Free text may be empty.
func isMeasure(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Int64:
		return true
	case reflect.String:
		return t != reflect.TypeFor[string]() && t != scopesType
	}
	return false
}

// readsText reports whether a type implements encoding.TextUnmarshaler. This takes longer than reading most values.
func readsText(t reflect.Type) bool { return reflect.PointerTo(t).Implements(textType) }
