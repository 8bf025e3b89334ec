package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

// Keepers are the members that remember which client assertions were used. Any two majorities of them have a member in
// common, which knows of an earlier use. They follow from the replicated table of members, so that every node that holds
// a lease asks the same ones, except for what has changed within that lease.
const (
	// mostKeepers bear the loss of two, like the votes of the log. More would cost more calls for each assertion.
	mostKeepers = 5
	// admissionWait is how long after the time that it carries a change of the table may be committed.
	admissionWait = 10 * time.Second
	// tenuresBack is how far back changes matter: an identity assertion grant is good for 11 minutes, and leases last one at most.
	tenuresBack = 15 * time.Minute
)

// keeper is a member that remembers.
type keeper struct {
	id      string
	removed identity.Instant // zero while it is a member
}

// tenure is a set of keepers and the end of its time.
type tenure struct {
	keepers []keeper
	until   identity.Instant
}

// noEnd is that of the keepers of today.
const noEnd = identity.Instant(1<<63 - 1)

// tenuresSince lists the sets of keepers from a moment on, the present one last.
func tenuresSince(members []*identity.Member, since identity.Instant) (list []tenure) {
	changes := []identity.Instant{since}
	for _, m := range members {
		for _, at := range [...]identity.Instant{m.Joined, m.Removed} {
			if at > since {
				changes = append(changes, at)
			}
		}
	}
	slices.Sort(changes)
	changes = append(slices.Compact(changes), noEnd)
	for i, from := range changes[:len(changes)-1] {
		if keepers := keepersAt(members, from); len(keepers) > 0 {
			list = append(list, tenure{keepers, changes[i+1]})
		}
	}
	return list
}

// keepersAt are the one, three or five that had been members for longest. An even number would bear no more losses than
// the odd one below it.
func keepersAt(members []*identity.Member, at identity.Instant) (keepers []keeper) {
	present := slices.DeleteFunc(slices.Clone(members), func(m *identity.Member) bool {
		return m.Joined > at || !m.Removed.IsZero() && m.Removed <= at
	})
	slices.SortFunc(present, func(a, b *identity.Member) int {
		return cmp.Or(cmp.Compare(a.Joined, b.Joined), cmp.Compare(a.ID, b.ID))
	})
	odd := min(len(present)-1+len(present)%2, mostKeepers)
	for _, m := range present[:max(odd, 0)] {
		keepers = append(keepers, keeper{m.ID, m.Removed})
	}
	return keepers
}

// knownTenures are those of one state.
type knownTenures struct {
	index uint64
	list  []tenure
}

// tenuresFor are the sets of keepers that may have been asked about an assertion since it was issued. A majority of each
// has to agree to its use.
func (o *oneTime) tenuresFor(issued identity.Instant) []tenure {
	view := o.view()
	known := o.tenures.Load()
	if known == nil || known.index != view.Index() {
		known = &knownTenures{view.Index(), tenuresSince(view.AllMembers(), view.Time().Add(-tenuresBack))}
		o.tenures.Store(known)
	}
	return stillAsked(known.list, issued, view)
}

// stillAsked leaves out the sets that no node asked any more when the assertion was made. The client's clock may run ahead
// by Skew, and a node may know of a change only as late as its lease ends.
func stillAsked(list []tenure, issued identity.Instant, view memberTable) []tenure {
	from := issued.Add(-proofs.Skew - view.LeaseBound() - admissionWait)
	for len(list) > 1 && list[0].until <= from {
		list = list[1:]
	}
	return list
}
