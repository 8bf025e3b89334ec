package cedar

import (
	"fmt"
	"maps"
	"slices"

	cedargo "github.com/cedar-policy/cedar-go"
	cedarast "github.com/cedar-policy/cedar-go/ast"
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// What policies read of agents, people and applications is written by provisioners, who may not change policies. Here a
// change of such an object is held against the policies: would one of them stop forbidding something?
//
// Each statement is evaluated as far as it goes with the object as it is and as it would be. What follows from anything else
// is unknown, but the same in both. The change weakens a policy if some assignment of the unknowns is forbidden before and
// allowed after.

// Object is what a policy may read and a provisioner may change. At most one of the fields is set.
type Object struct {
	Agent       *identity.Agent
	User        *identity.Principal
	Application *identity.Application
}

func (o Object) kind() types.EntityType {
	switch {
	case o.Agent != nil:
		return typeAgent
	case o.User != nil:
		return typeUser
	case o.Application != nil:
		return typeApplication
	}
	return ""
}

// searchBudget bounds the parts of conditions that one call looks at: some ten milliseconds. What can't be told by then
// counts as weakened.
const searchBudget = 1 << 20

// Weakened returns the first enforced policy that forbids something about an object, and would not any more once the object is
// changed; nil: none. The zero Object in after stands for a deletion: whoever makes the object again chooses all of it but its
// name. Default scopes are left out: that a wider list allows more is what it is for.
func (s *Set) Weakened(before, after Object) *identity.Policy {
	if after.Application != nil {
		if p := s.weakenedByArguments(before.Application, after.Application); p != nil {
			return p
		}
	}
	if after.Application != nil && after.Application.Audience != before.Application.Audience {
		after = Object{} // others may take the audience, which is what a token is good for
	}
	if before.Agent != nil && after.Agent != nil {
		same := *before.Agent
		same.DefaultScopes = after.Agent.DefaultScopes
		before.Agent = &same
	}
	budget := searchBudget
	for _, p := range s.Policies() {
		if p.Mode != identity.PolicyEnforce {
			continue
		}
		for act := range policy.Actions {
			for _, beside := range []bool{false, true} {
				if beside && (act != policy.CreateSession || before.Application == nil) {
					continue
				}
				c := comparison{
					setting: setting{act: act}, subject: before.kind(), beside: beside, unknowns: map[string]*formula{},
					before: before.facts(act, beside), after: after.facts(act, beside),
				}
				if c.weakens(s.texts[p].statements, &budget) {
					return p
				}
			}
		}
	}
	return nil
}

// facts are all that is known of a decision about the object; nil for one that is gone. With beside it is another application
// of the same session that the decision is about.
func (o Object) facts(act policy.Action, beside bool) *facts {
	if o == (Object{}) {
		return nil
	}
	f := &facts{Facts: policy.Facts{Action: act, Agent: o.Agent, User: o.User, Tool: &policy.Tool{}}, application: o.Application}
	if f.Agent == nil {
		f.Agent = &identity.Agent{}
	}
	if o.Application != nil {
		f.Applications = []*identity.Application{o.Application}
	}
	if o.Application == nil || beside {
		f.application = &noApplication
	}
	return f
}

// comparison evaluates conditions for an object before and after a change.
type comparison struct {
	setting
	subject       types.EntityType
	beside        bool
	before, after *facts // after is nil where the object is deleted
	unknowns      map[string]*formula
	differs       bool // some part came out different
}

func (c *comparison) weakens(statements []*statement, budget *int) bool {
	before, after := constant(false), constant(false)
	for _, s := range statements {
		b, a := constant(true), constant(true)
		for _, clause := range s.clauses() {
			if b.is(false) && a.is(false) {
				break // what it says need not fit this action
			}
			cb, ca := c.both(clause)
			b, a = b.and(cb), a.and(ca)
		}
		before, after = before.or(b), after.or(a)
	}
	return c.differs && possible(before.and(after.not()), map[*formula]bool{}, budget)
}

// both evaluates a condition for the object before and after the change.
func (c *comparison) both(n ast.IsNode) (before, after *formula) {
	switch n := n.(type) {
	case ast.NodeTypeAnd:
		b, a := c.both(n.Left)
		if b.is(false) && a.is(false) {
			return b, a
		}
		b2, a2 := c.both(n.Right)
		return b.and(b2), a.and(a2)
	case ast.NodeTypeOr:
		b, a := c.both(n.Left)
		if b.is(true) && a.is(true) {
			return b, a
		}
		b2, a2 := c.both(n.Right)
		return b.or(b2), a.or(a2)
	case ast.NodeTypeNot:
		b, a := c.both(n.Arg)
		return b.not(), a.not()
	case ast.NodeTypeIfThenElse:
		b, a := c.both(n.If)
		yesB, yesA := c.both(n.Then)
		noB, noA := c.both(n.Else)
		return b.and(yesB).or(b.not().and(noB)), a.and(yesA).or(a.not().and(noA))
	case ast.NodeTypeHas:
		if isVariable(n.Arg, "context") && n.Value == "user" { // known by its other name, too
			b, a := c.both(ast.NodeTypeAccess{StrOpNode: ast.StrOpNode{Arg: n.Arg, Value: "autonomous"}})
			return b.not(), a.not()
		}
	}
	return c.leaf(n)
}

// leaf evaluates a condition that is not made of others.
func (c *comparison) leaf(n ast.IsNode) (before, after *formula) {
	if p, ok := c.predicate(n); ok && p.sure != open {
		same := constant(p.sure == always)
		return same, same
	}
	known, changed := c.reads(n)
	grows := !known && changed && c.growsWithApplications(n)
	if known || grows {
		before = c.constant(n, c.before)
		switch {
		case before == nil:
		case c.after != nil:
			after = c.constant(n, c.after)
		case changed:
			after = new(formula)
		default:
			after = before
		}
	}
	switch {
	case before == nil || after == nil:
		before = c.unknown(n)
		if after = before; changed {
			after = new(formula)
		}
	case grows:
		others := c.unknown(n)
		before, after = before.or(others), after.or(others)
	}
	c.differs = c.differs || before != after && !(before.op == opConstant && after.op == opConstant && before.holds == after.holds)
	return before, after
}

// growsWithApplications reports whether a condition holds for a session if it does for one of its applications alone.
func (c *comparison) growsWithApplications(n ast.IsNode) bool {
	var set, of ast.IsNode
	switch n := n.(type) {
	case ast.NodeTypeContains:
		set, of = n.Left, n.Right
	case ast.NodeTypeContainsAny:
		set, of = n.Left, n.Right
	default:
		return false
	}
	access, ok := set.(ast.NodeTypeAccess)
	known, changed := c.reads(of)
	return ok && known && !changed && c.subject == typeApplication && isVariable(access.Arg, "context") &&
		slices.Contains(circumstances[typeApplication], access.Value)
}

// constant evaluates a condition that reads nothing but the object, nil where that fails.
func (c *comparison) constant(n ast.IsNode, f *facts) *formula {
	if p, ok := c.predicate(n); ok {
		return constant(p.of(f))
	}
	alone := ast.Forbid().When(ast.NewNode(n))
	s := &statement{policy: &identity.Policy{}, compiled: cedargo.NewPolicyFromAST((*cedarast.Policy)(alone))}
	holds, err := s.evaluate(f)
	if err != nil {
		return nil
	}
	return constant(holds)
}

// unknown is what stands for a condition that follows from other things than the object. The same condition has the same.
func (c *comparison) unknown(n ast.IsNode) *formula {
	text := fmt.Sprintf("%#v", n)
	if c.unknowns[text] == nil {
		c.unknowns[text] = new(formula)
	}
	return c.unknowns[text]
}

// circumstances are those that follow from an object of each type. Those of an application follow from the others of the
// session as well.
var circumstances = map[types.EntityType][]types.String{
	typeAgent:       {"agent_type", "default_scopes"},
	typeUser:        {"user", "autonomous"},
	typeApplication: {"applications", "application_tags"},
}

// lasting are the attributes that an object has again if it is deleted and made anew, or that may be changed at will.
var lasting = map[types.EntityType][]types.String{
	typeAgent:       {"name", "default_scopes"},
	typeUser:        {"id", "user", "autonomous"},
	typeApplication: {"name", "audience", "application", "applications"},
}

// reads reports whether a condition follows from the object alone, and whether it reads something of it that was changed.
func (c *comparison) reads(n ast.IsNode) (known, changed bool) {
	switch n := n.(type) {
	case ast.NodeTypeVariable:
		if n.Name == "context" {
			return false, true // as a whole
		}
		e, _ := c.entity(n)
		return e.sure || c.isSubject(e), false
	case ast.NodeTypeAccess:
		if known, changed, ok := c.readsAttribute(n); ok {
			return known, changed
		}
	case ast.NodeTypeHas:
		if isVariable(n.Arg, "context") {
			return false, false // the request decides what is present
		}
	case ast.NodeTypeHasTag, ast.NodeTypeGetTag:
		if c.subject != typeAgent {
			return false, false
		}
		known, _ := c.readsBelow(n)
		return known, c.after == nil || !maps.Equal(c.before.Agent.Labels, c.after.Agent.Labels)
	case ast.NodeTypeIn:
		return c.readsGroups(n, n.Left)
	case ast.NodeTypeIsIn:
		return c.readsGroups(n, n.Left)
	}
	return c.readsBelow(n)
}

func (c *comparison) readsBelow(n ast.IsNode) (known, changed bool) {
	known = true
	for _, below := range children(n) {
		k, ch := c.reads(below)
		known, changed = known && k, changed || ch
	}
	return known, changed
}

func (c *comparison) isSubject(e entityValue) bool { return e.is == c.subject && !c.beside }

func (c *comparison) readsAttribute(n ast.NodeTypeAccess) (known, changed, ok bool) {
	a, ok := c.attribute(n)
	if !ok {
		return false, false, false
	}
	name, _ := formOf(n.Value)
	if isVariable(n.Arg, "context") {
		if !slices.Contains(circumstances[c.subject], name) {
			return false, false, true
		}
		return c.subject != typeApplication, c.changes(name, a), true
	}
	e, _ := c.entity(n.Arg)
	ofTool := e.is == typeTool && c.subject == typeApplication && (name == "tags" || name == "application")
	if !c.isSubject(e) && !ofTool {
		return false, false, true
	}
	return true, c.changes(name, a), true
}

func (c *comparison) changes(name types.String, a attribute) bool {
	if c.after == nil {
		return !slices.Contains(lasting[c.subject], name)
	}
	return !a.value(c.before).Equal(a.value(c.after))
}

// readsGroups is reads for what asks whether an entity is in others.
func (c *comparison) readsGroups(n, entity ast.IsNode) (known, changed bool) {
	e, ok := c.entity(entity)
	if !ok || !c.isSubject(e) {
		return c.readsBelow(n)
	}
	known, _ = c.readsBelow(n)
	if c.after == nil {
		return known, true
	}
	before, after := c.before.parentsOf(e.is, typeGroup), c.after.parentsOf(e.is, typeGroup)
	return known, !before.containsAll(after) || !after.containsAll(before)
}
