package cedar

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	cedargo "github.com/cedar-policy/cedar-go"
	cedarast "github.com/cedar-policy/cedar-go/ast"
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
	"github.com/cedar-policy/cedar-go/x/exp/schema/resolved"
	"github.com/cedar-policy/cedar-go/x/exp/schema/validate"

	"github.com/deputy-id/deputy/identity"
)

// A statement compiles without the applications' declarations. The type of each argument follows from how the statement uses
// it. The argument then becomes an optional attribute of the context, which the validator and both evaluators treat like any
// other. declarations.go compares these types with the declared ones.

// argumentTypes has the arguments of a statement by dotted name. The type is empty if the statement only tests for presence.
type argumentTypes map[string]identity.ArgumentType

const argumentPrefix = "arguments."

// attributeName is the argument's name in the rewritten statement. It includes the type, for argumentAttribute.
func (t argumentTypes) attributeName(name string) types.String {
	return types.String(argumentPrefix + name + "\x00" + string(t[name]))
}

// argumentName returns "a.b" for context.arguments.a.b, and "" for context.arguments.
func argumentName(n ast.IsNode) (string, bool) {
	access, ok := n.(ast.NodeTypeAccess)
	if !ok {
		return "", false
	}
	if isVariable(access.Arg, "context") {
		return "", access.Value == "arguments"
	}
	parent, ok := argumentName(access.Arg)
	return strings.TrimPrefix(parent+"."+string(access.Value), "."), ok
}

// flattenArguments rewrites a statement that reads arguments.
func (s *statement) flattenArguments() {
	found := argumentTypes{}
	// An argument that is only compared with another one gets that one's type in the second round.
	for _, fallback := range []identity.ArgumentType{"", identity.ArgumentString} {
		for _, c := range s.tree.Conditions {
			found.infer(c.Body, identity.ArgumentBool, fallback)
		}
		if len(found) == 0 {
			return
		}
	}
	tree := *s.tree
	tree.Conditions = slices.Clone(tree.Conditions)
	for i, c := range tree.Conditions {
		tree.Conditions[i].Body = found.flatten(c.Body)
	}
	s.arguments, s.tree, s.compiled = found, &tree, cedargo.NewPolicyFromAST((*cedarast.Policy)(&tree))
}

// infer notes the arguments in an expression of the wanted type. The validator reports uses that contradict each other.
func (t argumentTypes) infer(n ast.IsNode, want, fallback identity.ArgumentType) {
	if name, ok := argumentName(n); ok {
		t[name] = cmp.Or(t[name], want, fallback)
		return
	}
	var operands identity.ArgumentType
	switch n := n.(type) {
	case ast.NodeTypeHas:
		if name, ok := argumentName(ast.NodeTypeAccess(n)); ok {
			if _, seen := t[name]; !seen && name != "" {
				t[name] = ""
			}
			return
		}
	case ast.NodeTypeIfThenElse:
		t.infer(n.If, identity.ArgumentBool, fallback)
		t.infer(n.Then, want, fallback)
		t.infer(n.Else, want, fallback)
		return
	case ast.NodeTypeContains:
		if set, ok := n.Left.(ast.NodeTypeSet); ok {
			t.inferAlike(append([]ast.IsNode{n.Right}, set.Elements...), fallback)
			return
		}
		t.infer(n.Left, identity.ArgumentSet, fallback)
		t.infer(n.Right, identity.ArgumentString, fallback)
		return
	case ast.NodeTypeEquals, ast.NodeTypeNotEquals, ast.NodeTypeSet:
		t.inferAlike(children(n), fallback)
		return
	case ast.NodeTypeAnd, ast.NodeTypeOr, ast.NodeTypeNot:
		operands = identity.ArgumentBool
	case ast.NodeTypeLessThan, ast.NodeTypeLessThanOrEqual, ast.NodeTypeGreaterThan, ast.NodeTypeGreaterThanOrEqual,
		ast.NodeTypeAdd, ast.NodeTypeSub, ast.NodeTypeMult, ast.NodeTypeNegate:
		operands = identity.ArgumentLong
	case ast.NodeTypeContainsAll, ast.NodeTypeContainsAny, ast.NodeTypeIsEmpty:
		operands = identity.ArgumentSet
	case ast.NodeTypeExtensionCall:
		if strings.Contains(string(n.Name), "Than") { // lessThan, greaterThanOrEqual, …
			operands = identity.ArgumentDecimal
		}
	}
	for _, child := range children(n) {
		t.infer(child, operands, fallback)
	}
}

// inferAlike is infer for expressions that must have the same type.
func (t argumentTypes) inferAlike(nodes []ast.IsNode, fallback identity.ArgumentType) {
	var common identity.ArgumentType
	for _, n := range nodes {
		common = cmp.Or(common, t.typeOf(n))
	}
	for _, n := range nodes {
		t.infer(n, common, fallback)
	}
}

// typeOf returns the type of an expression, or "" for a string or an unknown type.
func (t argumentTypes) typeOf(n ast.IsNode) identity.ArgumentType {
	if name, ok := argumentName(n); ok {
		return t[name]
	}
	switch n := n.(type) {
	case ast.NodeTypeAdd, ast.NodeTypeSub, ast.NodeTypeMult, ast.NodeTypeNegate:
		return identity.ArgumentLong
	case ast.NodeTypeIfThenElse:
		return cmp.Or(t.typeOf(n.Then), t.typeOf(n.Else))
	case ast.NodeTypeExtensionCall:
		if n.Name == "decimal" {
			return identity.ArgumentDecimal
		}
	}
	if _, _, ok := anyCall.number(n); ok {
		return identity.ArgumentLong
	}
	if _, ok := anyCall.texts(n); ok {
		return identity.ArgumentSet
	}
	if _, ok := anyCall.predicate(n); ok {
		return identity.ArgumentBool
	}
	return ""
}

func (t argumentTypes) flatten(n ast.IsNode) ast.IsNode {
	inContext := func(name string) ast.StrOpNode {
		return ast.StrOpNode{Arg: ast.NodeTypeVariable{Name: "context"}, Value: t.attributeName(name)}
	}
	if name, ok := argumentName(n); ok {
		return ast.NodeTypeAccess{StrOpNode: inContext(name)}
	}
	if has, ok := n.(ast.NodeTypeHas); ok {
		switch name, ok := argumentName(ast.NodeTypeAccess(has)); {
		case ok && name == "":
			return ast.NodeValue{Value: types.True}
		case ok:
			return ast.NodeTypeHas{StrOpNode: inContext(name)}
		}
	}
	return below(n, t.flatten)
}

var schemaTypes = map[identity.ArgumentType]resolved.IsType{
	"":                       resolved.BoolType{}, // never read
	identity.ArgumentString:  resolved.StringType{},
	identity.ArgumentBool:    resolved.BoolType{},
	identity.ArgumentLong:    resolved.LongType{},
	identity.ArgumentDecimal: resolved.ExtensionType("decimal"),
	identity.ArgumentSet:     resolved.SetType{Element: resolved.StringType{}},
}

// validator knows the schema and these arguments.
func (t argumentTypes) validator() *validate.Validator {
	if len(t) == 0 {
		return known().validator
	}
	context := maps.Clone(known().context())
	for name, kind := range t {
		context[t.attributeName(name)] = resolved.Attribute{Type: schemaTypes[kind], Optional: true}
	}
	extended := *known().Schema
	extended.Actions = maps.Clone(extended.Actions)
	for uid, action := range extended.Actions {
		appliesTo := *action.AppliesTo
		appliesTo.Context = context
		action.AppliesTo = &appliesTo
		extended.Actions[uid] = action
	}
	return validate.New(&extended)
}

// argumentAttribute returns the attribute for a result of attributeName.
func argumentAttribute(attributeName types.String) (a attribute, ok bool) {
	rest, prefixed := strings.CutPrefix(string(attributeName), argumentPrefix)
	name, kind, typed := strings.Cut(rest, "\x00")
	if !prefixed || !typed {
		return a, false
	}
	switch identity.ArgumentType(kind) {
	case identity.ArgumentString:
		a = text(argumentValue[string](name))
	case identity.ArgumentLong:
		a = long(argumentValue[int64](name))
	case identity.ArgumentDecimal:
		a = attribute{kind: kindDecimal, long: argumentValue[int64](name)}
	case identity.ArgumentSet:
		a = list(argumentValue[[]string](name))
	default:
		a = truth(argumentValue[bool](name))
	}
	return a.unless(func(f *facts) bool { return f.Arguments[name] == nil }), true
}

func argumentValue[T any](name string) func(*facts) T {
	return func(f *facts) T {
		value, _ := f.Arguments[name].(T) // checkArguments has compared the types
		return value
	}
}
