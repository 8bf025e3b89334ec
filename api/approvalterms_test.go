package api

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const openSession = `{"agent_id":"support-triage-agent"}` // scopes, audience and length are left to the agent's defaults

// Whoever approves a session is shown what it would get, and has approved nothing else.
func TestApprovalCoversWhatItShows(t *testing.T) {
	for name, widen := range map[string]func(n *node){
		"scopes": func(n *node) {
			ok[wire.Agent](n.send("PATCH", "/api/v1/agents/support-triage-agent", `{"default_scopes":["zendesk.tickets.assign","zendesk.tickets.read","zendesk.users.delete"]}`, mergePatchBody), 200)
		},
		"length": func(n *node) {
			ok[wire.Agent](n.send("PATCH", "/api/v1/agents/support-triage-agent", `{"max_session_duration_seconds":86400}`, mergePatchBody), 200)
		},
		"audience": func(n *node) {
			ok[wire.Application](n.send("PATCH", "/api/v1/applications/zendesk", `{"audience":"https://other.example.com"}`, mergePatchBody), 200)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, secret, _ := newProduction(t, 2)
			n, own := g.nodes[1], basic("support-triage-agent", secret)
			start := func() answer { return n.send("POST", "/api/v1/sessions", openSession, own) }
			id := start().refused(identity.CodeApprovalRequired).ApprovalID
			shown := ok[wire.Approval](n.send("GET", "/api/v1/approvals/"+id, nil), 200)
			require.Equal(t, identity.Scopes("zendesk.tickets.assign zendesk.tickets.read"), shown.RequestedScopes)
			require.Equal(t, []string{"https://zendesk.example.com"}, shown.Audience)
			require.EqualValues(t, 3600, shown.MaxDuration)
			n.approve(id, "approve")

			widen(n)
			again := start().refused(identity.CodeApprovalRequired).ApprovalID
			require.NotEqual(t, id, again)
			n.approve(again, "approve")
			ok[wire.Session](start(), 201)
		})
	}
}

func TestApprovalAskedForAheadInFewWordsIsFound(t *testing.T) {
	t.Parallel()
	g, _, _ := newProduction(t, 2)
	n := g.nodes[1]
	asked := ok[wire.Approval](n.send("POST", "/api/v1/approvals", openSession, token(triageRuntime)), 201)
	require.Equal(t, identity.Scopes("zendesk.tickets.assign zendesk.tickets.read"), asked.RequestedScopes)
	n.approve(asked.ID, "approve")
	ok[wire.Session](n.send("POST", "/api/v1/sessions", openSession, token(triageRuntime)), 201)
	require.Equal(t, identity.ApprovalConsumed, n.statusOf(asked.ID))

	asked = ok[wire.Approval](n.send("POST", "/api/v1/approvals", openSession, token(triageRuntime)), 201)
	n.approve(asked.ID, "approve")
	whole := `{"agent_id":"support-triage-agent","requested_scopes":["zendesk.tickets.assign","zendesk.tickets.read"],"audience":["zendesk"],"max_duration_seconds":3600}`
	ok[wire.Session](n.send("POST", "/api/v1/sessions", whole, token(triageRuntime)), 201)
	require.Equal(t, identity.ApprovalConsumed, n.statusOf(asked.ID), "to name what one gets anyway is to ask for the same")
}

func TestPollGetsNoMoreThanWasApproved(t *testing.T) {
	t.Parallel()
	g, secret, _ := newProduction(t, 2)
	n, own := g.nodes[1], basic("support-triage-agent", secret)
	ask := func() url.Values {
		asked := ok[wire.Backchannel](n.send("POST", BackchannelPath, url.Values{}, own), 200)
		n.approve(asked.AuthRequestID, "approve")
		return url.Values{"grant_type": {grantCIBA}, "auth_req_id": {asked.AuthRequestID}}
	}
	poll := ask()
	ok[wire.Agent](n.send("PATCH", "/api/v1/agents/support-triage-agent", `{"default_scopes":["zendesk.tickets.assign","zendesk.tickets.read","zendesk.users.delete"],"max_session_duration_seconds":7200}`, mergePatchBody), 200)
	require.Equal(t, "zendesk.tickets.assign zendesk.tickets.read", ok[wire.Token](n.send("POST", TokenPath, poll, own), 200).Scope)

	poll = ask()
	ok[wire.Application](n.send("PATCH", "/api/v1/applications/zendesk", `{"verification":"offline"}`, mergePatchBody), 200)
	n.send("POST", TokenPath, poll, own).refusedOAuth(400, "invalid_grant")

	// A session for no application is for the issuer, which is no application that could be asked for.
	alone := basic("alone", n.agentWithSecret(`{"profile":{"name":"alone","agent_type":"autonomous"},"default_scopes":["notes.read"]}`))
	asked := ok[wire.Backchannel](n.send("POST", BackchannelPath, url.Values{}, alone), 200)
	n.approve(asked.AuthRequestID, "approve")
	ok[wire.Token](n.send("POST", TokenPath, url.Values{"grant_type": {grantCIBA}, "auth_req_id": {asked.AuthRequestID}}, alone), 200)
}

// Beside nodes of the first release approvals are for the words of a request, or each version would ask for its own. What
// these words leave open must not have grown since.
func TestApprovalsOfAnUnfinishedUpgradeCoverNoMore(t *testing.T) {
	t.Parallel()
	g := newUpgradedGroup(t, 2)
	secret, _ := g.production(t)
	n, own := g.nodes[1], basic("support-triage-agent", secret)
	start := func(body string) answer { return n.send("POST", "/api/v1/sessions", body, own) }
	id := start(openSession).refused(identity.CodeApprovalRequired).ApprovalID
	shown := ok[wire.Approval](n.send("GET", "/api/v1/approvals/"+id, nil), 200)
	require.Equal(t, "05c3f8fe10083f83", shown.Binding[:16], "as the first release binds it")
	n.approve(id, "approve")
	ok[wire.Session](start(openSession), 201)

	id = start(openSession).refused(identity.CodeApprovalRequired).ApprovalID
	poll := ok[wire.Backchannel](n.send("POST", BackchannelPath, url.Values{"binding_message": {"x"}}, own), 200).AuthRequestID
	n.approve(id, "approve")
	n.approve(poll, "approve")
	g.advance(1e9)
	ok[wire.Agent](n.send("PATCH", "/api/v1/agents/support-triage-agent", `{"default_scopes":["zendesk.tickets.assign","zendesk.tickets.read","zendesk.users.delete"]}`, mergePatchBody), 200)
	require.Contains(t, start(openSession).refused(identity.CodeApprovalRequired).Hint, "name requested_scopes")
	n.send("POST", TokenPath, url.Values{"grant_type": {grantCIBA}, "auth_req_id": {poll}}, own).refusedOAuth(400, "invalid_grant")

	g.setUp(t, fsm.SetFormat{Format: fsm.LatestFormat, Members: 1})
	after := start(openSession).refused(identity.CodeApprovalRequired).ApprovalID
	require.NotEqual(t, id, after, "what was approved before does not say what it covers")
	n.approve(after, "approve")
	ok[wire.Session](start(openSession), 201)
	n.send("POST", TokenPath, url.Values{"grant_type": {grantCIBA}, "auth_req_id": {poll}}, own).refusedOAuth(400, "invalid_grant")
}
