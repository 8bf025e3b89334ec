package fsm

import (
	"bytes"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/deputy-id/deputy/identity"
)

const (
	// MaxRefreshChains bounds the table, which each purge visits.
	MaxRefreshChains = 100_000
	// MaxUserChains keeps one user from filling the table.
	MaxUserChains = 256
	// MaxConsentChains keeps one looping client from displacing the user's other clients.
	MaxConsentChains = 16

	// keepForm is the least time that a chain is stored. A late repeat of its form must not undo a withdrawal.
	keepForm = 10 * time.Minute

	tableChains = "refresh-chains"
	indexUser   = "user"
)

// chainTable extends a transient table with an index by user and a count. Its purge also removes stopped chains.
func chainTable() transientTable {
	t := transient(tableChains, sectionChains, func(c *identity.RefreshChain) string { return c.ID }, nil)
	t.schema.Indexes[indexUser] = index(indexUser, func(c *identity.RefreshChain) string { return identity.PersonKey(c.Principal) + " " + c.ID })
	t.load = func(l *loader, r *frameReader) error {
		return each(r, func(c *identity.RefreshChain) error {
			l.state.chains++
			return l.row(tableChains, c, c.ID, c.Secret)
		})
	}
	t.purge = func(s *state, budget *int) {
		for _, c := range list[identity.RefreshChain](s.rows(), tableChains, "", maxRows) {
			if *budget > 0 && after(c.Created, keepForm) <= s.time && s.checkChain(c) != nil {
				s.dropChain(c)
				*budget--
			}
		}
	}
	return t
}

// RefreshChain returns a chain, which may have ended.
func (v *View) RefreshChain(id string) (*identity.RefreshChain, bool) {
	return first[identity.RefreshChain](v.small, tableChains, indexID, id)
}

// IsRefreshChain reports whether a session's credential is a refresh chain.
func (v *View) IsRefreshChain(id string) bool {
	_, ok := v.RefreshChain(id)
	return ok
}

// ChainOfForm returns the chain that a consent form has started, or nil.
func (v *View) ChainOfForm(principal string, form []byte) *identity.RefreshChain {
	return chainOfForm(v.small, v.addressesOf(principal), form)
}

// CheckChain returns what a chain's sessions rest on, or why it has ended.
func (v *View) CheckChain(c *identity.RefreshChain, now identity.Instant) (Lent, *identity.Error) {
	agent, _ := v.Agent(c.Agent)
	principal, _ := v.Principal(c.Principal)
	delegation, _ := v.Delegation(c.Delegation)
	if err := c.Check(agent, principal, delegation, max(now, v.time)); err != nil {
		return Lent{}, err
	}
	return Lent{Agent: agent, Principal: principal, Delegation: *delegation}, nil
}

func (s *state) checkChain(c *identity.RefreshChain) *identity.Error {
	r, p, ok := s.liveRecord(c.Delegation)
	if !ok {
		return identity.UseInvalid.Refusal()
	}
	agent, _ := s.agents.find(r.agent.Value())
	return c.Check(&agent.Agent, &p.Principal, r.delegation(p), s.time)
}

func chainsOf(rows *memdb.Txn, addresses ...string) (chains []*identity.RefreshChain) {
	for _, address := range addresses {
		from, err := rows.LowerBound(tableChains, indexUser, identity.PersonKey(address)+" ")
		must(err)
		for row := from.Next(); row != nil; row = from.Next() {
			c := row.(*identity.RefreshChain)
			if !identity.SamePerson(c.Principal, address) {
				break
			}
			chains = append(chains, c)
		}
	}
	return chains
}

func chainOfForm(rows *memdb.Txn, addresses []string, form []byte) *identity.RefreshChain {
	for _, c := range chainsOf(rows, addresses...) {
		if bytes.Equal(c.Form, form) {
			return c
		}
	}
	return nil
}

func (s *state) useRefreshToken(b UseRefreshToken) *identity.Error {
	stored, ok := first[identity.RefreshChain](s.rows(), tableChains, indexID, b.Chain)
	if !ok || stored.Confirmation != "" && stored.Confirmation != b.Confirmation {
		return identity.UseInvalid.Refusal()
	}
	if err := s.checkChain(stored); err != nil {
		return err
	}
	c := *stored
	c.Used = slices.Clone(c.Used)
	use := c.Classify(b.Step, s.time)
	switch use {
	case identity.UseFirst:
		c.Used = append(slices.DeleteFunc(c.Used, func(at identity.Instant) bool { return s.time.Sub(at) > identity.CodeLifetime }), s.time)
		c.Step, c.Hash, c.Confirmation = c.Step+1, b.Next, ""
		if b.Bind {
			c.Confirmation = b.Confirmation
		}
	case identity.UseRetry:
		c.Used[len(c.Used)-1] = s.time
	case identity.UseReplay:
		s.deny("a code or refresh token was replayed", identity.CredentialHandle(c.ID))
		c.Revoked = true
	}
	s.put(tableChains, &c)
	return use.Refusal()
}

// endChain keeps a chain dead after the revocation of its handle is purged.
func (s *state) endChain(id string) (known bool) {
	c, known := first[identity.RefreshChain](s.rows(), tableChains, indexID, id)
	if known {
		ended := *c
		ended.Revoked = true
		s.put(tableChains, &ended)
	}
	return known
}

func (s *state) dropChain(c *identity.RefreshChain) {
	s.remove(tableChains, c)
	s.chains--
}

func (s *state) forgetChains() {
	for _, c := range list[identity.RefreshChain](s.rows(), tableChains, "", maxRows) {
		s.dropChain(c)
	}
}

// displacedBy returns the user's chain that must make way for a new one, or nil. It prefers an ended chain, then an unused
// code, then the chain that has been idle longest.
func (s *state) displacedBy(c *identity.RefreshChain) *identity.RefreshChain {
	all := chainsOf(s.rows(), s.addressesOf(c.Principal)...)
	candidates := slices.DeleteFunc(slices.Clone(all), func(other *identity.RefreshChain) bool {
		return other.Agent != c.Agent || other.Application != c.Application
	})
	if len(candidates) < MaxConsentChains {
		if candidates = all; len(all) < MaxUserChains {
			return nil
		}
	}
	slices.SortStableFunc(candidates, func(a, b *identity.RefreshChain) int { return a.LastUsed().Time().Compare(b.LastUsed().Time()) })
	if i := slices.IndexFunc(candidates, func(c *identity.RefreshChain) bool { return s.checkChain(c) != nil }); i >= 0 {
		return candidates[i]
	}
	// A few unused codes are tabs that are about to finish.
	unused := slices.DeleteFunc(slices.Clone(candidates), func(c *identity.RefreshChain) bool { return c.Step > 0 })
	if len(unused) >= MaxConsentChains/2 {
		return unused[0]
	}
	return candidates[0]
}
