package api

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func TestAgentWithoutApplicationsIsAssignedToThoseThatOwnItsScopes(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	ok[wire.Application](n.send("POST", "/api/v1/applications", zendesk), 201)
	ok[wire.Application](n.send("POST", "/api/v1/applications", gmail), 201)

	agent := ok[wire.Agent](n.send("POST", "/api/v1/agents", articleAgent), 201)
	require.Equal(t, []string{"zendesk"}, agent.Applications)
	session := ok[wire.Session](n.send("POST", "/api/v1/sessions", `{"agent_id":"support-triage-agent"}`), 201)
	require.EqualValues(t, agent.DefaultScopes, session.Scope, "an agent without listed applications gets its session")

	const path = "/api/v1/agents/support-triage-agent"
	change := func(method, body string) []string {
		t.Helper()
		if method == "PATCH" {
			return ok[wire.Agent](n.send(method, path, body, mergePatchBody), 200).Applications
		}
		return ok[wire.Agent](n.send(method, path, body), 200).Applications
	}
	const profile = `"profile":{"name":"support-triage-agent","agent_type":"autonomous"}`
	require.Equal(t, []string{"gmail"}, change("PUT", `{`+profile+`,"default_scopes":["gmail.read"]}`), "PUT takes what POST takes")
	require.Empty(t, change("PUT", `{`+profile+`,"default_scopes":["gmail.read"],"applications":[]}`))
	require.Empty(t, change("PATCH", `{"default_scopes":["zendesk.tickets.read"]}`), "a patch changes what it names")
	require.Equal(t, []string{"zendesk"}, change("PATCH", `{"applications":["zendesk"]}`))
	require.Empty(t, change("PATCH", `{"applications":null}`))
	require.Empty(t, ok[wire.Agent](n.send("POST", "/api/v1/agents", `{"profile":{"name":"none","agent_type":"autonomous"},"default_scopes":["gmail.read"],"applications":[]}`), 201).Applications)

	made := ok[wire.BulkAnswer](n.send("POST", "/api/v1/bulk", `{"agents":[
		{"profile":{"name":"b-1","agent_type":"autonomous"},"default_scopes":["gmail.read","zendesk.tickets.read"]},
		{"profile":{"name":"b-2","agent_type":"autonomous"},"default_scopes":["gmail.read"],"applications":[]}]}`), 200)
	require.Equal(t, 2, made.Created)
	require.Equal(t, []string{"gmail", "zendesk"}, ok[wire.Agent](n.send("GET", "/api/v1/agents/b-1", nil), 200).Applications)
	require.Empty(t, ok[wire.Agent](n.send("GET", "/api/v1/agents/b-2", nil), 200).Applications)
}

// A leader of the first release assigns to none, so that the answer would depend on who leads.
func TestAgentsAreAssignedAsBeforeUntilTheUpgradeIsFinished(t *testing.T) {
	t.Parallel()
	n := newUpgradedGroup(t, 1).nodes[0]
	ok[wire.Application](n.send("POST", "/api/v1/applications", zendesk), 201)
	require.Empty(t, ok[wire.Agent](n.send("POST", "/api/v1/agents", articleAgent), 201).Applications)
	n.send("POST", "/api/v1/sessions", `{"agent_id":"support-triage-agent"}`).refused(identity.CodeApplicationNotAssigned)
}
