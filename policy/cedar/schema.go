package cedar

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"sync"

	cedargo "github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/schema"
	"github.com/cedar-policy/cedar-go/x/exp/schema/resolved"
	"github.com/cedar-policy/cedar-go/x/exp/schema/validate"

	"github.com/deputy-id/deputy/policy"
)

//go:embed schema.cedarschema
var schemaText string

// Schema is what policies may speak about, as Cedar writes a schema.
func Schema() string { return schemaText }

// vocabulary is the schema as a program reads it.
type vocabulary struct {
	*resolved.Schema
	validator *validate.Validator
}

// known is a constant that is computed late: the schema is part of the program.
var known = sync.OnceValue(func() *vocabulary {
	var s schema.Schema
	s.SetFilename("schema.cedarschema")
	if err := s.UnmarshalCedar([]byte(schemaText)); err != nil {
		panic(fmt.Sprintf("BUG: %v", err))
	}
	r, err := s.Resolve()
	if err != nil {
		panic(fmt.Sprintf("BUG: %v", err))
	}
	return &vocabulary{Schema: r, validator: validate.New(r)}
})

// entityTypes are the names of all types, in order.
func (v *vocabulary) entityTypes() []string {
	return texted(slices.Sorted(maps.Keys(v.Entities)))
}

// actionNames are the names of all actions, in order.
func (v *vocabulary) actionNames() []string {
	var names []string
	for uid := range v.Actions {
		names = append(names, string(uid.ID))
	}
	slices.Sort(names)
	return names
}

// attributesOf are the names of an entity's attributes, in order; the empty type stands for the context.
func (v *vocabulary) attributesOf(entity types.EntityType) []string {
	if entity == "" {
		return texted(slices.Sorted(maps.Keys(v.context())))
	}
	return texted(slices.Sorted(maps.Keys(v.Entities[entity].Shape)))
}

// entityAttributes are the attribute names of all entity types, in order.
func (v *vocabulary) entityAttributes() (names []string) {
	for entity := range v.Entities {
		names = append(names, v.attributesOf(entity)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// context is that of any action: they share one.
func (v *vocabulary) context() resolved.RecordType {
	return v.Actions[actionUID(policy.CreateSession)].AppliesTo.Context
}

func texted[T ~string](list []T) []string {
	out := make([]string, len(list))
	for i, t := range list {
		out[i] = string(t)
	}
	return out
}

func actionUID(act policy.Action) types.EntityUID {
	return cedargo.NewEntityUID("Action", types.String(act.String()))
}

// The entity types of the schema. A decision is about one of each at most: see facts.
const (
	typeAgent       types.EntityType = "Agent"
	typeUser        types.EntityType = "User"
	typeGroup       types.EntityType = "Group"
	typeApplication types.EntityType = "Application"
	typeTool        types.EntityType = "Tool"
	typeAction      types.EntityType = "Action"
)

// principalType is the entity type that performs the action.
func principalType(act policy.Action) types.EntityType {
	if act == policy.Delegate {
		return typeUser
	}
	return typeAgent
}

// resourceType is the entity type that the action is performed on.
func resourceType(act policy.Action) types.EntityType {
	return [policy.Actions]types.EntityType{typeApplication, typeTool, typeAgent}[act]
}
