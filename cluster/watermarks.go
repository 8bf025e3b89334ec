package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"sync"
	"time"

	"github.com/deputy-id/deputy/internal/privatefile"
)

// A data folder that was copied back from a backup is consistent, so only the other members can notice it. The node has
// forgotten entries that it acknowledged, and could elect a leader that lacks them.
//
// Each member therefore remembers a watermark for each other member: the highest index that the member has reported as
// applied. Applied entries are committed and never truncated, so an intact folder always reaches its watermark. Two members
// greet each other with these watermarks before they exchange votes or entries.

const (
	watermarksFile     = "watermarks.json"
	maxWatermarksBytes = 2 << 20 // 10,000 members with the longest ids
	// watermarksEvery is how often the file is written. A crash forgets at most this much progress.
	watermarksEvery = 10 * time.Second
)

type watermarks struct {
	path      string // "" in memory
	startedAt uint64 // the last index in this node's folder at its start

	opened  chan struct{} // closed once the witnesses were greeted, or had their time
	writing sync.Mutex

	mu      sync.Mutex
	stored  storedWatermarks
	changed bool
	greeted map[string]bool // members whose watermark for this node was checked
}

type storedWatermarks struct {
	Applied  map[string]uint64 `json:"applied"`
	Outdated string            `json:"outdated,omitempty"` // why this very folder must not be used
	Checksum uint32            `json:"checksum"`
}

// sealed returns the watermarks with their checksum: one changed digit would quarantine an intact member.
func (s storedWatermarks) sealed() storedWatermarks {
	s.Checksum = crc32.ChecksumIEEE(fmt.Append(nil, s.Applied, s.Outdated)) // fmt sorts a map's keys
	return s
}

func (w *watermarks) load() error {
	data, err := readBounded(w.path, maxWatermarksBytes)
	if err != nil {
		return err
	}
	var stored storedWatermarks
	if json.Unmarshal(data, &stored) != nil || stored.Applied == nil || stored.Checksum != stored.sealed().Checksum {
		return errors.New("its checksum does not match")
	}
	w.stored = stored
	return nil
}

func (w *watermarks) of(member string) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stored.Applied[member]
}

func (w *watermarks) raise(member string, index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index > w.stored.Applied[member] {
		w.stored.Applied[member], w.changed = index, true
	}
}

func (w *watermarks) hasGreeted(member string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.greeted[member]
}

// check takes a member's watermark for this node, and returns why the folder is outdated, or "". Only the first watermark of
// each member counts: this node reports no progress to a member before, so that one is about earlier runs.
func (w *watermarks) check(member string, watermark uint64) (cause string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.greeted[member] && w.path != "" && watermark > w.startedAt && w.stored.Outdated == "" {
		w.stored.Outdated, w.changed = fmt.Sprintf("this node's data folder is an old copy: it ended at index %d, but %s saw this node at index %d",
			w.startedAt, member, watermark), true
	}
	w.greeted[member] = w.stored.Outdated == ""
	return w.stored.Outdated
}

// openWatermarks reads the file. Raft is open, and has exchanged nothing yet.
func (n *Node) openWatermarks(lastIndex uint64) {
	w := &n.watermarks
	w.startedAt, w.greeted, w.stored.Applied = lastIndex, map[string]bool{}, map[string]uint64{}
	if n.dir == nil {
		return
	}
	w.path = n.dir.file(watermarksFile)
	if n.Recovering() { // the operator has chosen this folder, whatever the lost members knew
		for _, m := range n.roster.members() {
			w.greeted[m.ID] = true
		}
		w.changed = true
		n.saveWatermarks()
		return
	}
	if err := w.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.logger.Warn("the watermarks are damaged; the members will report theirs again", "file", w.path, "error", err)
	}
	if w.stored.Outdated != "" {
		_ = n.quarantine(LossOutdated, w.stored.Outdated)
	}
}

func (n *Node) saveWatermarks() {
	w := &n.watermarks
	w.writing.Lock()
	defer w.writing.Unlock()
	w.mu.Lock()
	data, err := json.Marshal(w.stored.sealed())
	changed := w.changed
	w.changed = false
	w.mu.Unlock()
	if err == nil && changed && w.path != "" {
		err = privatefile.Replace(w.path, data)
	}
	if err != nil {
		w.mu.Lock()
		w.changed = true
		w.mu.Unlock()
		n.logger.Warn("storing the watermarks", "error", err)
	}
}

// keepWatermarks greets the witnesses, lets raft connect, and then stores the watermarks until ctx ends.
func (n *Node) keepWatermarks(ctx context.Context) {
	var greetings sync.WaitGroup
	witnesses, _ := n.witnesses()
	for _, id := range witnesses {
		greetings.Go(func() { _ = n.greet(ctx, id) }) // a silent member is greeted when raft connects to it
	}
	greetings.Wait()
	close(n.watermarks.opened)

	ticker := time.NewTicker(watermarksEvery)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
		n.saveWatermarks()
	}
}

// admitRaft runs before raft uses a connection to or from a member.
func (n *Node) admitRaft(ctx context.Context, member string, inbound bool) error {
	select {
	case <-n.watermarks.opened:
	case <-ctx.Done():
		return ctx.Err()
	}
	// A member that has moved can call but can't be called. It must get through, or it could never announce its address.
	if err := n.greet(ctx, member); err != nil && !inbound {
		return err
	}
	return n.checkQuarantine()
}

// greet exchanges watermarks with a member, once in the life of the process.
func (n *Node) greet(ctx context.Context, member string) error {
	if member == n.o.NodeID || n.watermarks.hasGreeted(member) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, witnessWait)
	defer cancel()
	answer, err := n.client.call(ctx, member, methodGreet, encodeIndex(n.watermarks.of(member)))
	if errors.Is(err, ErrUnknownMethod) { // the first release keeps no watermarks
		answer, err = encodeIndex(0), nil
	}
	if err != nil {
		return err
	}
	return n.checkWatermark(member, answer)
}

func (n *Node) serveGreeting(_ context.Context, from Member, body []byte) ([]byte, error) {
	if err := n.checkWatermark(from.ID, body); errors.Is(err, errMalformed) {
		return nil, err
	}
	return encodeIndex(n.watermarks.of(from.ID)), nil
}

func (n *Node) checkWatermark(member string, encoded []byte) error {
	watermark, err := decodeIndex(encoded)
	if err != nil {
		return err
	}
	if cause := n.watermarks.check(member, watermark); cause != "" {
		defer n.saveWatermarks()
		return n.quarantine(LossOutdated, cause)
	}
	return nil
}
