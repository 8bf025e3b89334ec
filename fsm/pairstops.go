package fsm

import (
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/identity"
)

const (
	// maxPairHandles leaves room for the latest expired delegations, whose calls may still run at a gateway.
	maxPairHandles = 2 * MaxPairDelegations
	// repeatWindow is how long a repeated stop names the same handles, so that its receipt counts the same calls.
	repeatWindow = 15 * time.Minute
	// maxSimilar bounds SimilarPrincipals, and maxTagged the rows that it visits for one spelling.
	maxSimilar, maxTagged = 20, 100

	hintActivatePair = "an admin may allow it again: deputy agent activate %s --principal %s"
)

// StopPair withdraws all delegations from a person to an agent. Value: *Revoked.
type StopPair struct {
	Agent     string `codec:"a"`
	Principal string `codec:"p"`
	Reason    string `codec:"re,omitempty"`
	Block     bool   `codec:"b,omitempty"` // refuse new delegations until ActivatePair
	ByUser    bool   `codec:"u,omitempty"`
}

// ActivatePair lifts the block of a StopPair. Consent stays withdrawn, but the user may give it again. Value: nil.
type ActivatePair struct {
	Agent     string `codec:"a"`
	Principal string `codec:"p"`
}

// Type implements Body.
func (StopPair) Type() Type { return TypeStopPair }

// Type implements Body.
func (ActivatePair) Type() Type { return TypeActivatePair }

func (StopPair) sealed()     {}
func (ActivatePair) sealed() {}

func blockOf(principal, agent string) bar {
	return bar{principal: identity.PersonKey(principal), agent: agent + identity.BlockSuffix}
}

// Block returns the name of the agent, and whether the entry is an operator's block.
func (w Withdrawal) Block() (agent string, blocked bool) {
	return strings.CutSuffix(w.Agent, identity.BlockSuffix)
}

func (s *state) stopPair(b StopPair) (*Revoked, *identity.Error) {
	agent, ok := s.agents.find(b.Agent)
	if !ok {
		return nil, notFound("agent", b.Agent)
	}
	people, err := s.person(b.Principal)
	if err != nil {
		return nil, err
	}
	wasImposed := imposed(s.bars.work, people, agent.Name)
	var handles []identity.Handle
	for _, p := range people {
		for _, r := range s.pairOf(p, agent).stoppable(agent, p, s.lenders) {
			handles = append(handles, identity.DelegationHandle(s.withdraw(r, p).delegation(p).ID))
		}
		s.withdrawConsent(p.ID, agent.Name)
		if b.Block {
			s.withdrawConsent(p.ID, agent.Name+identity.BlockSuffix)
		}
	}
	if !wasImposed {
		s.makeLiftable(people, agent.Name)
	}
	if len(handles) == 0 {
		handles = s.repeatedHandles(b)
	}
	s.deny(b.Reason, handles...)
	return &Revoked{Handles: handles, Known: true}, nil
}

func (s *state) repeatedHandles(b StopPair) []identity.Handle {
	for r := range stopsOfKind(s.rows(), describeStop(b).Kind, s.index) {
		if r.Agent == b.Agent && s.personOf(r.Principal) == s.personOf(b.Principal) && s.time.Sub(r.At) < repeatWindow {
			return r.Handles
		}
	}
	return nil
}

// stoppable returns all active delegations of the pair, and then the latest expired ones.
func (p pair) stoppable(agent *agentRow, person *principalRow, leaked lenders) (list []*record) {
	p.descend(func(r *record) bool {
		if r.of(agent, person, leaked) {
			list = append(list, r)
		}
		return len(list) < maxPairHandles
	})
	return list
}

func (s *state) activatePair(b ActivatePair) *identity.Error {
	if _, ok := s.agents.find(b.Agent); !ok {
		return notFound("agent", b.Agent)
	}
	people, err := s.person(b.Principal)
	for _, p := range people {
		s.bars.delete(blockOf(p.ID, b.Agent))
	}
	s.makeLiftable(people, b.Agent)
	return err
}

func (s *state) checkBlock(p *principalRow, agent string) *identity.Error {
	if s.bars.len() == 0 {
		return nil
	}
	if _, blocked := s.bars.get(blockOf(p.ID, agent)); !blocked {
		return nil
	}
	return identity.Errorf(identity.CodeConsentWithdrawn, "an operator has stopped agent %s for %s", agent, p.ID).
		WithHint(hintActivatePair, agent, p.ID)
}

// PairBlocked reports whether an operator has stopped the agent for this person.
func (v *View) PairBlocked(agent, principal string) bool {
	return slices.ContainsFunc(v.Spellings(principal), func(id string) bool {
		_, blocked := treesOf(v).bars.Get(blockOf(id, agent))
		return blocked
	})
}

// PairHandles returns the handles that a StopPair would revoke, and the number of active delegations among them.
func (v *View) PairHandles(agent, principal string, now identity.Instant) (handles []identity.Handle, active int) {
	for _, id := range v.Spellings(principal) {
		a, p, between, _ := v.findPair(agent, id)
		if a == nil || p == nil {
			continue
		}
		for _, r := range between.stoppable(a, p, v.lenders) {
			handles = append(handles, identity.DelegationHandle(r.delegation(p).ID))
			if now < r.expires {
				active++
			}
		}
	}
	return handles, active
}

// SimilarPrincipals returns other principals whose address differs only by a +tag. It finds tagged addresses that are
// stored in lower case or in the case of id.
func (v *View) SimilarPrincipals(id string) (similar []string) {
	if !identity.IsAddress(id) {
		return nil
	}
	at := strings.LastIndexByte(id, '@')
	mailbox, _, _ := strings.Cut(id[:at], "+")
	lower, domain := strings.ToLower(mailbox), strings.ToLower(id[at:])
	if p, ok := v.Principal(mailbox + domain); ok {
		similar = append(similar, p.ID)
	}
	for _, p := range slices.Concat(v.Principals(mailbox+"+", maxTagged), v.Principals(lower+"+", maxTagged)) {
		if key := identity.PersonKey(p.ID); strings.HasPrefix(key, lower+"+") && strings.HasSuffix(key, domain) {
			similar = append(similar, p.ID)
		}
	}
	slices.Sort(similar)
	similar = slices.DeleteFunc(slices.Compact(similar), func(other string) bool { return v.SamePerson(other, id) })
	return similar[:min(len(similar), maxSimilar)]
}
