package login

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

func listApprovals(r *web.Request) error {
	status := cmp.Or(identity.ApprovalStatus(r.FormValue("status")), identity.ApprovalPending)
	page, err := web.Fetch(r, func(ctx context.Context, list client.List) (*client.Page[wire.Approval], error) {
		return r.API.Approvals(ctx, client.ApprovalFilter{Status: status, Agent: r.FormValue("agent")}, list)
	}, web.Columns[wire.Approval]{
		"id":      func(a wire.Approval) string { return a.ID },
		"agent":   func(a wire.Approval) string { return a.AgentID },
		"user":    func(a wire.Approval) string { return a.PrincipalUserID },
		"request": func(a wire.Approval) string { return a.Tool + " " + a.Application + " " + a.TriggerReason },
		"created": func(a wire.Approval) string { return a.CreatedAt.String() },
	})
	if err != nil {
		return err
	}
	return r.Render("approvals.html", page)
}

type approvalPage struct{ *wire.Approval }

// Values lists the call's values, or nothing if the exact text is easier to read.
func (p approvalPage) Values() []callValue { return callValues(p.Arguments) }

// HasHidden reports whether the agent's text has characters that a person would not see.
func (p approvalPage) HasHidden() bool {
	hidden := web.HasHidden(p.Tool + p.TriggerReason + p.Arguments)
	for _, v := range p.Values() {
		hidden = hidden || web.HasHidden(v.Text)
	}
	return hidden
}

func showApproval(r *web.Request) error {
	approval, err := awaitApproval(r)
	if err != nil {
		return err
	}
	return r.Render("approval.html", approvalPage{approval})
}

// An MCP client opens the page as soon as one node has the approval, and the link carries no log index. This node may lag.
const (
	approvalPoll  = 50 * time.Millisecond
	approvalPolls = 40
)

func awaitApproval(r *web.Request) (*wire.Approval, error) {
	for polls := 1; ; polls++ {
		approval, err := r.API.Approval(r.Context(), r.PathValue("id"))
		if identity.CodeOf(err) != identity.CodeNotFound || polls == approvalPolls {
			return approval, err
		}
		select {
		case <-r.Context().Done():
			return nil, err
		case <-time.After(approvalPoll):
		}
	}
}

func decideApproval(r *web.Request) error {
	decide, id := r.API.Deny, r.PathValue("id")
	approve := r.PostFormValue("decision") == "approve"
	if approve {
		decide = r.API.Approve
	} else if r.PostFormValue("decision") != "deny" {
		return web.Invalid("decision", "must be approve or deny")
	}
	if _, failure := decide(r.Context(), id, strings.TrimSpace(r.PostFormValue("note"))); failure != nil {
		a, err := r.API.Approval(r.Context(), id)
		if err != nil {
			return failure
		}
		// A second click finds the same decision already made.
		if repeated := !a.DecidedAt.IsZero() && approve == (a.Status != identity.ApprovalDenied); !repeated {
			return r.Reject(failure, "approval.html", approvalPage{a})
		}
	}
	return r.Redirect(web.Path(approvalsPath, id))
}
