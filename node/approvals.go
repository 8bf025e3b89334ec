package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/outbound"
)

const (
	// notifyEvery is the least time between two looks at what there is to send. A person does not notice it.
	notifyEvery = 100 * time.Millisecond
	// notifyAgain is how far back a new leader looks for what the one before it may not have sent. Receivers drop what
	// they have seen, by its id.
	notifyAgain = 10 * time.Minute
)

// notifyApprovers sends approval events while this node leads. A new leader repeats recent events, because the old one may
// have failed before it sent them. Delivery ids derive from approval ids, so receivers can drop duplicates.
func (n *Node) notifyApprovers(ctx context.Context) error {
	if len(n.o.ApprovalTargets) == 0 {
		return nil
	}
	t := approvalNotifier{enqueue: n.o.Webhooks.Enqueue, targets: n.o.ApprovalTargets}
	return every(ctx, notifyEvery, func() error {
		if !n.cluster.IsLeader() {
			t.sent = nil
		} else if err := t.notify(n.fsm.View()); err != nil && !errors.Is(err, outbound.ErrStopped) {
			n.logger.Warn("notifying approvers", "error", err)
		}
		return nil
	})
}

// approvalNotifier remembers what this node has sent since it leads.
type approvalNotifier struct {
	enqueue func(target string, d outbound.Delivery) error
	targets []string
	sent    []uint64 // by target: the revision up to which it was sent everything; nil: nothing since this node leads
}

// notify queues what is new. Where a queue is full, the rest waits for the next look.
func (t *approvalNotifier) notify(v *fsm.View) error {
	first := t.sent == nil
	if first {
		t.sent = make([]uint64, len(t.targets))
	}
	if slices.Min(t.sent) >= v.ApprovalsRevision() {
		return nil
	}
	news := v.Approvals("", identity.MaxApprovals, func(a *identity.Approval) bool {
		return a.Revision > slices.Min(t.sent) && a.Status != identity.ApprovalConsumed && v.Time() < a.Expires &&
			(!first || a.Status == identity.ApprovalPending || v.Time() < a.Decided.Add(notifyAgain))
	})
	slices.SortFunc(news, func(a, b *identity.Approval) int { return int(a.Revision) - int(b.Revision) })
	var failed error
	for i := range t.sent {
		through := v.ApprovalsRevision()
		for _, a := range news {
			if a.Revision <= t.sent[i] {
				continue
			}
			if err := t.send(t.targets[i], a, v); err != nil {
				failed, through = err, max(t.sent[i], a.Revision-1)
				break
			}
		}
		t.sent[i] = through
	}
	return failed
}

func (t *approvalNotifier) send(target string, a *identity.Approval, v *fsm.View) error {
	event := wire.ApprovalEvent{Type: wire.EventApprovalRequested, Approval: wire.ShowApproval(a, v.Time())}
	if v.Format() >= 2 {
		event.Approval.URL = wire.ApprovalPage(v.Settings().Issuer, a.ID)
	}
	id := a.ID
	if a.Status != identity.ApprovalPending {
		event.Type = wire.EventApprovalDecided
		id += "-" + string(a.Status)
	}
	body, err := json.Marshal(event)
	if err != nil {
		return fmt.Errorf("writing an event: %w", err)
	}
	return t.enqueue(target, outbound.Delivery{ID: id, Body: body, NotAfter: a.Expires.Time()})
}
