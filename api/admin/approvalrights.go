package admin

import (
	"cmp"
	"slices"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// showApproval adds the page, and what this caller can do with the approval.
func showApproval(c *api.Call, x *identity.Approval) any {
	shown := wire.ShowApproval(x, c.Now())
	if shown.URL = c.ApprovalPage(x.ID); !x.Open(c.Now()) {
		return shown
	}
	lacking := lacksApprovalRight(c, x)
	refusal := cmp.Or(lacking, decisionOf(c, x, true).Refusal(x, c.Caller().ID(), c.Now()))
	shown.MayApprove, shown.MayDeny = refusal == nil, lacking == nil
	if refusal != nil && x.Status == identity.ApprovalPending {
		shown.WhyNot = refusal.Message
	}
	return shown
}

func decisionOf(c *api.Call, x *identity.Approval, approve bool) fsm.DecideApproval {
	person := callingPerson(c)
	return fsm.DecideApproval{ID: x.ID, Approve: approve, Person: person, IsUser: actsForCaller(c, x), Handles: c.View().PersonHandles(person)}
}

// callingPerson is "" while the log cannot name people.
func callingPerson(c *api.Call) string {
	if c.View().Format() < 2 {
		return ""
	}
	return c.Caller().Person()
}

// actsForCaller reports whether the caller is the user behind the approval's agent.
func actsForCaller(c *api.Call, x *identity.Approval) bool {
	person := callingPerson(c)
	return person != "" && x.Principal != "" && c.View().PersonOf(x.Principal) == person
}

// signedInAsUser excludes the user's API tokens and ID tokens, because the agent may hold those.
func signedInAsUser(c *api.Call, x *identity.Approval) bool {
	return c.Caller().SignIn != nil && c.Caller().User != nil && actsForCaller(c, x)
}

// lacksApprovalRight returns nil if the caller's role covers the approval, or the caller is its user and may approve it.
func lacksApprovalRight(c *api.Call, x *identity.Approval) *identity.Error {
	if x.UserMayApprove && signedInAsUser(c, x) || roleCovers(c, x) {
		return nil
	}
	why := "this needs role approver"
	if actsForCaller(c, x) && !x.UserMayApprove {
		why = "the agent acts for you, so another person has to approve this"
	} else if token := c.Caller().Token; token != nil && token.Has(identity.RoleApprover) {
		why = "your role approver does not cover this agent's owner group and application"
	}
	return identity.Errorf(identity.CodeForbidden, "%s", why).WithHint("send the approval's link to an approver")
}

// roleCovers reports whether the caller is an approver for the agent's owner group, and for every application of the request.
func roleCovers(c *api.Call, x *identity.Approval) bool {
	if c.Caller().Token == nil {
		return false
	}
	group := ""
	if agent, ok := c.View().Agent(x.Agent); ok {
		group = agent.OwnerGroup
	}
	if len(x.Audience) == 0 {
		return c.Caller().MayApprove(group, x.Application)
	}
	return !slices.ContainsFunc(x.Audience, func(audience string) bool {
		if application, ok := c.View().ApplicationByAudience(audience); ok {
			audience = application.Name
		}
		return !c.Caller().MayApprove(group, audience)
	})
}

// listsApproval reports whether the approval is in the caller's list.
func listsApproval(c *api.Call, x *identity.Approval) bool {
	token := c.Caller().Token
	return token.Has(identity.RoleAuditor) || token.Has(identity.RoleOperator) || x.UserMayApprove && signedInAsUser(c, x) || roleCovers(c, x)
}

// seesApproval reports whether the caller may know of an approval. Its user always may, because MCP clients open its page for them.
func seesApproval(c *api.Call, x *identity.Approval) bool {
	switch {
	case c.Caller().Agent != nil:
		return c.Caller().Agent.Name == x.Agent
	case c.Caller().Application != nil:
		// Agents and applications may share a name, so the requester's name is not enough.
		own := c.Caller().Application
		return x.Kind == identity.ApprovalTool && (x.Application == own.Name || x.Application == own.Audience)
	case x.Kind == identity.ApprovalTool && c.Caller().Token.MayGuard(x.Application):
		return true
	}
	return listsApproval(c, x) || signedInAsUser(c, x) || c.Caller().Token.MayRun(x.Agent)
}
