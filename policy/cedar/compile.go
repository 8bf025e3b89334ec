package cedar

import (
	"errors"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// Compile makes a Set. It never leaves out what it can't read: see Set.Broken. The policies must not be modified
// afterwards.
func Compile(policies []*identity.Policy) *Set { return compile(policies, nil) }

// compile reads anew only what the earlier set does not have: one of a thousand policies changes at a time.
func compile(policies []*identity.Policy, earlier *Set) *Set {
	s := &Set{policies: slices.Clone(policies), needs: nothingYet(), texts: make(map[*identity.Policy]readText, len(policies))}
	slices.SortStableFunc(s.policies, func(a, b *identity.Policy) int { return strings.Compare(a.ID, b.ID) })
	for _, p := range s.policies {
		if p.Mode == identity.PolicyOff {
			continue
		}
		var text readText
		have := false
		if earlier != nil {
			text, have = earlier.texts[p]
		}
		if !have {
			text.statements, text.broken = read(p)
		}
		s.texts[p] = text
		if text.broken != nil {
			s.broken = append(s.broken, brokenPolicy{p, text.broken})
			continue
		}
		for _, one := range text.statements {
			s.file(one)
		}
	}
	return s
}

// With is the set with other policies in it: each takes the place of the one of its id, or is one more.
func (s *Set) With(others ...*identity.Policy) *Set {
	replaced := make(map[string]bool, len(others))
	for _, p := range others {
		replaced[p.ID] = true
	}
	all := slices.Clone(others)
	for _, p := range s.Policies() {
		if !replaced[p.ID] {
			all = append(all, p)
		}
	}
	return compile(all, s)
}

// read is parse for a policy that was checked once, by whichever version. A mode that this build does not know is as
// unreadable as a text.
func read(p *identity.Policy) ([]*statement, *identity.Error) {
	statements, err := parse(p)
	if err == nil {
		err = identity.ValidPolicyMode(p.Mode)
	}
	if err == nil {
		return statements, nil
	}
	var e *identity.Error
	if !errors.As(err, &e) {
		e = identity.Errorf(identity.CodeInternal, "%v", err)
	}
	return nil, e
}

// file puts a statement into each slice in which it may ever forbid.
func (s *Set) file(one *statement) {
	for act := range policy.Actions {
		for i, agentType := range knownTypes {
			if r, applies := one.compile(setting{act, agentType}); applies {
				if !r.settled {
					for _, c := range one.tree.Conditions {
						s.needs.add(c.Body)
					}
				}
				s.slices[act][i] = append(s.slices[act][i], r)
			}
		}
	}
}

// compile turns a statement into a rule for one setting. It reports false if the statement can never forbid there.
func (s *statement) compile(in setting) (r *rule, applies bool) {
	var clauses []ast.IsNode
	for _, clause := range s.clauses() {
		clauses = conjuncts(clauses, clause)
	}
	r = &rule{statement: s, settled: true, predicate: surely(true)}
	for _, clause := range clauses {
		// Compilation stops at the first clause that needs cedar-go. A later false clause must not hide its failure.
		p, ok := in.predicate(clause)
		if !ok {
			r.settled = false
			break
		}
		if r.predicate = r.predicate.and(p); r.predicate.sure == never {
			return nil, false
		}
	}
	r.perApplication = in.act == policy.CreateSession && s.dependsOnResource(in)
	return r, true
}

func (s *statement) dependsOnResource(in setting) bool {
	if p, ok := in.predicate(headClause("resource", s.tree.Resource)); !ok || p.sure == open {
		return true
	}
	return slices.ContainsFunc(s.tree.Conditions, func(c ast.ConditionType) bool {
		return anyNode(c.Body, func(n ast.IsNode) bool { return isVariable(n, "resource") })
	})
}
