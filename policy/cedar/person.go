package cedar

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	cedargo "github.com/cedar-policy/cedar-go"
	cedarast "github.com/cedar-policy/cedar-go/ast"
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/deputy-id/deputy/identity"
)

// People are compared by identity.PersonKey: User@Company.com and user@company.com are one person, whichever of them the
// policy and the principal are written as. Cedar compares bytes, so each statement is rewritten once it is checked: people
// that it names become their keys, and what it compares with a person's id is read in one of the forms below. Both
// evaluators work on the outcome, so neither has a rule of its own. The policy's text stays as it is.
const (
	asPerson  = "\x00person"  // the key of a text, where it is a person's id
	asAddress = "\x00address" // the same of an e-mail address, and "" for everything else
)

// comparePeople rewrites a statement that names people.
func (s *statement) comparePeople() {
	if !slices.ContainsFunc(s.clauses(), namesPerson) {
		return
	}
	tree := *s.tree
	tree.Principal, _ = keyed(tree.Principal).(ast.IsPrincipalScopeNode)
	tree.Resource, _ = keyed(tree.Resource).(ast.IsResourceScopeNode)
	tree.Conditions = nil
	for _, c := range s.tree.Conditions {
		c.Body = byPerson(c.Body)
		tree.Conditions = append(tree.Conditions, c)
	}
	s.tree, s.compiled = &tree, cedargo.NewPolicyFromAST((*cedarast.Policy)(&tree))
}

func namesPerson(clause ast.IsNode) bool {
	return anyNode(clause, func(n ast.IsNode) bool {
		access, _ := n.(ast.NodeTypeAccess)
		uid, _ := literalOf[types.EntityUID](n)
		return access.Value == "id" || uid.Type == typeUser
	})
}

// keyed is the scope of a statement with the key of the person that it names.
func keyed(scope any) any {
	switch scope := scope.(type) {
	case ast.ScopeTypeEq:
		scope.Entity = personUID(scope.Entity)
		return scope
	case ast.ScopeTypeIn:
		scope.Entity = personUID(scope.Entity)
		return scope
	case ast.ScopeTypeIsIn:
		scope.Entity = personUID(scope.Entity)
		return scope
	}
	return scope
}

func personUID(uid types.EntityUID) types.EntityUID {
	if uid.Type == typeUser {
		uid.ID = types.String(identity.PersonKey(string(uid.ID)))
	}
	return uid
}

// byPerson rewrites an expression.
func byPerson(n ast.IsNode) ast.IsNode {
	switch n := n.(type) {
	case ast.NodeValue:
		if uid, ok := n.Value.(types.EntityUID); ok {
			n.Value = personUID(uid)
		}
		return n
	case ast.NodeTypeEquals, ast.NodeTypeNotEquals, ast.NodeTypeContains, ast.NodeTypeContainsAll, ast.NodeTypeContainsAny:
		if slices.ContainsFunc(children(n), mayBeID) {
			return below(n, textByPerson)
		}
	case ast.NodeTypeLike:
		if mayBeID(n.Arg) {
			return likeAddress(n)
		}
	}
	return below(n, byPerson)
}

// mayBeID reports whether the value of an expression may be a person's id, or have one in it. Only users have an id.
func mayBeID(n ast.IsNode) bool {
	switch n := n.(type) {
	case ast.NodeTypeAccess:
		return n.Value == "id"
	case ast.NodeTypeIfThenElse:
		return mayBeID(n.Then) || mayBeID(n.Else)
	case ast.NodeTypeSet:
		return slices.ContainsFunc(n.Elements, mayBeID)
	}
	return false
}

// textByPerson rewrites a text, or a set of them, that is compared with a person's id.
func textByPerson(n ast.IsNode) ast.IsNode { return textAs(n, asPerson) }

func textAs(n ast.IsNode, form types.String) ast.IsNode {
	again := func(n ast.IsNode) ast.IsNode { return textAs(n, form) }
	switch n := n.(type) {
	case ast.NodeValue:
		if text, ok := n.Value.(types.String); ok {
			n.Value = types.String(identity.PersonKey(string(text)))
		}
		return n
	case ast.NodeTypeAccess:
		n.Value += form
		return n
	case ast.NodeTypeGetTag:
		if key, ok := n.Right.(ast.NodeValue); ok {
			if text, ok := key.Value.(types.String); ok {
				n.Right = ast.NodeValue{Value: text + form}
			}
		}
		return n
	case ast.NodeTypeIfThenElse:
		return ast.NodeTypeIfThenElse{If: byPerson(n.If), Then: again(n.Then), Else: again(n.Else)}
	case ast.NodeTypeSet:
		return below(n, again)
	}
	return byPerson(n)
}

// likeAddress has a pattern fit an id as it is, or an address in any case.
func likeAddress(n ast.NodeTypeLike) ast.IsNode {
	folded := ast.NodeTypeLike{Arg: textAs(n.Arg, asAddress), Value: lowered(n.Value)}
	n.Arg = byPerson(n.Arg)
	return ast.NodeTypeOr{BinaryNode: ast.BinaryNode{Left: n, Right: folded}}
}

// lowered is the pattern in lower case. Its parts can be had by its JSON only.
func lowered(p types.Pattern) types.Pattern {
	text, err := p.MarshalJSON()
	var parts []any
	if err == nil {
		err = json.Unmarshal(text, &parts)
	}
	if err != nil {
		panic(fmt.Sprintf("BUG: a pattern does not marshal: %v", err)) // parse recovers, and refuses the policy
	}
	for i, part := range parts {
		if literal, ok := part.(map[string]any); ok {
			parts[i] = strings.ToLower(fmt.Sprint(literal["Literal"]))
		} else {
			parts[i] = types.Wildcard{}
		}
	}
	return types.NewPattern(parts...)
}

// below is a copy of a node with what is directly below it changed.
func below(n ast.IsNode, change func(ast.IsNode) ast.IsNode) ast.IsNode {
	v := reflect.New(reflect.TypeOf(n)).Elem()
	v.Set(reflect.ValueOf(n))
	changeNodes(v, change)
	return v.Interface().(ast.IsNode)
}

func changeNodes(v reflect.Value, change func(ast.IsNode) ast.IsNode) {
	switch v.Kind() {
	case reflect.Interface:
		if n, ok := v.Interface().(ast.IsNode); ok {
			v.Set(reflect.ValueOf(change(n)))
		}
	case reflect.Slice:
		elements := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(elements, v)
		v.Set(elements)
		for i := range elements.Len() {
			changeNodes(elements.Index(i), change)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				changeNodes(v.Field(i), change)
			}
		}
	}
}

// lookUp finds an attribute by the name that an expression reads it by, which may ask for one of the forms above.
func lookUp(attributes map[types.String]attribute, name types.String) (attribute, bool) {
	name, form := formOf(name)
	a, ok := attributes[name]
	if !ok {
		if a, ok = argumentAttribute(name); form != nil && a.kind == kindTexts {
			read := a.texts
			a.texts = func(f *facts) (formed texts) {
				for _, text := range read(f).list {
					formed.list = append(formed.list, form(text))
				}
				return formed
			}
		}
	}
	if ok && form != nil && a.kind == kindText {
		read := a.text
		a.text = func(f *facts) string { return form(read(f)) }
	}
	return a, ok
}

// formOf splits the name of an attribute or a label from the form that is asked for; nil: as it is.
func formOf(name types.String) (types.String, func(string) string) {
	if base, ok := strings.CutSuffix(string(name), asPerson); ok {
		return types.String(base), identity.PersonKey
	}
	if base, ok := strings.CutSuffix(string(name), asAddress); ok {
		return types.String(base), addressKey
	}
	return name, nil
}

func addressKey(id string) string {
	if !identity.IsAddress(id) {
		return ""
	}
	return identity.PersonKey(id)
}
