package api

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// payment is a new call that needs an approval.
func (p *guardedPayments) payment(arguments string) wire.GatewayCall {
	call := p.request("send", arguments)
	call.ID = rand.Text()
	return call
}

func (p *guardedPayments) approval(id string, as ...option) wire.Approval {
	return ok[wire.Approval](p.n.send("GET", ApprovalsPath+"/"+id, nil, as...), 200)
}

// actFor makes the later calls those of the agent assistant for a user.
func (p *guardedPayments) actFor(user string) wire.Session {
	p.n.send("POST", "/api/v1/agents", `{"profile":{"name":"assistant","agent_type":"user-delegated","owner_group":"finance"},"default_scopes":["payments.send"]}`)
	session := ok[wire.Session](p.n.send("POST", "/api/v1/sessions", wire.SessionRequest{AgentID: "assistant", PrincipalUserID: &user}), 201)
	p.session.AccessToken = session.AccessToken
	return session
}

func TestApprovedGatewayCallPassesOnce(t *testing.T) {
	t.Parallel()
	p := newGuardedPayments(t)
	const arguments = `{"to":"x","sum":1}`
	first, reported, other := p.payment(arguments), p.payment(arguments), p.payment(arguments)
	reported.ReportOnly, other.Target = true, "POST /other"
	require.Empty(t, p.decide(reported).Approval)
	id := p.decide(first).Approval
	pending := p.approval(id, p.gateway)
	require.Equal(t, `{"arguments":{"sum":1,"to":"x"}}`, pending.Arguments)
	require.Equal(t, pending.URL, p.decide(first).ApprovalURL)

	blind := wire.ApprovalRequest{Kind: "tool", AgentID: "bookkeeper", SessionID: pending.SessionID, Application: "payments", Tool: "send", ArgumentsHash: pending.ArgumentsHash}
	require.NotEqual(t, pending.Binding, ok[wire.Approval](p.n.send("POST", ApprovalsPath, blind, basic("bookkeeper", p.agent)), 201).Binding, "it shows only a hash")

	require.Empty(t, p.n.approve(id, "approve").Arguments)
	require.False(t, p.decide(other).Allowed)
	require.False(t, p.decide(first).Allowed, "the gateway has refused this call already")
	again := p.payment(`{ "sum": 1.0, "to": "x" }`)
	for _, p.n = range []*node{p.nodes[1], p.nodes[0], p.nodes[1]} {
		used := p.decide(again)
		require.True(t, used.Allowed, used.Message)
		require.Equal(t, id, used.Approval)
		require.Equal(t, identity.CodeApprovalRequired, p.decide(p.payment(arguments)).Code)
	}
	require.Contains(t, p.approval(id).Explanation, "used by "+again.ID)
	p.advance(time.Minute)
	late := p.decide(again)
	require.False(t, late.Allowed)

	p.advance(time.Hour)
	p.setUp(t, fsm.Purge{})
	require.Equal(t, "Expired without a decision.", p.approval(late.Approval).Explanation)
	stored, _ := p.nodes[0].api.FSM.View().Approval(late.Approval)
	require.Empty(t, stored.Arguments)
}

func TestStopsVoidApprovals(t *testing.T) {
	t.Parallel()
	p := newGuardedPayments(t)
	bystander := p.decide(p.payment(`{}`)).Approval
	for _, stopped := range []string{"session", "delegation", "user", "agent"} {
		session := p.actFor(stopped + "@example.com")
		pending, approved := p.decide(p.payment(`{"n":1}`)).Approval, p.decide(p.payment(`{"n":2}`)).Approval
		p.n.approve(approved, "approve")
		stop := map[string][2]string{
			"session": {"DELETE", "sessions/" + session.SessionID}, "delegation": {"DELETE", "delegations/" + session.DelegationID},
			"user": {"POST", "principals/user@example.com/revoke"}, "agent": {"POST", "agents/assistant/revoke"},
		}[stopped]
		require.Equal(t, 200, p.n.send(stop[0], "/api/v1/"+stop[1], nil).Status)
		for _, id := range []string{pending, approved} {
			a := p.approval(id)
			require.True(t, a.Stopped)
			require.Equal(t, wire.ApprovalExpired, a.Status)
			require.Contains(t, a.Explanation, stopped+" ")
			p.n.send("POST", ApprovalsPath+"/"+id+"/approve", nil).refused(identity.CodeConflict)
			p.n.send("POST", ApprovalsPath+"/"+id+"/consume", wire.ApprovalUse{Binding: a.Binding}, p.gateway).refused(identity.CodeConflict)
		}
	}
	require.True(t, p.approval(bystander).MayApprove)
}

func TestOneUserDoesNotBlockTheApprovalsOfOthers(t *testing.T) {
	t.Parallel()
	p := newGuardedPayments(t)
	for user := range 1 + identity.MaxPendingApprovals/identity.MaxApprovalShare {
		p.actFor(fmt.Sprintf("user%d@example.com", user))
		for i := range identity.MaxApprovalShare {
			require.NotEmpty(t, p.decide(p.payment(fmt.Sprintf(`{"n":%d}`, i))).Approval)
		}
		require.Contains(t, p.decide(p.payment(`{}`)).Message, "25 pending approvals")
	}
}
