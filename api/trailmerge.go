package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

// Trail is the audit trail of the cluster, of which each node has its own log.
type Trail interface {
	// Query asks every node for a page, each from its own position; one that is done is not asked.
	Query(ctx context.Context, q audit.Query, from map[string]TrailPosition) []TrailPage
	// Checkpoints asks every node for the checkpoints that it holds: its own newest and those of others.
	Checkpoints(ctx context.Context) []TrailCheckpoints
	// Prove asks the node for a proof. Errors wrap audit.ErrNoRecord, audit.ErrNoCheckpoint and audit.ErrUnknownNode.
	Prove(ctx context.Context, node string, sequence uint64) (*audit.Proof, error)
	// Sinks asks every node where its sinks stand.
	Sinks(ctx context.Context) []TrailSinks
}

// TrailPosition is how far the log of a node has been read.
type TrailPosition struct {
	After uint64 `json:"a,omitempty"`
	Done  bool   `json:"d,omitempty"` // there is no more
}

// TrailPage is a node's answer.
type TrailPage struct {
	Node  string
	Error string // why there is none
	audit.Page
}

// TrailCheckpoints are what a node holds.
type TrailCheckpoints struct {
	Node, Error string
	Own         *audit.Checkpoint
	Kept        []audit.Checkpoint
}

// TrailSinks are a node's.
type TrailSinks struct {
	Node, Error string
	Sinks       []audit.SinkStatus
}

const (
	// trailWait bounds such a question.
	trailWait = 10 * time.Second
	// maxAuditCursor bounds the cursor that a client sends back: some hundred nodes.
	maxAuditCursor = 8 << 10
)

// AskTrail puts a question to other nodes, if there is a place for it.
func (a *API) AskTrail(c *Call, question func(context.Context)) error {
	who := c.QuotaKey()
	if !a.Quotas.trails.Enter(who, maxTrails) {
		return identity.Errorf(identity.CodeOverloaded, "too many questions about the audit trail are under way").
			WithHint("try again in a second, or ask another node")
	}
	defer a.Quotas.trails.Leave(who)
	ctx, cancel := context.WithTimeout(context.Background(), trailWait)
	defer cancel()
	question(ctx)
	return nil
}

func TrailNode(id, failure string, complete *bool) wire.AuditNode {
	*complete = *complete && failure == ""
	return wire.AuditNode{ID: id, Replied: failure == "", Error: failure}
}

// MergeTrail puts the pages of all nodes into one by time, and moves the positions to where it ends. It ends with the
// limit, with as many bytes as a page may have, or where the next record of a node is not known: what the others have may
// come after it.
func MergeTrail(pages []TrailPage, q *audit.Query, from map[string]TrailPosition) (merged []audit.Entry, more bool) {
	next := make([]int, len(pages))
	for size := 0; len(merged) < q.Limit && size < maxPageBytes; {
		best, unknown := -1, false
		for i := range pages {
			p := &pages[i]
			switch {
			case p.Error != "":
			case next[i] == len(p.Entries):
				unknown = unknown || p.Next != 0
			case best < 0 || trailBefore(&p.Entries[next[i]], &pages[best].Entries[next[best]], q.OldestFirst):
				best = i
			}
		}
		if best < 0 || unknown {
			break
		}
		e := pages[best].Entries[next[best]]
		merged, size = append(merged, e), size+len(e.Line)
		from[pages[best].Node] = TrailPosition{After: e.Sequence}
		next[best]++
	}
	for i := range pages {
		p := &pages[i]
		switch {
		case p.Error != "":
		case next[i] < len(p.Entries):
			more = true
		case p.Next != 0:
			from[p.Node], more = TrailPosition{After: p.Next}, true
		case !q.OldestFirst:
			from[p.Node] = TrailPosition{Done: true}
		}
	}
	return merged, more
}

// SortTrail sorts a merged page. A log is in the order of arrival, and a gateway's records arrive after their time.
// Positions are sequence numbers, so a late record is never skipped, but it can be on a later page.
func SortTrail(page []audit.Entry, oldest bool) {
	slices.SortStableFunc(page, func(x, y audit.Entry) int {
		if oldest {
			return cmp.Compare(x.Time, y.Time)
		}
		return cmp.Compare(y.Time, x.Time)
	})
}

// FollowCursor returns the cursor for the records that arrive after the nodes' newest pages.
func FollowCursor(pages []TrailPage) string {
	at := map[string]TrailPosition{}
	for _, p := range pages {
		last := p.Next
		if len(p.Entries) > 0 {
			last = p.Entries[0].Sequence
		}
		at[p.Node] = TrailPosition{After: last}
	}
	return TrailCursor(at, true)
}

func trailBefore(x, y *audit.Entry, oldest bool) bool {
	order := cmp.Or(cmp.Compare(x.Time, y.Time), cmp.Compare(x.Node, y.Node), cmp.Compare(x.Sequence, y.Sequence))
	return order < 0 == oldest && order != 0
}

// TrailCursor spells where each node's log was left.
func TrailCursor(at map[string]TrailPosition, oldest bool) string {
	order := byte('n')
	if oldest {
		order = 'o'
	}
	return string(order) + base64.RawURLEncoding.EncodeToString(EncodeJSON(at))
}

func ReadTrailCursor(text string, oldest bool) (map[string]TrailPosition, error) {
	at := map[string]TrailPosition{}
	if text == "" {
		return at, nil
	}
	if len(text) > maxAuditCursor || (text[0] == 'o') != oldest || (text[0] == 'n') == oldest {
		return nil, InvalidParameter("after", "must be the cursor of the page before, in the same order")
	}
	decoded, err := base64.RawURLEncoding.DecodeString(text[1:])
	if err == nil {
		d := json.NewDecoder(bytes.NewReader(decoded))
		d.DisallowUnknownFields()
		err = d.Decode(&at)
	}
	if err != nil || at == nil {
		return nil, InvalidParameter("after", "must be the cursor of the page before")
	}
	return at, nil
}

// maxTrails bounds the questions about the trail that wait for other nodes.
const maxTrails = 16
