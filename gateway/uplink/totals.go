package uplink

import (
	"container/list"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const (
	// keepTotals is far longer than a fence can wait.
	keepTotals = 10 * time.Minute
	// maxTotals bounds the memory to about 4 MB. A dropped total can only lower a receipt's count.
	maxTotals = 8 * wire.MaxEndedCalls
)

// totals counts ended calls by handle. Nodes receive totals instead of increments, so a repeated check-in counts nothing twice.
// The zero value is empty.
type totals struct {
	sequence uint64
	order    list.List // of *total, by sequence
	byHandle map[identity.Handle]*list.Element
}

type total struct {
	wire.EndedCalls
	sequence uint64
	changed  time.Time
}

// update marks a handle's counts as changed, and returns them for the change.
func (t *totals) update(handle identity.Handle, now time.Time) *wire.CallCounts {
	if t.byHandle == nil {
		t.byHandle = map[identity.Handle]*list.Element{}
	}
	element := t.byHandle[handle]
	if element == nil {
		if t.order.Len() == maxTotals {
			t.dropOldest()
		}
		element = t.order.PushBack(&total{EndedCalls: wire.EndedCalls{Handle: handle}})
		t.byHandle[handle] = element
	}
	t.order.MoveToBack(element)
	t.sequence++
	entry := element.Value.(*total)
	entry.sequence, entry.changed = t.sequence, now
	return &entry.CallCounts
}

// since returns one page of the totals that changed after a sequence number, and the number that the page reaches.
func (t *totals) since(after uint64) (page []wire.EndedCalls, reached uint64) {
	var first *list.Element
	for e := t.order.Back(); e != nil && e.Value.(*total).sequence > after; e = e.Prev() {
		first = e
	}
	for e := first; e != nil; e = e.Next() {
		if len(page) == wire.MaxEndedCalls {
			return page, reached
		}
		entry := e.Value.(*total)
		page, reached = append(page, entry.EndedCalls), entry.sequence
	}
	return page, t.sequence
}

func (t *totals) expire(now time.Time) {
	for t.order.Len() > 0 && now.Sub(t.order.Front().Value.(*total).changed) >= keepTotals {
		t.dropOldest()
	}
}

func (t *totals) dropOldest() { delete(t.byHandle, t.order.Remove(t.order.Front()).(*total).Handle) }
