package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/deputy-id/deputy/identity"
)

// bar remembers that consent between a principal and an agent was withdrawn, or, after the principal's
// consent was withdrawn as a whole by a kill, that it was granted again.
type bar struct {
	principal string // their id, or, since the second format, the key of all its spellings
	agent     string
	made      uint64 // the generation counter when it was set
	barred    bool
	liftable  bool // by the user's own consent; never in the first format
}

// everyAgent is the agent of a bar that remembers the last kill of a principal, also when they were deleted.
const everyAgent = ""

func lessBar(a, b bar) bool {
	if c := strings.Compare(a.principal, b.principal); c != 0 {
		return c < 0
	}
	return a.agent < b.agent
}

// barred decides by the latest of the pair's own marks and the principal's last kill.
func barred(bars *btree.BTreeG[bar], p *principalRow, agent string) bool {
	b, ok := bars.Get(bar{principal: p.ID, agent: agent})
	if key := identity.PersonKey(p.ID); key != p.ID {
		if other, found := bars.Get(bar{principal: key, agent: agent}); found && other.made >= b.made {
			b, ok = other, true
		}
	}
	if ok && (b.made >= p.born || b.barred && p.recalls) && b.made >= p.killed {
		return b.barred
	}
	return p.killed > 0
}

// imposed reports whether the person has a withdrawal that their own consent does not lift. A later kill does not hide it.
func imposed(bars *btree.BTreeG[bar], person []*principalRow, agent string) bool {
	for _, p := range person {
		for _, id := range [...]string{p.ID, identity.PersonKey(p.ID)} {
			if b, _ := bars.Get(bar{principal: id, agent: agent}); b.barred && !b.liftable && (b.made >= p.born || p.recalls) {
				return true
			}
		}
	}
	return false
}

// WithdrawalImposed reports whether the person needs an admin before they can consent to the agent again.
func (v *View) WithdrawalImposed(agent, principal string) bool {
	return imposed(treesOf(v).bars, peopleIn(v.principalsByID, principal), agent)
}

// makeLiftable lets the person's next consent lift their withdrawals.
func (s *state) makeLiftable(person []*principalRow, agent string) {
	for _, p := range person {
		for _, id := range [...]string{p.ID, identity.PersonKey(p.ID)} {
			if b, _ := s.bars.get(bar{principal: id, agent: agent}); b.barred {
				b.liftable = true
				s.bars.set(b)
			}
		}
	}
}

// byUser reports whether this person has sent the command as a user. The first format treats all senders alike.
func (s *state) byUser(p *principalRow) bool {
	return s.format > FirstFormat && s.personOf(s.by) == s.personOf(p.ID)
}

// barredAs is the name under which a withdrawal is remembered. The first format knows no key.
func (s *state) barredAs(p *principalRow) string {
	if s.format == FirstFormat {
		return p.ID
	}
	return identity.PersonKey(p.ID)
}

// liftBar lets the principal lend to the agent again.
func (s *state) liftBar(p *principalRow, agent string) {
	s.bars.delete(bar{principal: p.ID, agent: agent})
	lifted := bar{principal: s.barredAs(p), agent: agent, made: s.generation}
	if p.killed > 0 {
		s.bars.set(lifted) // an exception to the kill
	} else {
		s.bars.delete(lifted)
	}
}

// withdrawConsent has a principal, whether there is one by now or not, lend to an agent no more, or to none.
func (s *state) withdrawConsent(principal, agent string) {
	s.bars.set(bar{principal: identity.PersonKey(principal), agent: agent, made: s.generation, barred: true})
	if agent != everyAgent {
		return
	}
	for _, row := range s.people(principal) {
		changed := *row
		changed.killed, changed.killedAt = s.nextGeneration(), s.time
		s.putPrincipal(&changed)
	}
}

// Withdrawal is that of a principal's consent to an agent; Agent is empty where they withdrew it from all.
type Withdrawal struct{ Principal, Agent string }

// Withdrawals lists what consent was withdrawn and not given again, by principal and agent, strictly after the one given.
// Principals who were deleted are among them.
func (v *View) Withdrawals(after Withdrawal, limit int) (list []Withdrawal) {
	treesOf(v).bars.Ascend(bar{principal: after.Principal, agent: after.Agent}, func(b bar) bool {
		w := Withdrawal{b.principal, b.agent}
		if b.barred && w != after && v.holds(b) {
			list = append(list, w)
		}
		return len(list) < limit
	})
	return list
}

// holds reports whether a bar is the last word about its pair.
func (v *View) holds(b bar) bool {
	rows := peopleIn(v.principalsByID, b.principal)
	if len(rows) == 0 || b.agent == everyAgent {
		return true
	}
	for _, row := range rows {
		if barred(treesOf(v).bars, row, b.agent) {
			return true
		}
	}
	return false
}
