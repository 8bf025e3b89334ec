package cedar

import (
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// clauses are all that has to hold for a statement to forbid, its head included.
func (s *statement) clauses() []ast.IsNode {
	all := []ast.IsNode{headClause("action", s.tree.Action), headClause("principal", s.tree.Principal), headClause("resource", s.tree.Resource)}
	for _, condition := range s.tree.Conditions {
		body := condition.Body
		if condition.Condition == ast.ConditionUnless {
			body = negated(body)
		}
		all = append(all, body)
	}
	return all
}

// headClause writes one part of a statement's head as a condition.
func headClause(name types.String, scope any) ast.IsNode {
	is := ast.NodeTypeVariable{Name: name}
	switch scope := scope.(type) {
	case ast.ScopeTypeEq:
		return ast.NodeTypeEquals{BinaryNode: ast.BinaryNode{Left: is, Right: ast.NodeValue{Value: scope.Entity}}}
	case ast.ScopeTypeIn:
		return ast.NodeTypeIn{BinaryNode: ast.BinaryNode{Left: is, Right: ast.NodeValue{Value: scope.Entity}}}
	case ast.ScopeTypeInSet:
		set := ast.NodeTypeSet{}
		for _, uid := range scope.Entities {
			set.Elements = append(set.Elements, ast.NodeValue{Value: uid})
		}
		return ast.NodeTypeIn{BinaryNode: ast.BinaryNode{Left: is, Right: set}}
	case ast.ScopeTypeIs:
		return ast.NodeTypeIs{Left: is, EntityType: scope.Type}
	case ast.ScopeTypeIsIn:
		return ast.NodeTypeIsIn{NodeTypeIs: ast.NodeTypeIs{Left: is, EntityType: scope.Type}, Entity: ast.NodeValue{Value: scope.Entity}}
	}
	return ast.NodeValue{Value: types.True}
}

// conjuncts splits what is joined by &&, from left to right.
func conjuncts(out []ast.IsNode, n ast.IsNode) []ast.IsNode {
	if and, ok := n.(ast.NodeTypeAnd); ok {
		return conjuncts(conjuncts(out, and.Left), and.Right)
	}
	return append(out, n)
}

func isVariable(n ast.IsNode, name types.String) bool {
	v, ok := n.(ast.NodeTypeVariable)
	return ok && v.Name == name
}

// children returns the nodes directly below n.
func children(n ast.IsNode) (below []ast.IsNode) {
	root := true
	ast.Inspect(ast.NewNode(n), func(child ast.IsNode) bool {
		if root {
			root = false
			return true
		}
		below = append(below, child)
		return false
	})
	return below
}

// anyNode reports whether n or a node below it matches.
func anyNode(n ast.IsNode, match func(ast.IsNode) bool) (found bool) {
	ast.Inspect(ast.NewNode(n), func(n ast.IsNode) bool {
		found = found || match(n)
		return !found
	})
	return found
}

// literalOf returns the value of a node that is a literal of type T.
func literalOf[T types.Value](n ast.IsNode) (T, bool) {
	node, _ := n.(ast.NodeValue)
	value, ok := node.Value.(T)
	return value, ok
}

// namedIn returns the ids of the entity literals of one type.
func namedIn(t types.EntityType, nodes ...ast.IsNode) (ids []string) {
	for _, n := range nodes {
		if uid, _ := literalOf[types.EntityUID](n); uid.Type == t {
			ids = append(ids, string(uid.ID))
		}
		ids = append(ids, namedIn(t, children(n)...)...)
	}
	return ids
}
