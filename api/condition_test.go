package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// Whatever can be changed or deleted: how it is made, and a change of it.
var changeable = []struct{ create, body, change, patch string }{
	{"/api/v1/agents", articleAgent, "PATCH", `{"profile":{"description":"new"}}`},
	{"/api/v1/agents", articleAgent, "POST /lifecycle/suspend", `{}`},
	{"/api/v1/agents", articleAgent, "DELETE", ""},
	{"/api/v1/principals", `{"id":"user@example.com"}`, "PATCH", `{"display_name":"new"}`},
	{"/api/v1/principals", `{"id":"user@example.com"}`, "DELETE", ""},
	{"/api/v1/applications", `{"name":"gmail","audience":"https://gmail.example.com","scopes":["x"]}`, "PATCH", `{"description":"new"}`},
	{"/api/v1/applications", `{"name":"gmail","audience":"https://gmail.example.com","scopes":["x"]}`, "PUT", `{"name":"gmail","audience":"https://gmail.example.com","scopes":["y"]}`},
	{"/api/v1/applications", `{"name":"gmail","audience":"https://gmail.example.com","scopes":["x"]}`, "DELETE", ""},
	{"/api/v1/policies", `{"id":"p","text":"forbid (principal, action, resource) when { false };"}`, "POST /mode", `{"mode":"off"}`},
	{"/api/v1/policies", `{"id":"p","text":"forbid (principal, action, resource) when { false };"}`, "DELETE", ""},
	{"/api/v1/trusted-issuers", `{"issuer":"https://idp.example.com","client_ids":["c"]}`, "DELETE", ""},
	{"", "/api/v1/settings", "PATCH", `{"lease_milliseconds":5000}`},
}

// Two administrators read the same object. The second must hear that the first has changed it, at whichever node.
func TestAChangeToAnOldRevisionIsNotMade(t *testing.T) {
	t.Parallel()
	for _, object := range changeable {
		t.Run(object.create+object.change, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 2)
			n := g.nodes[1] // which forwards
			path := object.body
			if object.create != "" {
				made := n.send("POST", object.create, object.body)
				require.Equal(t, 201, made.Status, "%s", made.Body)
				path = made.Header.Get("Location")
				require.NotEmpty(t, made.Header.Get("ETag"))
			}
			read := n.send("GET", path, nil)
			tag := read.Header.Get("ETag")
			require.Regexp(t, `^"[1-9][0-9]*"$`, tag)
			require.Contains(t, string(read.Body), `"revision":`+strings.Trim(tag, `"`))

			method, below, _ := strings.Cut(object.change, " ")
			change := func(query string, options ...option) answer {
				var body any
				if object.patch != "" {
					body = object.patch
				}
				return n.send(method, path+below+query, body, options...)
			}
			for _, stale := range []string{`"no-such-version"`, `"1"`, "W/" + tag, `"1", "a,b"`} {
				p := change("", with("If-Match", stale)).refused(identity.CodePrecondition)
				require.Equal(t, 412, p.Status)
				require.Contains(t, p.Hint, "read it again")
			}
			require.Equal(t, 409, change("?if_revision=1").refused(identity.CodeConflict).Status)
			for _, broken := range []string{strings.Trim(tag, `"`), `"1`, `"1" "2"`} {
				change("", with("If-Match", broken)).refused(identity.CodeInvalid)
			}
			require.Equal(t, string(read.Body), string(n.send("GET", path, nil).Body), "nothing was changed")
			n.denials.mu.Lock()
			require.Empty(t, n.denials.denied, "and nothing was stopped on the way")
			n.denials.mu.Unlock()

			made := change("", also("If-Match", `"1"`), also("If-Match", `"x,y",`+tag))
			require.Equal(t, 200, made.Status, "%s", made.Body)
			if method != "DELETE" {
				require.NotEqual(t, tag, made.Header.Get("ETag"))
				change("", with("If-Match", tag)).refused(identity.CodePrecondition)
				require.Equal(t, 200, change("", with("If-Match", "*")).Status)
			}
		})
	}
}

// A condition that a route does not look at must not be passed over.
func TestNoConditionIsIgnored(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	n.send("POST", "/api/v1/agents", articleAgent, with("If-Match", `"1"`)).refused(identity.CodeInvalid)
	n.send("POST", "/api/v1/agents", articleAgent, with("If-None-Match", `*`)).refused(identity.CodeInvalid)
	ok[wire.Agent](n.send("POST", "/api/v1/agents", articleAgent), 201)

	old := newUpgradedGroup(t, 1).nodes[0]
	ok[wire.Agent](old.send("POST", "/api/v1/agents", articleAgent), 201)
	const path = "/api/v1/agents/support-triage-agent"
	old.send("DELETE", path, nil, with("If-Match", `"1"`)).refused(identity.CodeUpgradeUnderWay)
	old.send("DELETE", path+"?if_revision=1", nil).refused(identity.CodeUpgradeUnderWay)
	ok[wire.Deleted](old.send("DELETE", path, nil), 200)
}

// The leader was lost after the change was committed. Its own new revision must not refuse the repetition.
func TestAConditionalChangeSurvivesALostLeader(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	n := g.nodes[0]
	tag := n.send("POST", "/api/v1/agents", articleAgent).Header.Get("ETag")
	lost := false
	g.onPropose = func(committed bool) error {
		if committed && !lost {
			lost = true
			return identity.Errorf(identity.CodeOutcomeUnknown, "leadership was lost")
		}
		return nil
	}
	a := n.send("PATCH", "/api/v1/agents/support-triage-agent", `{"profile":{"description":"new"}}`, with("If-Match", tag))
	require.Equal(t, "new", ok[wire.Agent](a, 200).Profile.Description)
	require.True(t, lost)
}

// Who repeats a request by its Idempotency-Key learns why there is no secret, and what to do.
func TestARepeatedRequestExplainsWhereItsSecretIs(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 2).nodes[1]
	ok[wire.Agent](n.send("POST", "/api/v1/agents", articleAgent), 201)
	for i, request := range []struct{ path, body, secret string }{
		{"/api/v1/agents/support-triage-agent/credentials", `{}`, "client_secret"},
		{"/api/v1/agents?credentials=secret", `{"profile":{"name":"b","agent_type":"autonomous"}}`, "client_secret"},
		{"/api/v1/applications?credentials=secret", `{"name":"gmail","audience":"https://gmail.example.com","scopes":["x"]}`, "client_secret"},
		{"/api/v1/api-tokens", `{"name":"t","roles":["auditor"]}`, "token"},
		{"/api/v1/cluster/join-tokens", `{}`, "token"},
	} {
		key := idempotencyKey(fmt.Sprint("k", i))
		first, again := n.send("POST", request.path, request.body, key), n.send("POST", request.path, request.body, key)
		require.Equal(t, 201, first.Status, "%s", first.Body)
		require.Equal(t, 201, again.Status, "%s", again.Body)
		require.Contains(t, string(first.Body), `"`+request.secret+`":`)
		require.NotContains(t, string(first.Body), `"hint"`)
		require.Empty(t, first.Header.Get(wire.HeaderReplayed))
		require.NotContains(t, string(again.Body), `"`+request.secret+`":`)
		require.Contains(t, string(again.Body), `"hint":"only the first response`)
		require.Contains(t, string(again.Body), "DELETE /api/v1/")
		require.Equal(t, "true", again.Header.Get(wire.HeaderReplayed))
	}
}
