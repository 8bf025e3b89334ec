package receipt

import (
	"cmp"
	"slices"
	"sync"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// maxRepeats is far more than operators repeat while nodes keep the totals.
const maxRepeats = 1024

// repeats links repeated kills to the first one. Each kill revokes a new generation, but only the first generation had calls.
type repeats struct {
	mu    sync.Mutex
	first map[identity.Handle]identity.Handle
}

// handlesToCount returns the hashed, distinct handles whose calls belong in the receipt.
func (r *repeats) handlesToCount(view, before *fsm.View, handles []identity.Handle) []identity.Handle {
	hashed := make([]identity.Handle, len(handles))
	for i, h := range handles {
		if before != nil {
			if previous, ok := view.RepeatedStop(before, h); ok {
				h = r.link(h, previous)
			}
		}
		hashed[i] = h.Hidden()
	}
	slices.Sort(hashed)
	return slices.Compact(hashed)
}

func (r *repeats) link(h, previous identity.Handle) identity.Handle {
	r.mu.Lock()
	defer r.mu.Unlock()
	first := cmp.Or(r.first[previous], previous)
	if len(r.first) >= maxRepeats {
		clear(r.first)
	}
	r.first[h] = first
	return first
}
