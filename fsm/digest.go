package fsm

import (
	"sync"
)

// Digest summarises a state: one number for each table, by its name. Replicas at the same index have the same digest,
// whether they replayed the log or restored a snapshot.
//
// A table's number is the sum of the hashes of its rows, so a change costs two hashes however large the table is. A restore
// computes the sums from the rows; no file stores them. Receipts are left out, because they hold error messages, which differ
// between versions.
type Digest = map[string]uint64

// Digest returns the digest of the state right after the log entry at index. It knows only recent entries that hold a tick,
// and none that a snapshot has skipped.
func (f *FSM) Digest(index uint64) (Digest, bool) {
	at, ok := f.digests.find(index)
	if !ok {
		return nil, false
	}
	return at.digest(), true
}

// tableSums are the sums of the row hashes at one index, with the values that are in no table.
type tableSums struct {
	meta   wireMeta
	format Format

	agents, principals, applications, delegations, bars, revocations, policies, approvals, small uint64
}

func (s *state) sums() tableSums {
	return tableSums{
		format: s.format,
		meta: wireMeta{
			Index: s.index, Time: s.time, Generation: s.generation, Horizon: s.horizon, Settings: *s.settings, Gone: s.gone,
			Closed: s.closed, Restoring: s.restoring, LongerLease: s.longerLease.wire(), LongerOffline: s.longerOffline.wire(),
			Forgotten: s.forgotten, Lineage: s.lineage,
		},
		agents: s.agents.sum, principals: s.principals.sum, applications: s.applications.sum, delegations: s.delegations.byID.sum,
		bars: s.bars.sum, revocations: s.revocations.sum, policies: s.policies.sum, approvals: s.approvals.sum, small: s.smallSum,
	}
}

// digest names the sums. Members compare the names that both know, so a released name keeps its meaning.
func (t *tableSums) digest() Digest {
	return Digest{
		"settings": hashRow(&t.meta), "agents": t.agents, "principals": t.principals, "applications": t.applications,
		"delegations": t.delegations, "withdrawals": t.bars, "revocations": t.revocations, "policies": t.policies,
		"approvals": t.approvals, "members and keys": t.small, "format": uint64(t.format),
	}
}

// keptDigests covers more than ten seconds, as a leader commits at most ten ticks a second.
const keptDigests = 128

// recentSums is a ring of the sums at the latest ticks.
type recentSums struct {
	mu   sync.Mutex
	ring [keptDigests]tableSums
	next int
}

func (r *recentSums) add(sums tableSums) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ring[r.next] = sums
	r.next = (r.next + 1) % keptDigests
}

func (r *recentSums) find(index uint64) (tableSums, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.ring {
		if r.ring[i].meta.Index == index {
			return r.ring[i], index != 0
		}
	}
	return tableSums{}, false
}
