package fsm

import (
	"iter"
	"unique"

	"github.com/deputy-id/deputy/identity"
)

// MaxCount is where CountDelegations stops counting: enough to say "many", and a millisecond at most.
const MaxCount = 10_000

// DelegationFilter narrows Delegations. Zero fields don't.
type DelegationFilter struct {
	Agent, Principal string
	ActiveAt         identity.Instant // only those that may be used at that time
}

// alive returns the principal's row if the record still belongs to the agent and the principal of that name.
func (v *View) alive(r *record) (*principalRow, bool) {
	a, ok := v.agentsByName.find(r.agent.Value())
	if !ok || r.made < a.born || v.lenders.made(r) {
		return nil, false
	}
	p, ok := v.principalsByID.find(r.principal)
	if !ok || r.made < p.born {
		return nil, false
	}
	return p, true
}

// Delegation returns a delegation by id, whatever its status; expired ones until they are purged.
func (v *View) Delegation(id string) (*identity.Delegation, bool) {
	uuid, err := identity.ParseID(identity.PrefixDelegation, id)
	if err != nil {
		return nil, false
	}
	r, ok := treesOf(v).delegations.Get(&record{id: uuid})
	if !ok {
		return nil, false
	}
	p, ok := v.alive(r)
	if !ok {
		return nil, false
	}
	return r.delegation(p), true
}

// Delegations lists delegations by id, strictly after the one given. Those that the filter leaves out are
// walked over, within the agent or the principal if one is named; so are those whose agent or principal was
// deleted, until they are purged.
func (v *View) Delegations(f DelegationFilter, after string, limit int) []*identity.Delegation {
	var out []*identity.Delegation
	v.walk(f, after, func(r *record, p *principalRow) bool {
		if len(out) < limit {
			out = append(out, r.delegation(p))
		}
		return len(out) < limit
	})
	return out
}

// CountDelegations counts the delegations of an agent, of a principal, of both, or, where both are empty, of
// all, that are active at now; or, where now is zero, of any status. It stops at MaxCount.
func (v *View) CountDelegations(agent, principal string, now identity.Instant) int {
	n := 0
	v.walk(DelegationFilter{Agent: agent, Principal: principal, ActiveAt: now}, "", func(*record, *principalRow) bool {
		n++
		return n < MaxCount
	})
	return n
}

// walk visits the records that the filter lets through in the order of their ids.
func (v *View) walk(f DelegationFilter, after string, visit func(*record, *principalRow) bool) {
	pivot := &record{principal: f.Principal, agent: noText}
	if after != "" {
		uuid, err := identity.ParseID(identity.PrefixDelegation, after)
		if err != nil {
			return
		}
		pivot.id = uuid
	}
	var agent unique.Handle[string]
	if f.Agent != "" {
		if _, ok := v.agentsByName.find(f.Agent); !ok {
			return
		}
		agent = unique.Make(f.Agent)
	}
	look := func(r *record) bool {
		if f.Agent != "" && r.agent != agent {
			return true // the other agents of a principal are in between
		}
		if after != "" && r.id == pivot.id {
			return true
		}
		p, ok := v.alive(r)
		if !ok || f.ActiveAt != 0 && !r.activeAt(f.ActiveAt, p) {
			return true
		}
		return visit(r, p)
	}
	switch {
	case f.Principal != "":
		v.ascendPerson(v.addressesOf(f.Principal), pivot, look)
	case f.Agent != "":
		ascend(treesOf(v).delegationsByAgent, v.recentByAgent, v.atID(f.Agent, pivot), func(r *record) bool { return r.agent == agent }, look)
	default:
		treesOf(v).delegations.Ascend(pivot, look)
	}
}

// ascendPerson merges the records of a person's addresses in the order of their ids.
func (v *View) ascendPerson(addresses []string, pivot *record, visit func(*record) bool) {
	if len(addresses) == 1 {
		within := func(r *record) bool { return identity.SamePerson(r.principal, addresses[0]) }
		ascend(treesOf(v).delegationsByPrincipal, v.recentByPrincipal, v.atID(addresses[0], pivot), within, visit)
		return
	}
	next, stop := iter.Pull(func(yield func(*record) bool) { v.ascendPerson(addresses[1:], pivot, yield) })
	defer stop()
	other, more := next()
	wanted := true
	v.ascendPerson(addresses[:1], pivot, func(r *record) bool {
		for ; wanted && more && byIDOrder(other, r) < 0; other, more = next() {
			wanted = visit(other)
		}
		wanted = wanted && visit(r)
		return wanted
	})
	for ; wanted && more; other, more = next() {
		wanted = visit(other)
	}
}

// Lent is what a session on behalf of a principal rests on.
type Lent struct {
	Agent      *identity.Agent
	Principal  *identity.Principal
	Delegation identity.Delegation
}

// ActiveDelegation returns the delegation from principal to agent that is active at now, covers the scopes
// and lasts longest. Otherwise the error says which it is: CodeDelegationWithdrawn where the principal took
// their consent back, CodeDelegationExpired, or CodeDelegationMissing, also where there are delegations but
// none that covers the scopes. Agent and principal are returned with an error, too, where there are such.
//
// What an identity provider has lent in the user's name counts only together with a new word of that provider: see
// ActiveDelegationOf.
//
// The delegation that lasts longest of all is found at once; where it won't do, the pair's own are walked, of which
// there are at most MaxPairDelegations active ones.
func (v *View) ActiveDelegation(agent, principal string, scopes identity.Scopes, now identity.Instant) (Lent, *identity.Error) {
	return v.ActiveDelegationOf("", agent, principal, scopes, now)
}

// ActiveDelegationOf is ActiveDelegation with those among them that a trusted issuer has lent, by its id.
func (v *View) ActiveDelegationOf(issuer, agent, principal string, scopes identity.Scopes, now identity.Instant) (Lent, *identity.Error) {
	lent, err := v.activeAtAddress(issuer, agent, principal, scopes, now)
	if err == nil || lent.Principal == nil || lent.Principal.Link == nil || lent.Principal.Status != identity.StatusActive {
		return lent, err
	}
	for _, address := range lent.Principal.Link.Addresses {
		if identity.SamePerson(address, principal) {
			continue
		}
		switch other, refusal := v.activeAtAddress(issuer, agent, address, scopes, now); {
		case refusal == nil:
			return other, nil
		case refusal.Code == identity.CodeDelegationWithdrawn:
			err = refusal
		}
	}
	return lent, err
}

// activeAtAddress is ActiveDelegationOf for one of a person's addresses.
func (v *View) activeAtAddress(issuer, agent, principal string, scopes identity.Scopes, now identity.Instant) (Lent, *identity.Error) {
	a, p, between, several := v.findPair(agent, principal)
	if several {
		a, p, between = v.findSpelled(a, p, agent, principal)
	}
	var lent Lent
	if a != nil {
		lent.Agent = &a.Agent
	}
	if p != nil {
		lent.Principal = &p.Principal
	}
	if a == nil || p == nil {
		return lent, missing(agent, principal)
	}
	if several {
		if err := v.mayActFor(p, agent); err != nil {
			return lent, err
		}
	}
	if lead := between.lead; lead != nil && lead.of(a, p, v.lenders) && lead.countsFor(issuer) && now < lead.expires && scopes.SubsetOf(identity.Scopes(lead.scopes.Value())) {
		lead.fill(&lent.Delegation, a.Name, p)
		return lent, nil
	}
	found, err := v.searchPair(issuer, a, p, between, scopes, now)
	if err != nil {
		return lent, err
	}
	found.fill(&lent.Delegation, a.Name, p)
	return lent, nil
}

// findPair finds an agent, a principal and the delegations between them, each of them nil, or without any, where there is
// none. It reports whether the principal may have rows in other spellings, which it doesn't look at.
//
// Rows not read recently are in no cache, and one search after the other would wait for memory ten times
// in a row, a tenth of what a signature takes. So the three lists are searched side by side by their hashes alone,
// and names are compared at the end: the processor then waits for all three at the same time.
func (v *View) findPair(agent, principal string) (a *agentRow, p *principalRow, between pair, several bool) {
	agentHash, principalHash := hashName(v.seed, agent), hashName(v.seed, principal)
	pairHash := hashPair(principalHash, agentHash)
	agents, principals, pairs := v.agentsByName.root.list(agentHash), v.principalsByID.root.list(principalHash), v.pairs.list(pairHash)
	for i := 0; a == nil && i < len(agents) || i < len(principals) || between.lead == nil && i < len(pairs); i++ {
		if i < len(agents) && agents[i].hash == agentHash {
			a = agents[i].row
		}
		if i < len(principals) && principals[i].hash == principalHash {
			p, several = principals[i].row, several || p != nil
		}
		if i < len(pairs) && pairs[i].hash == pairHash {
			between = pairs[i].row
		}
	}
	if a != nil && a.Name != agent {
		a, _ = v.agentsByName.findHash(agentHash, agent)
	}
	if p != nil && p.ID != principal {
		p, _ = v.principalsByID.findHash(principalHash, principal)
		several = true
	}
	if lead := between.lead; a != nil && p != nil && lead != nil && (lead.agent != a.text || lead.principal != p.ID) {
		between = pairIn(v.pairs, pairHash, p.ID, a.text)
	}
	return a, p, between, several
}

// findSpelled is findPair for a principal who is known in another spelling, or in several.
func (v *View) findSpelled(a *agentRow, p *principalRow, agent, principal string) (*agentRow, *principalRow, pair) {
	if p == nil {
		rows := peopleIn(v.principalsByID, principal)
		if len(rows) == 0 {
			return a, nil, pair{}
		}
		p = rows[0]
	}
	if a == nil {
		return nil, p, pair{}
	}
	return a, p, pairIn(v.pairs, hashPair(hashName(v.seed, p.ID), hashName(v.seed, agent)), p.ID, a.text)
}

// of reports whether the record still belongs to the agent and the principal of its names, the principal was not killed
// since, and the API token that made it has not leaked.
func (r *record) of(a *agentRow, p *principalRow, leaked lenders) bool {
	return r.made >= a.born && r.made >= p.born && r.made >= p.killed && !leaked.made(r)
}

// countsFor reports whether the delegation may be used on the word of an issuer, or without any where that is empty.
func (r *record) countsFor(issuer string) bool { return !r.issued || r.origin.Value() == issuer }

// searchPair is ActiveDelegationOf by way of all delegations of the pair.
func (v *View) searchPair(issuer string, a *agentRow, p *principalRow, between pair, scopes identity.Scopes, now identity.Instant) (*record, *identity.Error) {
	agent, principal := a.Name, p.ID
	var best, narrow, expired *record
	between.descend(func(r *record) bool {
		if !r.of(a, p, v.lenders) || !r.countsFor(issuer) {
			return true
		}
		switch {
		case r.expires <= now:
			expired = r
			return false // the rest ended earlier still
		case scopes.SubsetOf(identity.Scopes(r.scopes.Value())):
			best = r
			return false // the rest ends earlier
		case narrow == nil:
			narrow = r
		}
		return true
	})
	switch {
	case best != nil:
		return best, nil
	case narrow != nil:
		outside := scopes.FirstOutside(identity.Scopes(narrow.scopes.Value()))
		return nil, identity.Errorf(identity.CodeDelegationMissing, "no active delegation from %s to agent %s covers all scopes asked for, such as %s", principal, agent, outside).
			WithHint("ask for fewer scopes, or have the user grant them")
	case barred(treesOf(v).bars, p, agent):
		return nil, consentWithdrawn(identity.CodeDelegationWithdrawn, principal, agent)
	case expired != nil:
		return nil, identity.Errorf(identity.CodeDelegationExpired, "the last delegation from %s to agent %s ended at %s", principal, agent, expired.expires).
			WithHint("have the user grant a new one")
	default:
		return nil, missing(agent, principal)
	}
}

func missing(agent, principal string) *identity.Error {
	return identity.Errorf(identity.CodeDelegationMissing, "there is no delegation from %s to agent %s", principal, agent).
		WithHint("have the user grant one: deputy delegation create")
}

// ConsentBarred reports whether the principal took back their consent to the agent, and neither they nor an
// admin has granted it again.
func (v *View) ConsentBarred(agent, principal string) bool {
	for _, p := range peopleIn(v.principalsByID, principal) {
		if barred(treesOf(v).bars, p, agent) {
			return true
		}
	}
	return false
}
