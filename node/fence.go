package node

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
)

// fence is what the leader sends to every member once a change is committed.
type fence struct {
	Index   uint64       `json:"index"`
	Entries []fenceEntry `json:"entries,omitempty"`
}

// fenceEntry is a committed revocation.Entry.
type fenceEntry struct {
	Handle  identity.Handle `json:"handle"`
	Expires int64           `json:"expires"` // milliseconds since the epoch: some are beyond any calendar
}

func (f *fence) entries() []revocation.Entry {
	entries := make([]revocation.Entry, len(f.Entries))
	for i, e := range f.Entries {
		entries[i] = revocation.Entry{Handle: e.Handle, Expires: identity.Instant(e.Expires)}
	}
	return entries
}

// newFences wires the leader's side: which members to ask, and how long a silent one may still hold a lease.
func (n *Node) newFences() *cluster.Fences {
	return cluster.NewFences(cluster.FenceOptions{
		Self: n.id,
		// The table, not the voters: every member may hold a lease, until its removal has waited for its end.
		Members: n.memberIDs,
		Send: func(ctx context.Context, member string, _ uint64, payload []byte) error {
			_, err := n.cluster.Call(ctx, member, methodFence, payload)
			return err
		},
		Latest: n.lastAsked,
		Bound:  n.leaseBound,
		Now:    cluster.BootTime,
	})
}

// lastAsked returns when a member last requested a lease. It fails unless this node leads.
func (n *Node) lastAsked(member string) (time.Duration, bool) {
	term, leads := n.cluster.LeadsIn()
	if !leads {
		return 0, false
	}
	return n.grants.LatestIn(term, member)
}

// raise sends a fence to the named members, or to all where none is named. The change must be committed.
func (n *Node) raise(ctx context.Context, f fence, members ...string) (cluster.FenceReport, error) {
	// The table must not be older than the change, and this node counts as having it.
	if err := n.fsm.WaitApplied(ctx, f.Index); err != nil {
		return cluster.FenceReport{}, err
	}
	payload, err := json.Marshal(f)
	if err != nil {
		return cluster.FenceReport{}, fmt.Errorf("encoding a fence: %w", err)
	}
	if !n.proposer.IsLeader() {
		return cluster.FenceReport{}, errNotLeading()
	}
	var report cluster.FenceReport
	if len(members) > 0 {
		report, err = n.fences.RaiseFor(ctx, members, f.Index, payload)
	} else {
		report, err = n.fences.Raise(ctx, f.Index, payload)
	}
	if err != nil {
		return report, clusterError(err)
	}
	return report, nil
}

// Fence returns once no node may act any more on what was before index, or when ctx ends.
func (n *Node) Fence(ctx context.Context, index uint64, entries []revocation.Entry) (api.Fence, error) {
	f := fence{Index: index}
	for _, e := range entries {
		f.Entries = append(f.Entries, fenceEntry{e.Handle, int64(e.Expires)})
	}
	report, err := n.raise(ctx, f)
	if err != nil {
		return api.Fence{}, err
	}
	answer := api.Fence{Done: report.Done, Took: report.Took}
	for _, m := range report.Nodes {
		answer.Nodes = append(answer.Nodes, api.FenceNode{ID: m.ID, State: string(m.State), After: m.After})
	}
	return answer, nil
}

// serveFence is a member's side. Its acknowledgement is a promise: from here on this node answers to no request
// by the state before the index.
//
// The entries alone would not do for that, although they are in the set at once: an earlier change to the same
// agent may be committed, and acknowledged to another client, and not be applied here yet.
func (n *Node) serveFence(ctx context.Context, _ cluster.Member, f fence) (raw, error) {
	n.journal.Deny(f.entries()...) // final: they are committed, or there would be no fence
	if n.lease.Surrendered() {
		return nil, nil // a node in quarantine never reaches the index, and answers by no state
	}
	if err := n.fsm.WaitApplied(ctx, f.Index); err != nil {
		return nil, err
	}
	n.yieldIfBarred()
	return nil, nil
}

// yieldIfBarred ends this node's lease for good once the log says that it is on its way out.
func (n *Node) yieldIfBarred() {
	if m, ok := n.fsm.View().Member(n.id); ok && !m.Barred.IsZero() {
		n.lease.Surrender()
	}
}
