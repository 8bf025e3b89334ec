package trail

import "sync"

// recentSegments is the least number of spool segments that a node remembers. A gateway uploads one segment at a time.
const recentSegments = 4096

// segmentTable recognizes repeated uploads. A forgotten segment can cause duplicates, but never a loss.
type segmentTable struct {
	mu            sync.Mutex
	recent, older map[string]*segmentProgress
}

// segmentProgress is locked while a batch of its segment is written.
type segmentProgress struct {
	sync.Mutex
	written uint64 // position of the last record in this node's log
}

func (t *segmentTable) of(key string) *segmentProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.recent[key]; p != nil {
		return p
	}
	p := t.older[key]
	if p == nil {
		p = new(segmentProgress)
	}
	if t.recent == nil || len(t.recent) == recentSegments {
		t.recent, t.older = map[string]*segmentProgress{}, t.recent
	}
	t.recent[key] = p
	return p
}
