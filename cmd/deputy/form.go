package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/deputy-id/deputy/identity"
)

// form binds flags to the fields of a request. The same form serves "create", which sends the whole request, and
// "update", which sends the changed fields. With -f, both send a file instead.
type form struct {
	request any          // points to the wire type
	name    *string      // the field that the argument of "create" fills; optional
	finish  func() error // checks and completes the whole request before it is sent; optional

	file   string
	flags  pflag.FlagSet
	fields []formField
}

type formField struct {
	path    string // in a merge patch: "key" or "parent.key"
	target  any
	flag    string
	choices []string
}

// flag binds a flag to target, whose current value is the default. The shell offers the choices.
func (f *form) flag(target any, name, usage string, choices ...string) {
	f.field("", target, name, usage, choices...)
}

// field is like flag, for a value that a merge patch changes at path.
func (f *form) field(path string, target any, name, usage string, choices ...string) {
	switch p := target.(type) {
	case *string:
		f.flags.StringVar(p, name, *p, usage)
	case *bool:
		f.flags.BoolVar(p, name, *p, usage)
	case *int64:
		f.flags.Int64Var(p, name, *p, usage)
	case *[]string:
		f.flags.StringArrayVar(p, name, *p, usage)
	case *map[string]string:
		f.flags.StringToStringVar(p, name, *p, usage)
	case *identity.Scopes:
		f.flags.Var((*scopesValue)(p), name, usage)
	case durationValue:
		f.flags.Var(p, name, usage)
		target = p.count
	default:
		f.flags.Var(target.(pflag.Value), name, usage)
	}
	f.fields = append(f.fields, formField{path, target, name, choices})
}

// attach adds the form's flags to cmd, and -f, which excludes them.
func (f *form) attach(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().AddFlagSet(&f.flags)
	cmd.Flags().StringVarP(&f.file, "file", "f", "", "read the JSON request body from this file (- for standard input)")
	for _, field := range f.fields {
		cmd.MarkFlagsMutuallyExclusive("file", field.flag)
		if field.choices != nil {
			completeWith(cmd, field.flag, field.choices...)
		}
	}
	return cmd
}

// submit returns an action that takes the body from the file, or else from build, and then calls send.
func (f *form) submit(a *app, build func() (any, error), send action) action {
	return func(in *input) (_ any, err error) {
		if f.file != "" {
			in.body, err = a.readBody(f.file)
		} else {
			in.body, err = build()
		}
		if err != nil {
			return nil, err
		}
		return send(in)
	}
}

// whole returns the complete request.
func (f *form) whole() (any, error) {
	if f.finish == nil {
		return f.request, nil
	}
	return f.request, f.finish()
}

// patch returns the flags that the user set as a JSON merge patch (RFC 7396).
func (f *form) patch() (any, error) {
	patch := map[string]any{}
	for _, field := range f.fields {
		if !f.flags.Changed(field.flag) {
			continue
		}
		object, key := patch, field.path
		if parent, child, nested := strings.Cut(key, "."); nested {
			if patch[parent] == nil {
				patch[parent] = map[string]any{}
			}
			object, key = patch[parent].(map[string]any), child
		}
		object[key] = field.target
	}
	if len(patch) == 0 {
		return nil, usagef("nothing to change; set at least one of the flags that --help lists")
	}
	return patch, nil
}
