package fsm

import (
	"bytes"
	"cmp"
	"hash/maphash"
)

// records is the delegation table: one record in each of four orders, and those of one pair findable at once. Three of the
// orders may lack the recent ones.
type records struct {
	seed        maphash.Seed
	byID        *tree[*record]
	byAgent     order // hash of the agent, id
	byPrincipal order // hash of the principal, id
	byExpiry    order // expires, id; for purges only, so no View has it
	pairs       hashIndex[pair]
	recent      recent // what byAgent, byPrincipal and byExpiry lack
}

// The orders. Each ends with the id, so that no two records are equal in any of them.

func byIDOrder(a, b *record) int { return bytes.Compare(a.id[:], b.id[:]) }

func byExpiryOrder(a, b *record) int {
	if c := cmp.Compare(a.expires, b.expires); c != 0 {
		return c
	}
	return byIDOrder(a, b)
}

func less[T any](order func(a, b T) int) func(a, b T) bool {
	return func(a, b T) bool { return order(a, b) < 0 }
}

func newRecords(seed maphash.Seed) *records {
	return &records{
		seed: seed, pairs: newHashIndex[pair](), byID: newTree(less(byIDOrder)).summed(hashDelegation),
		byAgent:     newOrder(func(r *record) uint64 { return nameKey(hashName(seed, r.agent.Value()), r.id) }),
		byPrincipal: newOrder(func(r *record) uint64 { return nameKey(hashName(seed, r.principal), r.id) }),
		byExpiry:    newOrder(func(r *record) uint64 { return expiryKey(r.expires) }),
	}
}

func (t *records) add(r *record) {
	t.byID.setNear(r) // ids begin with the time
	t.addRecent(r)
	if !r.inactive {
		t.pair(r)
	}
}

// replace puts a changed copy in the place of a record with the same id, agent, principal and expiry.
func (t *records) replace(r *record) {
	t.settle(r)
	if r.inactive {
		t.unpair([]*record{r})
	}
	t.byID.set(r)
	t.byAgent.set(r)
	t.byPrincipal.set(r)
	t.byExpiry.set(r)
}

func (t *records) remove(gone []*record) {
	paired := make([]*record, 0, len(gone))
	for _, r := range gone {
		t.settle(r)
		t.byID.delete(r)
		t.byAgent.delete(r)
		t.byPrincipal.delete(r)
		t.byExpiry.delete(r)
		if !r.inactive {
			paired = append(paired, r)
		}
	}
	t.unpair(paired)
}
