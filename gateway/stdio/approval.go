package stdio

import (
	"context"

	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/identity"
)

// forwardOrWait forwards a message. A call that waits for its approval does so in the background, and blocks no other message.
func (r *relay) forwardOrWait(m *mcp.Message) *mcp.Refusal {
	r.admitting.Lock()
	defer r.admitting.Unlock()
	r.opensURLs = r.opensURLs || m.DeclaresURLs()
	if cancel := r.waiting[m.Cancels()]; cancel != nil { // the server has never seen that request
		cancel()
		return nil
	}
	again := *m
	refusal := r.forward(m)
	if !refusal.Waits(m) || len(r.waiting) >= identity.MaxApprovalShare {
		return refusal
	}
	ctx, cancel := context.WithCancel(r.life)
	r.waiting[m.ID] = cancel
	r.responses.Add(1)
	r.explained.Go(func() {
		defer r.responses.Done()
		defer cancel()
		if refusal := r.forwardApproved(ctx, &again, refusal.Pending()); refusal != nil {
			r.write(refusal.Response(&again), nil)
		}
	})
	return nil
}

func (r *relay) forwardApproved(ctx context.Context, m *mcp.Message, approval string) *mcp.Refusal {
	if caller, refused := r.session.caller(ctx); refused == nil {
		r.route.AwaitApproval(ctx, caller, approval)
	}
	r.admitting.Lock()
	defer r.admitting.Unlock()
	if delete(r.waiting, m.ID); ctx.Err() != nil && r.life.Err() == nil { // a cancelled request gets no response
		return nil
	}
	return r.forward(m)
}
