package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// declarations is a repeatable flag that declares arguments. The empty value declares none.
type declarations []wire.DeclaredArgument

// declarationForm splits at the last colon, because a tool's name may contain one.
var declarationForm = regexp.MustCompile(`^(.+):([^:=]+)=(\w+)((?:,\w+)*)$`)

func (d *declarations) Set(text string) error {
	if text == "" {
		return nil
	}
	parts := declarationForm.FindStringSubmatch(text)
	if parts == nil {
		return fmt.Errorf("write TOOL:NAME=TYPE[,OPTION...], with one of the types %v", identity.ArgumentTypes())
	}
	a := wire.DeclaredArgument{Tool: parts[1], Name: parts[2], Type: identity.ArgumentType(parts[3])}
	for _, option := range strings.Split(parts[4], ",")[1:] {
		switch location := identity.ArgumentLocation(option); {
		case option == "required":
			a.Required = true
		case option == "nullable":
			a.Nullable = true
		case a.Location == "" && slices.Contains(identity.ArgumentLocations(), location):
			a.Location = location
		default:
			return fmt.Errorf("unexpected option %q; use required, nullable, and at most one of %v", option, identity.ArgumentLocations())
		}
	}
	*d = append(*d, a)
	return nil
}

func (d *declarations) String() string {
	texts := make([]string, len(*d))
	for i, a := range *d {
		texts[i] = fmt.Sprintf("%s:%s=%s", a.Tool, a.Name, a.Type)
		if a.Location != "" {
			texts[i] += "," + string(a.Location)
		}
		if a.Required {
			texts[i] += ",required"
		}
		if a.Nullable {
			texts[i] += ",nullable"
		}
	}
	return strings.Join(texts, " ")
}

func (*declarations) Type() string { return "TOOL:NAME=TYPE" }
