// Package cedar checks, compiles and evaluates operators' policies, which are written in Cedar. It is the only package that
// imports cedar-go, so programs that only verify tokens do not link that library. See ../DESIGN.md.
package cedar

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// Set is all policies at one moment, compiled. It never changes and is safe for concurrent use; the nil Set holds none.
type Set struct {
	policies []*identity.Policy // by id
	texts    map[*identity.Policy]readText
	broken   []brokenPolicy // by id; none that is off
	slices   [policy.Actions][agentTypes][]*rule
	needs    *needs    // of the rules that only Cedar can answer
	pool     sync.Pool // of *facts
}

// readText is what came of reading a policy.
type readText struct {
	statements []*statement
	broken     *identity.Error
}

// brokenPolicy is a policy that another version stored and this build can't read. Its scope is unknown, so it forbids
// everything if it is enforced.
type brokenPolicy struct {
	policy *identity.Policy
	reason *identity.Error
}

// rule is a statement as it is compiled for one action and one type of agent.
type rule struct {
	*statement
	// settled says that the predicate is all of the statement. Where it is not, Cedar has the last word once the
	// predicate holds.
	settled        bool
	predicate      predicate
	perApplication bool // it may be another answer for another application
}

// agentTypes is how many there are, with one for all that this build does not know.
const agentTypes = 4

func typeIndex(t identity.AgentType) int {
	switch t {
	case identity.AgentAutonomous:
		return 0
	case identity.AgentUserDelegated:
		return 1
	case identity.AgentScheduled:
		return 2
	}
	return agentTypes - 1
}

// knownTypes are the types by index; the last one stands for the others.
var knownTypes = [agentTypes]identity.AgentType{identity.AgentAutonomous, identity.AgentUserDelegated, identity.AgentScheduled}

// Policies lists the policies of the set by id, those that are off included.
func (s *Set) Policies() []*identity.Policy {
	if s == nil {
		return nil
	}
	return s.policies
}

// Broken returns an error for each policy that this build can't read. The caller should log them, because an enforced one
// forbids everything.
func (s *Set) Broken() []*identity.Error {
	if s == nil {
		return nil
	}
	var out []*identity.Error
	for _, b := range s.broken {
		out = append(out, b.reason.WithPolicy(b.policy.ID))
	}
	return out
}

// Concern is a policy that may forbid something to agents of a type.
type Concern struct {
	Policy  *identity.Policy
	Actions []string // by name, as policies write them
}

// Concerning are the policies that may ever forbid something to agents of a type, by id, and which of their actions.
// Those that are off forbid nothing.
func (s *Set) Concerning(t identity.AgentType) (all []Concern) {
	for _, p := range s.Policies() {
		c := Concern{Policy: p}
		for act := range policy.Actions {
			applies := slices.ContainsFunc(s.slices[act][typeIndex(t)], func(r *rule) bool { return r.policy == p }) ||
				slices.ContainsFunc(s.broken, func(b brokenPolicy) bool { return b.policy == p })
			if applies {
				c.Actions = append(c.Actions, act.String())
			}
		}
		if len(c.Actions) > 0 {
			all = append(all, c)
		}
	}
	return all
}

// Applies implements policy.Policies.
func (s *Set) Applies(act policy.Action, t identity.AgentType) bool {
	return s != nil && (len(s.broken) > 0 || len(s.slices[act][typeIndex(t)]) > 0)
}

// Evaluate implements policy.Policies. It continues after a policy forbids, so that the diagnostics are complete.
func (s *Set) Evaluate(given policy.Facts, d *policy.Diagnostics, x *policy.Explanation) policy.Verdict {
	f, ok := s.pool.Get().(*facts)
	if !ok {
		f = new(facts)
	}
	f.Facts, f.needs = given, s.needs
	applications := f.resources()

	result := tally{diagnostics: d, explanation: x}
	for _, b := range s.broken {
		result.forbid(&policy.Verdict{Policy: b.policy, Failure: reason(b.reason)}, policy.OutcomeError)
	}
	for _, r := range s.slices[f.Action][typeIndex(f.Agent.Type)] {
		if r.perApplication && len(applications) == 0 {
			result.pass(r, policy.OutcomeNotReached)
			continue
		}
		if given.Approved && given.SelfApproved {
			f.approved(r.selfApproval)
		}
		switch forbids, application, err := r.ask(f, applications); {
		case forbids:
			v, outcome := r.verdict(f, application, err)
			result.forbid(&v, outcome)
		case r.approval && f.Approved && r.lifted(f, applications):
			d.Approved = add(d.Approved, r.policy.ID)
			result.pass(r, policy.OutcomeApproved)
		case x != nil:
			result.pass(r, policy.OutcomePasses)
		}
	}
	d.UserMayApprove = result.verdict.UserMayApprove
	if result.verdict.Application == &f.issuer {
		result.verdict.Application = nil // it has no name, and the next request reuses its memory
	}
	*f = facts{}
	s.pool.Put(f)
	return result.verdict
}

// ask evaluates one rule, for each application where that makes a difference, and tells for which of them it forbids.
// Where it can't be evaluated it forbids, too, and err says why.
func (r *rule) ask(f *facts, applications []*identity.Application) (forbids bool, application *identity.Application, err error) {
	if !r.perApplication {
		forbids, err = r.once(f)
		return forbids, nil, err
	}
	for _, a := range applications {
		f.about(a)
		if forbids, err = r.once(f); forbids {
			return true, a, err
		}
	}
	return false, nil, nil
}

func (r *rule) decide(f *facts) (forbids bool, err error) {
	if r.arguments != nil {
		if err := r.checkArguments(f); err != nil {
			return true, err
		}
	}
	if !r.predicate.of(f) {
		return false, nil
	}
	if r.settled {
		return true, nil
	}
	forbids, err = r.evaluate(f)
	return forbids || err != nil, err
}

// lifted reports whether the rule would forbid without the approval.
func (r *rule) lifted(f *facts, applications []*identity.Application) bool {
	f.approved(false)
	forbids, _, _ := r.ask(f, applications) //nolint:errcheck // what can't be evaluated forbids
	f.approved(true)
	return forbids
}

// Cache keeps policies compiled from one state of the cluster to the next. The zero Cache is ready, and safe for
// concurrent use.
type Cache struct {
	// Compiled, where it is set, hears of each set that was compiled, before any request gets it. It is set before the
	// first use.
	Compiled func(*Set)

	latest   atomic.Pointer[revisioned]
	previous atomic.Pointer[revisioned] // for a request that still reads the state before

	compiling sync.Mutex
}

type revisioned struct {
	revision uint64
	set      *Set
}

// At returns the policies of a state, which are the same as long as its revision is. A request reads both from one
// View, and so gets the policies of that very View, whatever other requests do meanwhile. List is called where they
// have to be compiled, and by one request at a time: those that want the new policies wait for them.
func (c *Cache) At(revision uint64, list func() []*identity.Policy) *Set {
	if s, ok := c.have(revision); ok {
		return s
	}
	c.compiling.Lock()
	defer c.compiling.Unlock()
	if s, ok := c.have(revision); ok {
		return s
	}
	latest := c.latest.Load()
	next := &revisioned{revision: revision}
	if latest != nil {
		next.set = compile(list(), latest.set)
	} else {
		next.set = Compile(list())
	}
	if c.Compiled != nil {
		c.Compiled(next.set)
	}
	if latest != nil && revision < latest.revision {
		c.previous.Store(next)
		return next.set
	}
	c.previous.Store(latest)
	c.latest.Store(next)
	return next.set
}

func (c *Cache) have(revision uint64) (*Set, bool) {
	if r := c.latest.Load(); r != nil && r.revision == revision {
		return r.set, true
	}
	if r := c.previous.Load(); r != nil && r.revision == revision {
		return r.set, true
	}
	return nil, false
}
