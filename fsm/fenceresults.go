package fsm

import (
	"cmp"
	"slices"

	"github.com/deputy-id/deputy/identity"
)

const (
	tableFences = "fences"
	// maxFenceResults and maxFenceBytes bound the table to 32 MB. A usual result has less than 1 kB.
	maxFenceResults = 500
	maxFenceBytes   = 64 << 10
)

// SaveFence stores the result of a completed fence, so that all nodes and later leaders report the same times and counts.
// The first result for a key stays. Value: nil.
type SaveFence struct {
	Key    string `codec:"k"`
	Result []byte `codec:"r"` // opaque to the state machine
}

// Type implements Body.
func (SaveFence) Type() Type { return TypeSaveFence }

func (SaveFence) sealed() {}

type fenceResult struct {
	Key    string           `codec:"k"`
	Result []byte           `codec:"r"`
	Saved  identity.Instant `codec:"t"`
}

func (f *fenceResult) key() string { return f.Key }

func (f *fenceResult) purgeAt() identity.Instant { return after(f.Saved, keepStops) }

func (s *state) saveFence(b SaveFence) *identity.Error {
	if b.Key == "" || len(b.Result) == 0 || len(b.Key)+len(b.Result) > maxFenceBytes {
		return invalid("a fence needs a key and a result of at most %d bytes", maxFenceBytes)
	}
	if _, saved := first[fenceResult](s.rows(), tableFences, indexID, b.Key); saved {
		return nil
	}
	if all := list[fenceResult](s.rows(), tableFences, "", maxRows); len(all) >= maxFenceResults {
		s.remove(tableFences, slices.MinFunc(all, func(x, y *fenceResult) int { return cmp.Compare(x.Saved, y.Saved) }))
	}
	s.put(tableFences, &fenceResult{Key: b.Key, Result: b.Result, Saved: s.time})
	return nil
}

// FenceResult returns what SaveFence has stored.
func (v *View) FenceResult(key string) ([]byte, bool) {
	if f, ok := first[fenceResult](v.small, tableFences, indexID, key); ok {
		return f.Result, true
	}
	return nil, false
}
