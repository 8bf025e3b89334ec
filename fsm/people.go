package fsm

import (
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// A person has one row, whichever way their address is spelled. Clusters of the first format have made one for each
// spelling. These rows keep their ids, which tokens and delegations name, and whatever stops one of them stops all.

// peopleIn returns the rows of one person: the spellings of this id, then those of the linked addresses.
func peopleIn(principals face[*principalRow], id string) []*principalRow {
	rows := spellingsIn(principals, id)
	if l := linkOf(rows); l != nil {
		for _, address := range l.Addresses {
			if !identity.SamePerson(address, id) {
				rows = append(rows, spellingsIn(principals, address)...)
			}
		}
	}
	return rows
}

// PersonOf returns a key that is the same for every spelling and address of a person: their first address, in lower case.
func (v *View) PersonOf(principal string) string { return personIn(v.principalsByID, principal) }

// SamePerson reports whether two ids are spellings or addresses of one person.
func (v *View) SamePerson(a, b string) bool { return v.PersonOf(a) == v.PersonOf(b) }

func (s *state) personOf(principal string) string {
	return personIn(s.principals.byName.face(), principal)
}

// personIn does not allocate for an id in lower case.
func personIn(principals face[*principalRow], id string) string {
	if id == "" {
		return ""
	}
	hash := hashName(principals.seed, id)
	for _, item := range principals.root.list(hash) {
		if item.hash == hash && item.row.Link != nil && len(item.row.Link.Addresses) > 0 && strings.EqualFold(item.row.ID, id) {
			return item.row.Link.Addresses[0]
		}
	}
	return identity.PersonKey(id)
}

// addressesOf returns one spelling of each address of a person.
func (v *View) addressesOf(id string) []string { return addressesIn(v.principalsByID, id) }

func (s *state) addressesOf(id string) []string { return addressesIn(s.principals.byName.face(), id) }

func addressesIn(principals face[*principalRow], id string) []string {
	if l := linkOf(spellingsIn(principals, id)); l != nil && len(l.Addresses) > 1 {
		return l.Addresses
	}
	return []string{id}
}

func allActive(person []*principalRow) *identity.Error {
	for _, row := range person {
		if row.Status != identity.StatusActive {
			return principalStopped(row)
		}
	}
	return nil
}

// spellingsIn returns the rows of one address: first the one with exactly this id, then the others by their ids.
func spellingsIn(principals face[*principalRow], id string) (rows []*principalRow) {
	hash := hashName(principals.seed, id)
	for _, item := range principals.root.list(hash) {
		if item.hash == hash && identity.SamePerson(item.row.ID, id) {
			rows = append(rows, item.row)
		}
	}
	if len(rows) > 1 {
		slices.SortFunc(rows, func(a, b *principalRow) int {
			if (a.ID == id) != (b.ID == id) {
				return exactFirst(a.ID == id)
			}
			return strings.Compare(a.ID, b.ID)
		})
	}
	return rows
}

func exactFirst(exact bool) int {
	if exact {
		return -1
	}
	return 1
}

// person returns copies of all rows of a person, to change and put back.
func (s *state) person(id string) ([]*principalRow, *identity.Error) {
	rows := s.people(id)
	if len(rows) == 0 {
		return nil, notFound("principal", id)
	}
	for i, row := range rows {
		changed := *row
		rows[i] = &changed
	}
	return rows, nil
}

// people returns the rows of a person. In the first format each spelling is a principal of its own.
func (s *state) people(id string) []*principalRow {
	rows := peopleIn(s.principals.byName.face(), id)
	if s.format == FirstFormat && len(rows) > 0 {
		if rows[0].ID != id {
			return nil
		}
		return rows[:1]
	}
	return rows
}

// mayActFor refuses where another row of the person is stopped, or has withdrawn consent to the agent.
func (v *View) mayActFor(row *principalRow, agent string) *identity.Error {
	for _, other := range spellingsIn(v.principalsByID, row.ID) {
		switch {
		case other == row:
		case other.Status != identity.StatusActive:
			return principalStopped(other)
		case barred(treesOf(v).bars, other, agent):
			return consentWithdrawn(identity.CodeDelegationWithdrawn, other.ID, agent)
		}
	}
	return nil
}

// PersonHandles returns the handles that stop a person: one for each spelling that is stored, the named one first.
func (v *View) PersonHandles(id string) []identity.Handle {
	var handles []identity.Handle
	for _, row := range peopleIn(v.principalsByID, id) {
		handles = append(handles, row.Handle())
	}
	return handles
}

// Spellings returns the ids that are stored of a person, and the given one where there is none.
func (v *View) Spellings(id string) []string {
	ids := []string{}
	for _, row := range peopleIn(v.principalsByID, id) {
		ids = append(ids, row.ID)
	}
	if len(ids) == 0 {
		return append(ids, id)
	}
	return ids
}
