package cedar

import (
	"maps"
	"strings"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// needs are the attributes that some policies read of the facts. Cedar's values take longer to make than to look at, so
// only those that are asked for are made.
type needs struct {
	context  map[types.String]attribute
	entities map[types.EntityType]map[types.String]attribute
	labels   bool
	people   bool // and labels in the forms of person.go
}

// everything is needed for a statement that belongs to no Set.
func everything() *needs {
	n := nothingYet()
	n.labels, n.people = true, true
	for _, form := range []types.String{"", asPerson, asAddress} {
		for name := range contextAttributes {
			n.name(name + form)
		}
		for _, attributes := range entityAttributes {
			for name := range attributes {
				n.name(name + form)
			}
		}
	}
	return n
}

// nothingYet is what the statements of a set add to.
func nothingYet() *needs {
	n := &needs{context: make(map[types.String]attribute), entities: make(map[types.EntityType]map[types.String]attribute)}
	for t := range entityAttributes {
		n.entities[t] = make(map[types.String]attribute)
	}
	return n
}

// add takes in what an expression reads. A name is taken in for everything that has an attribute of that name: whose it
// is need not be known.
func (n *needs) add(expression ast.IsNode) {
	switch x := expression.(type) {
	case ast.NodeTypeVariable:
		if x.Name == "context" { // as a whole: below an access it is not come by
			maps.Copy(n.context, contextAttributes)
		}
		return
	case ast.NodeTypeAccess:
		n.name(x.Value)
		if isVariable(x.Arg, "context") {
			return
		}
	case ast.NodeTypeHas:
		n.name(x.Value)
		if isVariable(x.Arg, "context") {
			return
		}
	case ast.NodeTypeHasTag:
		n.labels = true
	case ast.NodeTypeGetTag:
		n.labels = true
		if key, ok := x.Right.(ast.NodeValue); ok {
			text, _ := key.Value.(types.String)
			_, form := formOf(text)
			n.people = n.people || form != nil
		}
	}
	for _, below := range children(expression) {
		n.add(below)
	}
}

func (n *needs) name(name types.String) {
	if a, ok := lookUp(contextAttributes, name); ok {
		n.context[name] = a
	}
	if strings.HasPrefix(string(name), argumentPrefix) {
		return
	}
	for t, attributes := range entityAttributes {
		if a, ok := lookUp(attributes, name); ok {
			n.entities[t][name] = a
		}
	}
}
