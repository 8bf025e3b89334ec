package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// declarations is a repeatable flag that declares arguments. The empty value declares none.
type declarations []wire.DeclaredArgument

const requiredSuffix = ",required"

// declarationForm splits at the last colon, because a tool's name may contain one.
var declarationForm = regexp.MustCompile(`^(.+):([^:=]+)=(\w+)(` + requiredSuffix + `)?$`)

func (d *declarations) Set(text string) error {
	if text == "" {
		return nil
	}
	parts := declarationForm.FindStringSubmatch(text)
	if parts == nil {
		return fmt.Errorf("write TOOL:NAME=TYPE or TOOL:NAME=TYPE%s, with one of the types %v", requiredSuffix, identity.ArgumentTypes())
	}
	*d = append(*d, wire.DeclaredArgument{Tool: parts[1], Name: parts[2], Type: identity.ArgumentType(parts[3]), Required: parts[4] != ""})
	return nil
}

func (d *declarations) String() string {
	texts := make([]string, len(*d))
	for i, a := range *d {
		if texts[i] = fmt.Sprintf("%s:%s=%s", a.Tool, a.Name, a.Type); a.Required {
			texts[i] += requiredSuffix
		}
	}
	return strings.Join(texts, " ")
}

func (*declarations) Type() string { return "TOOL:NAME=TYPE" }
