package identity

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Limits of an application's addresses and declared arguments.
const (
	MaxAddresses         = 16
	MaxDeclaredArguments = 128
)

// ArgumentType is the type that a declared argument has in policies.
type ArgumentType string

// The types of declared arguments.
const (
	ArgumentString  ArgumentType = "string"
	ArgumentBool    ArgumentType = "bool"
	ArgumentLong    ArgumentType = "long"    // an integer below 2^53 in magnitude
	ArgumentDecimal ArgumentType = "decimal" // at most four digits after the point
	ArgumentSet     ArgumentType = "set"     // of strings
)

// ArgumentTypes lists every type.
func ArgumentTypes() []ArgumentType {
	return []ArgumentType{ArgumentString, ArgumentBool, ArgumentLong, ArgumentDecimal, ArgumentSet}
}

// ArgumentLocation is the part of a call in which the tool reads an argument.
type ArgumentLocation string

// The locations of declared arguments.
const (
	ArgumentInBody  ArgumentLocation = "body" // a JSON body, or the arguments of an MCP call
	ArgumentInPath  ArgumentLocation = "path"
	ArgumentInQuery ArgumentLocation = "query"
	ArgumentInForm  ArgumentLocation = "form" // a URL-encoded body
)

// ArgumentLocations lists every location.
func ArgumentLocations() []ArgumentLocation {
	return []ArgumentLocation{ArgumentInBody, ArgumentInPath, ArgumentInQuery, ArgumentInForm}
}

// Argument declares an argument of a tool, so that policies can read it.
type Argument struct {
	Tool     string           `codec:"o"`
	Name     string           `codec:"n"` // dots separate the names of nested objects
	Type     ArgumentType     `codec:"t"`
	Required bool             `codec:"r,omitempty"`
	Location ArgumentLocation `codec:"l,omitempty"` // empty: the body
	Nullable bool             `codec:"u,omitempty"` // null counts as absent
}

// In returns the argument's location, with the default applied.
func (a *Argument) In() ArgumentLocation { return cmp.Or(a.Location, ArgumentInBody) }

// Of reports whether the argument belongs to the tool. It ignores case, because the tool's server might.
func (a *Argument) Of(tool string) bool { return strings.EqualFold(a.Tool, tool) }

// Declares reports whether the application declares an argument of the tool.
func (a *Application) Declares(tool string) bool {
	return slices.ContainsFunc(a.Arguments, func(d Argument) bool { return d.Of(tool) })
}

var argumentName = regexp.MustCompile(`^[\w$@-]{1,64}(\.[\w$@-]{1,64}){0,7}$`)

func (v *violations) declarations(pointer string, list []Argument) {
	if len(list) > MaxDeclaredArguments {
		v.add(pointer, "has %d entries; at most %d are allowed", len(list), MaxDeclaredArguments)
		return
	}
	for i, a := range list {
		at := fmt.Sprintf("%s/%d", pointer, i)
		v.required(at+"/tool", a.Tool)
		if strings.Contains(a.Tool, "*") {
			v.add(at+"/tool", "is a pattern; declare the argument for each tool by name")
		}
		if !argumentName.MatchString(a.Name) {
			v.add(at+"/name", "is %.80q; use 1 to 64 letters, digits, '_', '-', '$' or '@', and dots between up to 8 nested names", a.Name)
		}
		if !slices.Contains(ArgumentTypes(), a.Type) {
			v.add(at+"/type", "is %.32q; the types are %v", a.Type, ArgumentTypes())
		}
		switch inBody := a.In() == ArgumentInBody; {
		case !slices.Contains(ArgumentLocations(), a.In()):
			v.add(at+"/location", "is %.32q; the locations are %v", a.Location, ArgumentLocations())
		case !inBody && strings.Contains(a.Name, "."):
			v.add(at+"/name", "is nested, which needs the location body")
		case a.Nullable && (a.Required || !inBody):
			v.add(at+"/nullable", "applies only to an optional argument in the body; remove it")
		}
		for _, b := range list[:i] {
			x, y := strings.ToLower(a.Name)+".", strings.ToLower(b.Name)+"."
			if b.Of(a.Tool) && (strings.HasPrefix(x, y) || strings.HasPrefix(y, x)) {
				v.add(at+"/name", "overlaps %.80q of the same tool; keep one of them", b.Name)
				break
			}
		}
	}
}
