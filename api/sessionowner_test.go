package api

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// fleet is a cluster where two runtimes have an agent each, of which each runs a session.
type fleet struct {
	*group
	own, other wire.Session
	otherOwner option
	owner      option
}

func newFleet(t *testing.T, nodes int) *fleet {
	t.Helper()
	f := &fleet{group: newGroup(t, nodes), owner: token("dpt_own"), otherOwner: token("dpt_other")}
	n := f.nodes[nodes-1]
	for _, name := range []string{"own", "other"} {
		f.setUp(t, fsm.CreateAgent{Agent: identity.Agent{Name: name, Type: identity.AgentAutonomous, DefaultScopes: "x.read", MaxSessionSeconds: 3600}})
		f.addToken(t, "dpt_"+name, identity.APIToken{Name: name, Roles: []identity.Role{identity.RoleRuntime}, Agents: []string{name}})
	}
	start := func(agent string, by option) wire.Session {
		return ok[wire.Session](n.send("POST", sessionsPath, `{"agent_id":"`+agent+`"}`, by), 201)
	}
	f.own, f.other = start("own", f.owner), start("other", f.otherOwner)
	return f
}

// forget has every node lose what it remembers, as a restart does.
func (f *fleet) forget() {
	for _, n := range f.nodes {
		n.sessions = newStubSessions(n)
		n.api.Sessions = n.sessions
	}
}

func endBy(n *node, session wire.Session, by option) answer {
	return n.send("POST", "/oauth2/revoke", url.Values{"token": {session.AccessToken}}, by)
}

func TestRuntimeEndsAndReadsSessionsOfItsOwnAgentsOnly(t *testing.T) {
	f := newFleet(t, 2)
	for _, n := range f.nodes { // the leader, and one that forwards
		n.send("DELETE", sessionsPath+"/"+f.other.SessionID, nil, f.owner).refused(identity.CodeForbidden)
		n.send("GET", sessionsPath+"/"+f.other.SessionID, nil, f.owner).refused(identity.CodeForbidden)
		n.send("GET", sessionsPath+"?agent=other", nil, f.owner).refused(identity.CodeForbidden)
		endBy(n, f.other, f.owner).refusedOAuth(400, "unauthorized_client")
		require.False(t, n.revoked.Revoked(identity.SessionHandle(f.other.SessionID)))
		require.False(t, ok[wire.SessionState](n.send("GET", sessionsPath+"/"+f.other.SessionID, nil, f.otherOwner), 200).Revoked)
	}
	ok[wire.Revocation](f.nodes[1].send("DELETE", sessionsPath+"/"+f.own.SessionID, nil, f.owner), 200)
	ok[wire.Revocation](f.nodes[1].send("DELETE", sessionsPath+"/"+f.other.SessionID, nil), 200) // an admin
}

// After a restart no node remembers the session. Its token proves whose it is.
func TestRuntimeEndsAForgottenSessionByItsToken(t *testing.T) {
	f := newFleet(t, 2)
	f.forget()
	n := f.nodes[1]
	refused := n.send("DELETE", sessionsPath+"/"+f.own.SessionID, nil, f.owner).refused(identity.CodeForbidden)
	require.Contains(t, refused.Hint, "/oauth2/revoke")
	endBy(n, f.other, f.owner).refusedOAuth(400, "unauthorized_client")
	require.Equal(t, 200, endBy(n, f.own, f.owner).Status)
	require.True(t, n.revoked.Revoked(identity.SessionHandle(f.own.SessionID)))

	f.nodes[0].sessions.silent = "it is down"
	n.send("DELETE", sessionsPath+"/"+f.other.SessionID, nil, f.otherOwner).refused(identity.CodeNotFresh)
	ok[wire.Revocation](n.send("DELETE", sessionsPath+"/"+f.other.SessionID, nil), 200) // an admin waits for no node's memory
}

func TestForgottenSessionsAreReportedOnByTheirTokenOnly(t *testing.T) {
	f := newFleet(t, 1)
	n := f.nodes[0]
	secret := n.applicationWithSecret(`{"name":"mail","audience":"https://mail.example.com"}`)
	ok[wire.Agent](n.send("PATCH", "/api/v1/agents/own", `{"applications":["mail"]}`, mergePatchBody), 200)
	session := ok[wire.Session](n.send("POST", sessionsPath, `{"agent_id":"own","audience":["mail"]}`, f.owner), 201)
	report := func(of wire.AuditEvent) answer {
		of.Tool, of.Decision = "send", "denied"
		return n.send("POST", "/api/v1/audit/events", of, basic("mail", secret))
	}
	ok[wire.AuditReceipt](report(wire.AuditEvent{SessionID: session.SessionID}), 201)
	f.forget()
	report(wire.AuditEvent{SessionID: session.SessionID}).refused(identity.CodeForbidden)
	report(wire.AuditEvent{SessionID: f.other.SessionID}).refused(identity.CodeForbidden)
	report(wire.AuditEvent{Token: f.other.AccessToken}).refused(identity.CodeForbidden)
	ok[wire.AuditReceipt](report(wire.AuditEvent{Token: session.AccessToken}), 201)

	// A call that was refused because the session was stopped is one to report as well.
	ok[wire.Revocation](n.send("DELETE", sessionsPath+"/"+session.SessionID, nil), 200)
	ok[wire.AuditReceipt](report(wire.AuditEvent{Token: session.AccessToken}), 201)
	report(wire.AuditEvent{Token: session.AccessToken[:len(session.AccessToken)-8] + "AAAAAAAA"}).refused(identity.CodeSubjectInvalid)
}

// A stopped agent keeps its credentials, so that it can go on after it was activated. Until then they open nothing but the end
// of its sessions.
func TestStoppedAgentsCredentialsOpenNothing(t *testing.T) {
	g := newGroup(t, 1)
	n := g.nodes[0]
	secret := ok[wire.Agent](n.send("POST", "/api/v1/agents?credentials=secret", articleAgent), 201).Credential.Secret
	own := basic("support-triage-agent", secret)
	ask := `{"agent_id":"support-triage-agent","trigger_reason":"please"}`
	asked := ok[wire.Approval](n.send("POST", ApprovalsPath, ask, own), 201)
	runtime := token("dpt_runtime")
	g.addToken(t, "dpt_runtime", identity.APIToken{Name: "r", Roles: []identity.Role{identity.RoleRuntime}, Agents: []string{identity.AnyAgent}})

	waited := make(chan answer, 1)
	go func() { waited <- n.send("GET", ApprovalsPath+"/"+asked.ID+"?wait_seconds=30", nil, own) }()
	require.Eventually(t, func() bool { return n.api.Quotas.Polling.taken() == 1 }, 5*time.Second, time.Millisecond)
	ok[wire.Kill](n.send("POST", "/api/v1/agents/support-triage-agent/revoke", nil), 200)
	(<-waited).refused(identity.CodeAgentSuspended)

	n.send("POST", ApprovalsPath, ask, own).refused(identity.CodeAgentSuspended)
	n.send("POST", ApprovalsPath, ask, runtime).refused(identity.CodeAgentSuspended)
	n.send("GET", ApprovalsPath+"/"+asked.ID, nil, own).refused(identity.CodeAgentSuspended)
	n.send("POST", ApprovalsPath+"/"+asked.ID+"/consume", wire.ApprovalUse{Binding: asked.Binding}, own).refused(identity.CodeAgentSuspended)
	n.send("POST", sessionsPath, `{"agent_id":"support-triage-agent"}`, own).refused(identity.CodeAgentSuspended)
	n.send("POST", "/oauth2/token", grantForm, own).refusedOAuth(400, "unauthorized_client")
	n.send("POST", BackchannelPath, url.Values{"binding_message": {"please"}}, own).refusedOAuth(400, "unauthorized_client")
	ok[wire.AgentStatus](n.send("POST", "/api/v1/agents/support-triage-agent/lifecycle/activate", nil), 200)
	ok[wire.Approval](n.send("POST", ApprovalsPath, ask, own), 201)
}
