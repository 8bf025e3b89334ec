package cedar

import (
	"slices"

	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// anyCall is the setting of a tool call by any type of agent.
var anyCall = setting{act: policy.CallTool}

// reach evaluates a condition for a call of which only the application is known, and the tool's name unless that is empty.
type reach func(*facts) certainty

func callOf(application *identity.Application, tool string) *facts {
	return &facts{application: application, Facts: policy.Facts{
		Action: policy.CallTool, Tool: &policy.Tool{Name: tool}, Applications: []*identity.Application{application},
	}}
}

// ConcernsCalls reports whether an enforced or monitored policy may apply to a tool call at the application. It returns false
// only if the action, or the application's name or tags, rule out every statement.
func (s *Set) ConcernsCalls(application *identity.Application) bool {
	if s == nil {
		return false
	}
	call := callOf(application, "")
	return len(s.broken) > 0 || slices.ContainsFunc(s.slices[policy.CallTool][:], func(rules []*rule) bool {
		return slices.ContainsFunc(rules, func(r *rule) bool { return r.reach(call) != never })
	})
}

func reachOfAll(conditions ...ast.IsNode) reach {
	parts := make([]reach, len(conditions))
	for i, n := range conditions {
		parts[i] = reachOf(n)
	}
	return func(f *facts) certainty {
		result := always
		for _, part := range parts {
			switch part(f) {
			case never:
				return never
			case open:
				result = open
			}
		}
		return result
	}
}

func (r reach) not() reach { return func(f *facts) certainty { return opposite[r(f)] } }

func negated(n ast.IsNode) ast.IsNode { return ast.NodeTypeNot{UnaryNode: ast.UnaryNode{Arg: n}} }

func reachOf(n ast.IsNode) reach {
	switch n := n.(type) {
	case ast.NodeTypeAnd:
		return reachOfAll(n.Left, n.Right)
	case ast.NodeTypeOr:
		return reachOfAll(negated(n.Left), negated(n.Right)).not()
	case ast.NodeTypeNot:
		return reachOf(n.Arg).not()
	}
	p, compiled := anyCall.predicate(n)
	input := inputOf(n)
	return func(f *facts) certainty {
		switch {
		case !compiled:
			return open
		case input == inputApplication, input == inputTool && f.toolName() != "":
			return surely(p.of(f)).sure
		}
		return p.sure
	}
}

// The inputs that an expression can need. Each includes those before it.
const (
	inputApplication = iota
	inputTool
	inputRequest
)

func inputOf(n ast.IsNode) (input int) {
	switch n := n.(type) {
	case ast.NodeTypeVariable:
		if n.Name == "resource" {
			return inputTool
		}
		return inputRequest
	case ast.NodeTypeAccess:
		switch resource := isVariable(n.Arg, "resource"); {
		case resource && n.Value == "name":
			return inputTool
		case resource && (n.Value == "application" || n.Value == "tags"),
			isVariable(n.Arg, "context") && slices.Contains(circumstances[typeApplication], n.Value):
			return inputApplication
		}
		return inputRequest
	case ast.NodeTypeIn:
		if isVariable(n.Left, "resource") && len(namedIn(typeTool, n.Right)) == 0 {
			return inputOf(n.Right)
		}
	case ast.NodeTypeIsIn:
		return inputOf(ast.NodeTypeIn{BinaryNode: ast.BinaryNode{Left: n.Left, Right: n.Entity}})
	}
	for _, child := range children(n) {
		input = max(input, inputOf(child))
	}
	return input
}
