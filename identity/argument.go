package identity

import (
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
	ArgumentLong    ArgumentType = "long"    // a signed 64-bit integer
	ArgumentDecimal ArgumentType = "decimal" // at most four digits after the point
	ArgumentSet     ArgumentType = "set"     // of strings
)

// ArgumentTypes lists every type.
func ArgumentTypes() []ArgumentType {
	return []ArgumentType{ArgumentString, ArgumentBool, ArgumentLong, ArgumentDecimal, ArgumentSet}
}

// Argument declares an argument of a tool, so that policies can read it.
type Argument struct {
	Tool     string       `codec:"o"`
	Name     string       `codec:"n"` // dots separate the names of nested objects
	Type     ArgumentType `codec:"t"`
	Required bool         `codec:"r,omitempty"`
}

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
		for _, b := range list[:i] {
			x, y := strings.ToLower(a.Name)+".", strings.ToLower(b.Name)+"."
			if b.Of(a.Tool) && (strings.HasPrefix(x, y) || strings.HasPrefix(y, x)) {
				v.add(at+"/name", "overlaps %.80q of the same tool; keep one of them", b.Name)
				break
			}
		}
	}
}
