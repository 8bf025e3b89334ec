package cedar

import (
	"slices"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// Most of what people write in policies is compiled into functions over the facts, since Cedar's own evaluator makes
// a record of all circumstances for each request, and hashes every scope in it: that would cost a mint more than all
// of Deputy's own rules. What follows is the part of Cedar that can't fail once the schema has been obeyed: no
// arithmetic, which may overflow, and nothing that is looked up beyond the facts. The rest is left to Cedar's own
// evaluator (see interpreter.go), and a test holds the two to the same answers over random policies and requests.

// predicate is a condition, compiled. It may be known to be true or false for all requests of its setting.
type predicate struct {
	holds func(*facts) bool
	sure  certainty
}

type certainty uint8

const (
	open certainty = iota
	always
	never
)

func (p predicate) of(f *facts) bool {
	switch p.sure {
	case always:
		return true
	case never:
		return false
	}
	return p.holds(f)
}

func surely(holds bool) predicate {
	if holds {
		return predicate{sure: always}
	}
	return predicate{sure: never}
}

func when(holds func(*facts) bool) predicate { return predicate{holds: holds} }

func (p predicate) and(q predicate) predicate {
	switch {
	case p.sure == never, q.sure == always:
		return p
	case p.sure == always:
		return q
	case q.sure == never:
		return q // the left side can't fail
	}
	left, right := p.holds, q.holds
	return when(func(f *facts) bool { return left(f) && right(f) })
}

func (p predicate) or(q predicate) predicate {
	switch {
	case p.sure == always, q.sure == never:
		return p
	case p.sure == never:
		return q
	case q.sure == always:
		return q
	}
	left, right := p.holds, q.holds
	return when(func(f *facts) bool { return left(f) || right(f) })
}

func (p predicate) not() predicate {
	switch p.sure {
	case always:
		return surely(false)
	case never:
		return surely(true)
	}
	holds := p.holds
	return when(func(f *facts) bool { return !holds(f) })
}

// setting is what a statement is compiled for. The types of principal and resource follow from the action, and the
// type of the agent is known, so that what is about others is found to be false once and for all.
type setting struct {
	act       policy.Action
	agentType identity.AgentType // "" for one that this build does not know
}

// predicate compiles a condition; ok is false where it is beyond what can be compiled.
func (s setting) predicate(n ast.IsNode) (p predicate, ok bool) {
	switch n := n.(type) {
	case ast.NodeValue:
		b, ok := n.Value.(types.Boolean)
		return surely(bool(b)), ok
	case ast.NodeTypeAnd:
		return s.joined(n.Left, n.Right, never, predicate.and)
	case ast.NodeTypeOr:
		return s.joined(n.Left, n.Right, always, predicate.or)
	case ast.NodeTypeNot:
		p, ok := s.predicate(n.Arg)
		return p.not(), ok
	case ast.NodeTypeIfThenElse:
		return s.choice(n)
	case ast.NodeTypeEquals:
		return s.equal(n.Left, n.Right)
	case ast.NodeTypeNotEquals:
		p, ok := s.equal(n.Left, n.Right)
		return p.not(), ok
	case ast.NodeTypeLessThan:
		return s.compare(n.Left, n.Right, func(a, b int64) bool { return a < b })
	case ast.NodeTypeLessThanOrEqual:
		return s.compare(n.Left, n.Right, func(a, b int64) bool { return a <= b })
	case ast.NodeTypeGreaterThan:
		return s.compare(n.Left, n.Right, func(a, b int64) bool { return a > b })
	case ast.NodeTypeGreaterThanOrEqual:
		return s.compare(n.Left, n.Right, func(a, b int64) bool { return a >= b })
	case ast.NodeTypeContains:
		return s.contains(n.Left, n.Right)
	case ast.NodeTypeContainsAll:
		return s.sets(n.Left, n.Right, texts.containsAll)
	case ast.NodeTypeContainsAny:
		return s.sets(n.Left, n.Right, texts.containsAny)
	case ast.NodeTypeIsEmpty:
		set, ok := s.texts(n.Arg)
		return when(func(f *facts) bool { return set(f).isEmpty() }), ok
	case ast.NodeTypeLike:
		text, ok := s.text(n.Arg)
		pattern := n.Value
		return when(func(f *facts) bool { return pattern.Match(types.String(text.of(f))) }), ok
	case ast.NodeTypeIs:
		e, ok := s.entity(n.Left)
		return surely(e.is == n.EntityType), ok
	case ast.NodeTypeIn:
		return s.in(n.Left, n.Right)
	case ast.NodeTypeIsIn:
		e, ok := s.entity(n.Left)
		if !ok {
			return predicate{}, false
		}
		in, ok := s.in(n.Left, n.Entity)
		return surely(e.is == n.EntityType).and(in), ok
	case ast.NodeTypeHas:
		return s.has(n)
	case ast.NodeTypeAccess:
		a, ok := s.attribute(n)
		return when(a.holds), ok && a.kind == kindBool
	case ast.NodeTypeHasTag:
		key, ok := s.label(n.Left, n.Right)
		return when(func(f *facts) bool { _, has := f.Agent.Labels[key]; return has }), ok
	case ast.NodeTypeExtensionCall:
		return s.addressTest(n)
	}
	return predicate{}, false
}

// joined compiles && and ||. The right side is not looked at where the left one settles it, neither by Cedar: what it
// says need not even fit the schema.
func (s setting) joined(left, right ast.IsNode, settles certainty, join func(p, q predicate) predicate) (predicate, bool) {
	p, ok := s.predicate(left)
	if !ok || p.sure == settles {
		return p, ok
	}
	q, ok := s.predicate(right)
	return join(p, q), ok
}

func (s setting) choice(n ast.NodeTypeIfThenElse) (predicate, bool) {
	p, ok := s.predicate(n.If)
	if !ok {
		return predicate{}, false
	}
	switch p.sure {
	case always:
		return s.predicate(n.Then)
	case never:
		return s.predicate(n.Else)
	}
	yes, ok1 := s.predicate(n.Then)
	no, ok2 := s.predicate(n.Else)
	return when(func(f *facts) bool {
		if p.holds(f) {
			return yes.of(f)
		}
		return no.of(f)
	}), ok1 && ok2
}

// equal compares two of one kind; Cedar's validator has seen to it that they are, or are entities.
func (s setting) equal(left, right ast.IsNode) (predicate, bool) {
	if a, ok := s.text(left); ok {
		b, ok := s.text(right)
		if a.sure && b.sure {
			return surely(a.literal == b.literal), ok
		}
		return when(func(f *facts) bool { return a.of(f) == b.of(f) }), ok
	}
	if a, aTime, ok := s.number(left); ok {
		b, bTime, ok := s.number(right)
		return when(func(f *facts) bool { return a(f) == b(f) }), ok && aTime == bTime
	}
	if a, ok := s.entity(left); ok {
		b, ok := s.entity(right)
		return a.equal(b), ok
	}
	if a, ok := s.address(left); ok {
		b, ok := s.address(right)
		return when(func(f *facts) bool { return a(f) == b(f) }), ok
	}
	if p, ok := s.predicate(left); ok {
		q, ok := s.predicate(right)
		return when(func(f *facts) bool { return p.of(f) == q.of(f) }), ok
	}
	return predicate{}, false
}

func (s setting) compare(left, right ast.IsNode, compare func(a, b int64) bool) (predicate, bool) {
	a, aTime, ok1 := s.number(left)
	b, bTime, ok2 := s.number(right)
	return when(func(f *facts) bool { return compare(a(f), b(f)) }), ok1 && ok2 && aTime == bTime
}

func (s setting) contains(left, right ast.IsNode) (predicate, bool) {
	if set, ok := s.texts(left); ok {
		text, ok := s.text(right)
		return when(func(f *facts) bool { return set(f).contains(text.of(f)) }), ok
	}
	if set, ok := left.(ast.NodeTypeSet); ok {
		numbers := make([]int64, len(set.Elements))
		for i, e := range set.Elements {
			n, ok := literalOf[types.Long](e)
			if !ok {
				return predicate{}, false
			}
			numbers[i] = int64(n)
		}
		number, isTime, ok := s.number(right)
		return when(func(f *facts) bool { return slices.Contains(numbers, number(f)) }), ok && !isTime
	}
	return predicate{}, false
}

func (s setting) sets(left, right ast.IsNode, compare func(a, b texts) bool) (predicate, bool) {
	a, ok1 := s.texts(left)
	b, ok2 := s.texts(right)
	return when(func(f *facts) bool { return compare(a(f), b(f)) }), ok1 && ok2
}

func (s setting) has(n ast.NodeTypeHas) (predicate, bool) {
	attributes, ok := s.attributesOf(n.Arg)
	if !ok {
		return predicate{}, false
	}
	a, known := lookUp(attributes, n.Value)
	switch {
	case !known:
		return surely(false), true
	case a.has == nil:
		return surely(true), true
	}
	return when(a.has), true
}

// addressTest compiles the methods of an address that answer yes or no.
func (s setting) addressTest(n ast.NodeTypeExtensionCall) (predicate, bool) {
	if len(n.Args) == 0 {
		return predicate{}, false
	}
	address, ok := s.address(n.Args[0])
	if !ok {
		return predicate{}, false
	}
	switch n.Name {
	case "isInRange":
		if len(n.Args) != 2 {
			return predicate{}, false
		}
		within, ok := s.address(n.Args[1])
		return when(func(f *facts) bool { return within(f).Contains(address(f)) }), ok
	case "isIpv4":
		return when(func(f *facts) bool { return address(f).IsIPv4() }), true
	case "isIpv6":
		return when(func(f *facts) bool { return address(f).IsIPv6() }), true
	case "isLoopback":
		return when(func(f *facts) bool { return address(f).IsLoopback() }), true
	case "isMulticast":
		return when(func(f *facts) bool { return address(f).IsMulticast() }), true
	}
	return predicate{}, false
}

// attributesOf are those of what an expression stands for: the context, or one of the entities of the facts.
func (s setting) attributesOf(n ast.IsNode) (map[types.String]attribute, bool) {
	if isVariable(n, "context") {
		return contextAttributes, true
	}
	e, ok := s.entity(n)
	if !ok || e.sure {
		return nil, false
	}
	attributes, ok := entityAttributes[e.is]
	return attributes, ok
}

func (s setting) attribute(n ast.NodeTypeAccess) (attribute, bool) {
	attributes, ok := s.attributesOf(n.Arg)
	if !ok {
		return attribute{}, false
	}
	return lookUp(attributes, n.Value)
}

// entityValue is an entity: the one of its type that the facts are about, or, where that is sure, one by its id.
type entityValue struct {
	is      types.EntityType
	literal string
	sure    bool
}

func (s setting) entity(n ast.IsNode) (entityValue, bool) {
	switch n := n.(type) {
	case ast.NodeTypeVariable:
		switch n.Name {
		case "principal":
			return entityValue{is: principalType(s.act)}, true
		case "resource":
			return entityValue{is: resourceType(s.act)}, true
		case "action":
			return entityValue{is: typeAction, literal: s.act.String(), sure: true}, true
		}
	case ast.NodeTypeAccess:
		if isVariable(n.Arg, "context") {
			a, ok := contextAttributes[n.Value]
			return entityValue{is: a.entity}, ok && a.kind == kindEntity
		}
	case ast.NodeValue:
		uid, ok := n.Value.(types.EntityUID)
		return entityValue{is: uid.Type, literal: string(uid.ID), sure: true}, ok
	}
	return entityValue{}, false
}

func (e entityValue) equal(o entityValue) predicate {
	switch {
	case e.is != o.is:
		return surely(false)
	case e.sure && o.sure:
		return surely(e.literal == o.literal)
	case e.sure:
		return o.equal(e)
	case o.sure:
		return isExactly(e.is, o.literal)
	}
	return surely(true) // there is only one of a type
}

// isExactly is idOf compared with an id; agents are what policies name most.
func isExactly(is types.EntityType, id string) predicate {
	switch is {
	case typeAgent:
		return when(func(f *facts) bool { return f.Agent.Name == id })
	case typeApplication:
		return when(func(f *facts) bool { return f.application.Name == id })
	}
	return when(func(f *facts) bool { return f.idOf(is) == id })
}

// in compiles `entity in entity` and `entity in [entity, …]`, with the right side written out.
func (s setting) in(left, right ast.IsNode) (predicate, bool) {
	e, ok := s.entity(left)
	if !ok || e.sure && e.is != typeAction {
		return predicate{}, false
	}
	elements := []ast.IsNode{right}
	if set, ok := right.(ast.NodeTypeSet); ok {
		elements = set.Elements
	}
	p := surely(false)
	for _, element := range elements {
		parent, ok := s.entity(element)
		if !ok || !parent.sure {
			return predicate{}, false
		}
		p = p.or(e.in(parent))
	}
	return p, true
}

func (e entityValue) in(parent entityValue) predicate {
	switch {
	case e.sure || e.is == parent.is:
		return e.equal(parent)
	case parent.is == typeGroup && e.is == typeAgent:
		return when(func(f *facts) bool { return slices.Contains(f.Agent.Groups, parent.literal) })
	case parent.is == typeGroup && e.is == typeUser, parent.is == typeApplication && e.is == typeTool:
		return when(func(f *facts) bool { return f.isIn(e.is, parent.is, parent.literal) })
	}
	return surely(false)
}

// textValue is a string, from the facts or written out.
type textValue struct {
	read    func(*facts) string
	literal string
	sure    bool
}

func (t textValue) of(f *facts) string {
	if t.sure {
		return t.literal
	}
	return t.read(f)
}

func (s setting) text(n ast.IsNode) (textValue, bool) {
	switch n := n.(type) {
	case ast.NodeValue:
		text, ok := n.Value.(types.String)
		return textValue{literal: string(text), sure: true}, ok
	case ast.NodeTypeAccess:
		a, ok := s.attribute(n)
		if !ok || a.kind != kindText {
			return textValue{}, false
		}
		if n.Value == "agent_type" && s.agentType != "" {
			return textValue{literal: string(s.agentType), sure: true}, true
		}
		return textValue{read: a.text}, true
	case ast.NodeTypeGetTag:
		key, ok := s.label(n.Left, n.Right)
		name, form := formOf(types.String(key))
		if form == nil {
			return textValue{read: func(f *facts) string { return f.Agent.Labels[key] }}, ok
		}
		return textValue{read: func(f *facts) string { return form(f.Agent.Labels[string(name)]) }}, ok
	}
	return textValue{}, false
}

// label is the key of a tag that is written out; only agents have tags.
func (s setting) label(of, key ast.IsNode) (string, bool) {
	e, ok := s.entity(of)
	if !ok || e.sure || e.is != typeAgent {
		return "", false
	}
	text, ok := literalOf[types.String](key)
	return string(text), ok
}

func (s setting) texts(n ast.IsNode) (func(*facts) texts, bool) {
	switch n := n.(type) {
	case ast.NodeTypeAccess:
		a, ok := s.attribute(n)
		return a.texts, ok && a.kind == kindTexts
	case ast.NodeTypeSet:
		literal := texts{list: make([]string, len(n.Elements))}
		for i, element := range n.Elements {
			text, ok := literalOf[types.String](element)
			if !ok {
				return nil, false
			}
			literal.list[i] = string(text)
		}
		return func(*facts) texts { return literal }, len(n.Elements) > 0
	}
	return nil, false
}

// number compiles a long, or a time in milliseconds; the two never meet in one comparison.
func (s setting) number(n ast.IsNode) (read func(*facts) int64, isTime, ok bool) {
	switch n := n.(type) {
	case ast.NodeValue:
		value, ok := n.Value.(types.Long)
		return func(*facts) int64 { return int64(value) }, false, ok
	case ast.NodeTypeAccess:
		a, ok := s.attribute(n)
		return a.long, a.kind == kindTime, ok && (a.kind == kindLong || a.kind == kindTime)
	case ast.NodeTypeExtensionCall:
		literal, ok := constructed(n, "datetime")
		if !ok {
			return nil, false, false
		}
		t, err := types.ParseDatetime(literal)
		millis := t.Milliseconds()
		return func(*facts) int64 { return millis }, true, err == nil
	}
	return nil, false, false
}

func (s setting) address(n ast.IsNode) (func(*facts) types.IPAddr, bool) {
	switch n := n.(type) {
	case ast.NodeTypeAccess:
		a, ok := s.attribute(n)
		return a.address, ok && a.kind == kindAddress
	case ast.NodeTypeExtensionCall:
		literal, ok := constructed(n, "ip")
		if !ok {
			return nil, false
		}
		address, err := types.ParseIPAddr(literal)
		return func(*facts) types.IPAddr { return address }, err == nil
	}
	return nil, false
}

// constructed is the text that a value such as ip("10.0.0.0/8") is written with.
func constructed(n ast.NodeTypeExtensionCall, by types.Path) (string, bool) {
	if n.Name != by || len(n.Args) != 1 {
		return "", false
	}
	text, ok := literalOf[types.String](n.Args[0])
	return string(text), ok
}
