package fsm

import (
	"slices"
	"strings"
	"time"

	"github.com/tidwall/btree"

	"github.com/deputy-id/deputy/identity"
)

const second = time.Second

// ascendApprovals walks those whose key of agent, binding and id begins with prefix.
func ascendApprovals(t *btree.BTreeG[named[*identity.Approval]], prefix string, visit func(*identity.Approval) bool) {
	t.Ascend(named[*identity.Approval]{key: prefix}, func(n named[*identity.Approval]) bool {
		return strings.HasPrefix(n.key, prefix) && visit(n.value)
	})
}

// approvalFor finds the answer that stands: neither expired nor used up, of this generation of the agent. A later one
// counts for more than an earlier one.
func approvalFor(t *btree.BTreeG[named[*identity.Approval]], agent, binding string, generation uint64, now identity.Instant) (found *identity.Approval, ok bool) {
	ascendApprovals(t, agent+"\x00"+binding+"\x00", func(a *identity.Approval) bool {
		if a.Status != identity.ApprovalConsumed && a.Generation == generation && now < a.Expires && a.Stopped == "" {
			found = a
		}
		return true
	})
	return found, found != nil
}

// Approval returns an approval by id.
//
//go:noinline
func (v *View) Approval(id string) (*identity.Approval, bool) { return find(treesOf(v).approvals, id) }

// ApprovalFor returns the approval that answers a caller that asks for this at now: pending, approved or denied, and neither
// expired nor used up. One from before the agent was stopped is none.
func (v *View) ApprovalFor(agent, binding string, now identity.Instant) (*identity.Approval, bool) {
	row, ok := v.agentsByName.find(agent)
	if !ok {
		return nil, false
	}
	return approvalFor(treesOf(v).approvalsByBinding, agent, binding, row.Generation, now)
}

// PendingApprovals counts the undecided approvals that a caller has asked for first: of the wanted one's agent and user, and of its agent.
func (v *View) PendingApprovals(wanted *identity.Approval, by string, now identity.Instant) (ofUser, ofAgent int) {
	return countPending(treesOf(v).approvalsByBinding, wanted.Agent, v.addressesOf(wanted.Principal), by, now)
}

// countPending counts those of all callers if by is empty.
func countPending(t *btree.BTreeG[named[*identity.Approval]], agent string, addresses []string, by string, now identity.Instant) (ofUser, ofAgent int) {
	ascendApprovals(t, agent+"\x00", func(a *identity.Approval) bool {
		if a.Status == identity.ApprovalPending && a.Open(now) && (by == "" || slices.Index(a.AskedBy, by) == 0) {
			if ofAgent++; slices.ContainsFunc(addresses, func(address string) bool { return identity.SamePerson(a.Principal, address) }) {
				ofUser++
			}
		}
		return true
	})
	return ofUser, ofAgent
}

// sameCallWindow is how long a gateway's call keeps its answer. A gateway gives up on a decision after ten seconds.
const sameCallWindow = time.Minute

// Use is an attempt of a gateway's call to use an approval.
type Use struct {
	Caller, Call string
	At           identity.Instant
}

// repeats reports whether the same call has just used the approval. The gateway may have lost that response, and it forwards
// each call at most once.
func (u Use) repeats(a *identity.Approval) bool {
	return u.Call != "" && a.UsedFor == u.Call && a.UsedBy == u.Caller && justUsed(a, u.At)
}

func justUsed(a *identity.Approval, now identity.Instant) bool {
	return a.Gateway && a.Status == identity.ApprovalConsumed && now < after(a.Used, sameCallWindow)
}

// ApprovalUsedBy returns the approval with the wanted binding that the call has used within the last minute.
func (v *View) ApprovalUsedBy(wanted *identity.Approval, u Use) (*identity.Approval, bool) {
	return approvalUsedBy(treesOf(v).approvalsByBinding, wanted, u)
}

func approvalUsedBy(t *btree.BTreeG[named[*identity.Approval]], wanted *identity.Approval, u Use) (found *identity.Approval, ok bool) {
	ascendApprovals(t, bindingKey(wanted.Agent, wanted.Binding, ""), func(a *identity.Approval) bool {
		if u.repeats(a) {
			found = a
		}
		return found == nil
	})
	return found, found != nil
}

// Approvals lists those that are wanted by id, and so by age, strictly after the one given.
func (v *View) Approvals(after string, limit int, wanted func(*identity.Approval) bool) []*identity.Approval {
	var out []*identity.Approval
	treesOf(v).approvals.Ascend(named[*identity.Approval]{key: after}, func(n named[*identity.Approval]) bool {
		if len(out) >= limit {
			return false
		}
		if (n.key != after || after == "") && wanted(n.value) {
			out = append(out, n.value)
		}
		return true
	})
	return out
}

// ApprovalsRevision changes whenever an approval does; a Revision of one that is later is news.
func (v *View) ApprovalsRevision() uint64 { return v.approvalsRevision }
