package guard

import (
	"context"
	"time"

	"github.com/deputy-id/deputy/identity"
)

const (
	// maxApprovalWait leaves time for the tool within the 60 seconds after which common clients and proxies give up.
	maxApprovalWait = 45 * time.Second
	// approvalPoll is short, because a node keeps waiting after the gateway has left, and a paused node delays the call that long.
	approvalPoll  = 5 * time.Second
	approvalRetry = time.Second
)

// Pending returns the id of the approval that the refused call waits for, or "".
func (r *Refusal) Pending() string {
	if r.Decision == nil || r.Code != identity.CodeApprovalRequired {
		return ""
	}
	return r.Decision.Approval
}

// AwaitApproval returns when an approval is no longer pending, and after 45 seconds at the latest. It allows nothing: admit the
// call again. The wait counts as an open call, so limits apply, and a stop or a shutdown ends it.
func (r *Route) AwaitApproval(ctx context.Context, caller *Caller, id string) {
	ctx, cancel := context.WithTimeout(ctx, maxApprovalWait)
	defer cancel()
	wait, refusal := r.Admit(ctx, &Request{Caller: caller, Protocol: true, Listening: true})
	if refusal != nil {
		return
	}
	defer wait.Finish(Outcome{})
	for ctx := wait.Context(); ctx.Err() == nil; {
		next := time.After(approvalRetry)
		approval, err := r.guard.client.AwaitApproval(ctx, id, approvalPoll)
		if identity.CodeOf(err) == identity.CodeOverloaded { // too many requests wait at the nodes
			approval, err = r.guard.client.Approval(ctx, id)
		}
		if err == nil && approval.Status != identity.ApprovalPending {
			return
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}
