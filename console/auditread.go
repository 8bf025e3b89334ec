package console

import (
	"context"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

const (
	// One read makes at most trailFetches requests, and each response has about 1 MiB at most.
	trailFetches   = 10
	trailPageLimit = 1000
	// trailPatience ends further requests, because each of them can wait for an unreachable node.
	trailPatience = 4 * time.Second
)

// trailReader reads bounded parts of the audit trail for one page.
type trailReader struct {
	get     func(context.Context, client.AuditFilter, client.List) (*client.AuditPage, error)
	late    func() bool
	missing []wire.AuditNode // nodes that failed to answer at least once
}

func newTrailReader(r *web.Request) *trailReader {
	start := r.Now()
	return &trailReader{get: r.API.Audit, late: func() bool { return r.Now().Sub(start) > trailPatience }}
}

// read follows short and empty pages until it has l.Limit records. Only an empty Next means that no more records match.
func (t *trailReader) read(ctx context.Context, f client.AuditFilter, l client.List) (client.Page[wire.AuditRecord], error) {
	all := client.Page[wire.AuditRecord]{Next: l.After}
	for range trailFetches {
		page, err := t.get(ctx, f, client.List{After: all.Next, Limit: min(l.Limit-len(all.Items), trailPageLimit)})
		if err != nil {
			return all, err
		}
		t.note(page.Nodes)
		all.Items, all.Next = append(all.Items, page.Items...), page.Next
		if all.Next == "" || len(all.Items) >= l.Limit || t.late() {
			break
		}
	}
	return all, nil
}

func (t *trailReader) note(nodes []wire.AuditNode) {
	for _, node := range nodes {
		if !node.Replied && !t.misses(node.ID) {
			t.missing = append(t.missing, node)
		}
	}
}

func (t *trailReader) misses(node string) bool {
	return slices.ContainsFunc(t.missing, func(n wire.AuditNode) bool { return n.ID == node })
}
