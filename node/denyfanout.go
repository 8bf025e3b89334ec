package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/deputy-id/deputy/identity"
)

const (
	// fanoutTimeout bounds one call. Gossip and the log reach a slower member.
	fanoutTimeout = 2 * time.Second
	// fanoutBytes bounds one call: some thousands of handles, well below the bound of a call's body.
	fanoutBytes = 128 << 10
	// maxUnsent bounds the denies that wait for one member that is slow to answer.
	maxUnsent = 1 << 14
)

var errBadHandles = errors.New("malformed handles")

// denyFanout sends denies to members by call. To each member at most one call is under way, and the next carries
// all that has gathered meanwhile, so that a flood costs as many calls as a member can answer.
type denyFanout struct {
	carrier denyCarrier
	boot    func() time.Duration
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	stopped bool
	unsent  map[string][]*denied // by member; a key is there while a call is under way
}

func newDenyFanout(carrier denyCarrier, boot func() time.Duration) *denyFanout {
	t := &denyFanout{carrier: carrier, boot: boot, unsent: make(map[string][]*denied)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

func (t *denyFanout) send(members []string, deny *denied) {
	for _, id := range members {
		t.mu.Lock()
		waiting, busy := t.unsent[id]
		accepted := !t.stopped && len(waiting) < maxUnsent
		if accepted {
			t.unsent[id] = append(waiting, deny)
			if !busy {
				t.running.Go(func() { t.run(id) })
			}
		}
		t.mu.Unlock()
		if !accepted {
			deny.answer(false, t.boot())
		}
	}
}

// run sends to one member until its queue is empty.
func (t *denyFanout) run(id string) {
	for {
		t.mu.Lock()
		batch := t.unsent[id]
		if len(batch) == 0 {
			delete(t.unsent, id)
			t.mu.Unlock()
			return
		}
		t.unsent[id] = []*denied{} // a key, as a call is under way
		t.mu.Unlock()
		received := t.call(id, batch) == nil
		now := t.boot()
		for _, deny := range batch {
			deny.answer(received, now)
		}
	}
}

func (t *denyFanout) call(id string, batch []*denied) error {
	var handles []identity.Handle
	for _, deny := range batch {
		handles = append(handles, deny.handles...)
	}
	for len(handles) > 0 {
		payload, taken := encodeHandles(handles, fanoutBytes)
		handles = handles[taken:]
		ctx, cancel := context.WithTimeout(t.ctx, fanoutTimeout)
		_, err := t.carrier.Call(ctx, id, methodDeny, payload)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *denyFanout) stop() {
	t.mu.Lock()
	t.stopped = true
	t.mu.Unlock()
	t.cancel()
	t.running.Wait()
}

// encodeHandles packs as many handles as fit into size bytes, at least one.
func encodeHandles(handles []identity.Handle, size int) (payload []byte, taken int) {
	for _, h := range handles {
		if taken > 0 && len(payload)+binary.MaxVarintLen32+len(h) > size {
			break
		}
		payload = binary.AppendUvarint(payload, uint64(len(h)))
		payload = append(payload, h...)
		taken++
	}
	return payload, taken
}

// decodeHandles undoes encodeHandles. The handles share nothing with the payload.
func decodeHandles(payload []byte) ([]identity.Handle, error) {
	var handles []identity.Handle
	for rest := payload; len(rest) > 0; {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length == 0 || length > uint64(identity.MaxHandleLength) || length > uint64(len(rest)-n) {
			return nil, fmt.Errorf("%w at byte %d of %d", errBadHandles, len(payload)-len(rest), len(payload))
		}
		handles = append(handles, identity.Handle(rest[n:n+int(length)]))
		rest = rest[n+int(length):]
	}
	return handles, nil
}
