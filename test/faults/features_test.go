package faults

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// features are what useEveryFeature has left in a cluster, with the secrets and tokens that were shown only once. They
// are written beside recorded data, so a field keeps its name.
type features struct {
	Application secret            `json:"application"` // it introspects
	Minters     []minter          `json:"minters"`     // who may start sessions now
	Live        map[string]string `json:"live"`        // good tokens, by what is special about them
	Dead        map[string]string `json:"dead"`        // stopped tokens, by what stopped them
	Objects     []string          `json:"objects"`     // paths of single objects, among them some that were deleted
}

// secret is a client's id and secret.
type secret struct {
	ID     string `json:"id"`
	Secret string `json:"secret"`
}

func (s secret) credentials() client.Credentials {
	return client.Credentials{ID: s.ID, Secret: s.Secret}
}

// minter is an agent, and the principal for whom it may start a session.
type minter struct {
	Agent     secret          `json:"agent"`
	Principal string          `json:"principal,omitempty"` // "": it runs on its own
	Scopes    identity.Scopes `json:"scopes"`
}

// mint starts a session and returns its token.
func (m *minter) mint(ctx context.Context, c *client.Client) (string, error) {
	who := m.Agent.credentials()
	if m.Principal == "" {
		token, err := c.MintToken(ctx, who, client.TokenOptions{Scopes: m.Scopes.List()})
		if err != nil {
			return "", err
		}
		return token.AccessToken, nil
	}
	session, err := c.CreateSession(ctx, &wire.SessionRequest{AgentID: m.Agent.ID, PrincipalUserID: &m.Principal, RequestedScopes: m.Scopes.List()}, &who)
	if err != nil {
		return "", err
	}
	return session.AccessToken, nil
}

const (
	day  = 24 * 3600
	year = 365 * day
)

// useEveryFeature is the one place that uses everything that a cluster stores: each type of object, in each of its
// states, and each way to stop a token. The names of all that it makes begin with name, so it can be called again.
func useEveryFeature(t *testing.T, admin *client.Client, name string) *features {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	u := &user{t: t, ctx: ctx, admin: admin, name: name, made: &features{Live: map[string]string{}, Dead: map[string]string{}}}
	u.cluster()
	u.applications()
	u.agents()
	u.delegations()
	u.policies()
	u.apiTokens()
	u.issuers()
	u.approvals()
	u.stops()
	u.together()
	u.events()
	return u.made
}

// user makes the features of one call.
type user struct {
	t     *testing.T
	ctx   context.Context
	admin *client.Client
	name  string
	made  *features
	scope identity.Scopes // of the application
}

// ok returns the value of a call that must succeed.
func ok[T any](value T, err error) func(*user) T {
	return func(u *user) T {
		u.t.Helper()
		require.NoError(u.t, err)
		return value
	}
}

// as is a client with another token.
func (u *user) as(token string) *client.Client {
	u.t.Helper()
	c := ok(client.New(client.Options{Addresses: u.admin.Addresses(), Token: token}))(u)
	c.Observe(u.admin.Index())
	return c
}

func (u *user) object(path string) { u.made.Objects = append(u.made.Objects, path) }

func (u *user) key() *client.Key {
	u.t.Helper()
	return ok(client.NewKey())(u)
}

func (u *user) applications() {
	u.t.Helper()
	ledger := u.name + "-ledger"
	u.scope = identity.Scopes(ledger + ".read")
	made := ok(u.admin.CreateApplication(u.ctx, &wire.ApplicationRequest{
		Name: ledger, Audience: "https://" + ledger + ".example.com", Scopes: u.scope, Description: "checks tokens online",
	}, true))(u)
	u.made.Application = secret{made.Credential.ClientID, made.Credential.Secret}

	vault := u.name + "-vault"
	ok(u.admin.CreateApplication(u.ctx, &wire.ApplicationRequest{
		Name: vault, Audience: "https://" + vault + ".example.com", Scopes: identity.Scopes(vault + ".write"),
		Tags: []string{"production-write"}, Verification: identity.VerifyOffline,
	}, false))(u)
	ok(u.admin.PatchApplication(u.ctx, vault, map[string]any{"description": "a human approves what it is asked to do"}))(u)
	ok(u.admin.CreateApplicationCredential(u.ctx, vault, wire.CredentialRequest{JWKS: u.key().JWK()}))(u)
	unused := ok(u.admin.CreateApplicationCredential(u.ctx, vault, wire.CredentialRequest{}))(u)
	ok(u.admin.RevokeApplicationCredential(u.ctx, vault, unused.ID, "not needed"))(u)

	closed := u.name + "-closed"
	ok(u.admin.CreateApplication(u.ctx, &wire.ApplicationRequest{Name: closed, Audience: "https://" + closed + ".example.com"}, false))(u)
	ok(u.admin.DeleteApplication(u.ctx, closed))(u)
	for _, id := range []string{ledger, vault, closed} {
		u.object("/api/v1/applications/" + id)
	}
}

// agent makes an agent that may call both applications.
func (u *user) agent(name string, kind identity.AgentType, labels map[string]string) secret {
	u.t.Helper()
	id := u.name + "-" + name
	made := ok(u.admin.CreateAgent(u.ctx, &wire.AgentRequest{
		Profile:            wire.Profile{Name: id, AgentType: kind, Description: "an agent for " + name, OwnerGroup: "research"},
		DefaultScopes:      identity.Scopes(string(u.scope) + " " + u.name + "-vault.write"),
		Applications:       []string{u.name + "-ledger", u.name + "-vault"},
		MaxSessionDuration: day, Groups: []string{"support"}, Labels: labels,
	}, true))(u)
	u.object("/api/v1/agents/" + id)
	return secret{made.Credential.ClientID, made.Credential.Secret}
}

// mint starts a session of the agent on its own, at the application that checks tokens.
func (u *user) mint(agent secret) *wire.Token {
	u.t.Helper()
	return ok(u.admin.MintToken(u.ctx, agent.credentials(), client.TokenOptions{Scopes: u.scope.List()}))(u)
}

func (u *user) agents() {
	u.t.Helper()
	triage := u.agent("triage", identity.AgentAutonomous, map[string]string{"env": "production"})
	report := u.agent("report", identity.AgentScheduled, nil)
	ok(u.admin.PatchAgent(u.ctx, report.ID, map[string]any{"groups": []string{"finance", "support"}}, false))(u)
	u.made.Minters = append(u.made.Minters, minter{Agent: triage, Scopes: u.scope}, minter{Agent: report, Scopes: u.scope})
	u.made.Live["autonomous"] = u.mint(triage).AccessToken
	u.made.Live["scheduled"] = u.mint(report).AccessToken

	key := u.key()
	ok(u.admin.CreateAgentCredential(u.ctx, report.ID, wire.CredentialRequest{
		JWKS: key.JWK(), ExpiresAt: identity.InstantOf(time.Now().Add(year * time.Second)),
	}))(u)
	byKey := client.Credentials{ID: report.ID, Key: key}
	u.made.Live["by a key, bound to it"] = ok(u.admin.MintToken(u.ctx, byKey, client.TokenOptions{Scopes: u.scope.List(), Bind: key}))(u).AccessToken

	// Nobody signs in with it, so no node ever asks there for keys.
	remote := u.agent("remote", identity.AgentAutonomous, nil)
	ok(u.admin.CreateAgentCredential(u.ctx, remote.ID, wire.CredentialRequest{JWKSURI: "https://127.0.0.1/keys"}))(u)

	resting := u.agent("resting", identity.AgentAutonomous, nil)
	ok(u.admin.AgentLifecycle(u.ctx, resting.ID, client.Deactivate, "not in use"))(u)
}

func (u *user) principal(name string) string {
	u.t.Helper()
	id := u.name + "-" + name + "@example.com"
	ok(u.admin.CreatePrincipal(u.ctx, &wire.PrincipalRequest{ID: id, DisplayName: "A user", Groups: []string{"support"}}))(u)
	u.object("/api/v1/principals/" + id)
	return id
}

func (u *user) lend(principal string, agent secret, hops int64) *wire.Delegation {
	u.t.Helper()
	lent := ok(u.admin.CreateDelegation(u.ctx, &wire.DelegationRequest{
		PrincipalID: principal, AgentID: agent.ID, Scopes: u.scope, Duration: year, Reason: "reads the ledger", MaxHops: hops,
	}, false))(u)
	u.object("/api/v1/delegations/" + lent.ID)
	return lent
}

// actFor starts a session on behalf of a principal.
func (u *user) actFor(principal string, agent secret) *wire.Session {
	u.t.Helper()
	who := agent.credentials()
	return ok(u.admin.CreateSession(u.ctx, &wire.SessionRequest{AgentID: agent.ID, PrincipalUserID: &principal, TriggerReason: "asked for"}, &who))(u)
}

func (u *user) delegations() {
	u.t.Helper()
	inbox := u.agent("inbox", identity.AgentUserDelegated, nil)
	reader := u.agent("reader", identity.AgentUserDelegated, nil)
	alice := u.principal("alice")
	u.lend(alice, inbox, 2)
	u.lend(u.principal("bob"), inbox, 1)
	u.made.Minters = append(u.made.Minters, minter{Agent: inbox, Principal: alice, Scopes: u.scope})
	session := u.actFor(alice, inbox)
	u.made.Live["on behalf of a user"] = session.AccessToken
	u.made.Live["of a sub-agent"] = u.hop(reader, session.AccessToken)

	carol := u.name + "-carol@example.com"
	ok(u.admin.Bulk(u.ctx, &wire.Bulk{
		Principals:  []wire.PrincipalRequest{{ID: carol}},
		Delegations: []wire.DelegationRequest{{PrincipalID: carol, AgentID: reader.ID, Scopes: u.scope, Duration: year}},
	}, false))(u)
	u.object("/api/v1/principals/" + carol)
}

// hop starts a sub-agent's session from a token of the agent before it.
func (u *user) hop(agent secret, parent string) string {
	u.t.Helper()
	return ok(u.admin.ExchangeToken(u.ctx, agent.credentials(), client.Exchange{Subject: parent, SubjectType: client.TypeAccessToken}))(u).AccessToken
}

// policies are in each mode. They are about agents of this call alone.
func (u *user) policies() {
	u.t.Helper()
	for _, mode := range identity.PolicyModes() {
		id, label := u.name+"-"+string(mode), u.name+"-"+string(mode)
		ok(u.admin.CreatePolicy(u.ctx, wire.PolicyRequest{ID: id, Mode: mode, Description: "for labels", Text: `forbid (principal is Agent, action, resource)
when { principal.hasTag("env") && principal.getTag("env") == "` + label + `" };`}))(u)
		u.object("/api/v1/policies/" + id)
	}
	ok(u.admin.SetPolicyMode(u.ctx, u.name+"-off", identity.PolicyMonitor))(u)
	ok(u.admin.SetPolicyMode(u.ctx, u.name+"-off", identity.PolicyOff))(u)
	ok(u.admin.CreatePolicy(u.ctx, wire.PolicyRequest{ID: u.name + "-dropped", Text: "forbid (principal is Agent, action, resource) when { false };"}))(u)
	ok(u.admin.DeletePolicy(u.ctx, u.name+"-dropped", 0))(u)

	watched := u.agent("watched", identity.AgentAutonomous, map[string]string{"env": u.name + "-monitor"})
	u.made.Live["against a policy that is only monitored"] = u.mint(watched).AccessToken
	sandbox := u.agent("sandbox", identity.AgentAutonomous, map[string]string{"env": u.name + "-enforce"})
	_, err := u.admin.MintToken(u.ctx, sandbox.credentials(), client.TokenOptions{Scopes: u.scope.List()})
	require.Error(u.t, err, "a policy forbids it")
}

func (u *user) apiTokens() {
	u.t.Helper()
	for _, role := range identity.Roles() {
		request := &wire.APITokenRequest{Name: u.name + "-" + string(role), Roles: []identity.Role{role}}
		if role == identity.RoleRuntime {
			request.Agents = []string{u.name + "-inbox"}
			request.ExpiresAt = identity.InstantOf(time.Now().Add(year * time.Second))
		}
		if role == identity.RoleGateway {
			continue // the released version lacks it
		}
		made := ok(u.admin.CreateAPIToken(u.ctx, request))(u)
		if role == identity.RoleRuntime {
			alice := u.name + "-alice@example.com"
			u.made.Live["by a runtime"] = ok(u.as(made.Token).CreateSession(u.ctx, &wire.SessionRequest{AgentID: u.name + "-inbox", PrincipalUserID: &alice}, nil))(u).AccessToken
		}
	}
}

// issuers has a user show an ID token, and take consent back by it.
func (u *user) issuers() {
	u.t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(u.t, err)
	issuer := "https://" + u.name + ".login.example.com"
	trusted := ok(u.admin.TrustIssuer(u.ctx, &wire.TrustedIssuerRequest{
		Issuer: issuer, ClientIDs: []string{"web"}, EmailDomains: []string{"example.com"}, MaxAgeSeconds: day,
		JWKS: json.RawMessage(`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"login","x":"` + base64.RawURLEncoding.EncodeToString(public) + `"}]}`),
	}))(u)
	u.object("/api/v1/trusted-issuers/" + trusted.ID)
	gone := ok(u.admin.TrustIssuer(u.ctx, &wire.TrustedIssuerRequest{
		Issuer: "https://" + u.name + ".old.example.com", ClientIDs: []string{"web"}, JWKS: u.key().JWK(),
	}))(u)
	ok(u.admin.DistrustIssuer(u.ctx, gone.ID))(u)

	dave, inbox := u.principal("dave"), u.agent("calendar", identity.AgentUserDelegated, nil)
	kept, withdrawn := u.lend(dave, inbox, 2), u.lend(dave, u.agent("notes", identity.AgentUserDelegated, nil), 2)
	idToken := signIDToken(u.t, private, issuer, dave)
	u.made.Live["by a user's ID token"] = ok(u.admin.ExchangeToken(u.ctx, inbox.credentials(), client.Exchange{Subject: idToken, SubjectType: client.TypeIDToken}))(u).AccessToken
	u.made.Live["by a delegation"] = ok(u.admin.ExchangeToken(u.ctx, inbox.credentials(), client.Exchange{Subject: kept.ID, SubjectType: client.TypeDelegation}))(u).AccessToken
	ok(u.as(idToken).WithdrawMine(u.ctx, withdrawn.ID, "no longer wanted"))(u)
}

// signIDToken makes an ID token as an OpenID Connect issuer does.
func signIDToken(t *testing.T, key ed25519.PrivateKey, issuer, email string) string {
	t.Helper()
	now := time.Now().Unix()
	claims, err := json.Marshal(map[string]any{
		"iss": issuer, "sub": "a-user", "aud": "web", "email": email, "email_verified": true, "iat": now, "exp": now + 3600,
	})
	require.NoError(t, err)
	signed := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"EdDSA","kid":"login"}`)) + "." + base64.RawURLEncoding.EncodeToString(claims)
	return signed + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(key, []byte(signed)))
}

// approvals are left in each state, for sessions and for tool calls.
func (u *user) approvals() {
	u.t.Helper()
	approver := u.as(ok(u.admin.CreateAPIToken(u.ctx, &wire.APITokenRequest{Name: u.name + "-decides", Roles: []identity.Role{identity.RoleApprover}}))(u).Token)
	payer := u.agent("payer", identity.AgentAutonomous, nil)
	ask := func(reason string) string {
		asked := ok(u.admin.AskForApproval(u.ctx, payer.credentials(), client.Backchannel{
			TokenOptions: client.TokenOptions{Scopes: []string{u.name + "-vault.write"}, TriggerReason: reason}, Expiry: day * time.Second,
		}))(u)
		u.object("/api/v1/approvals/" + asked.AuthRequestID)
		return asked.AuthRequestID
	}
	ask("nobody has decided this")
	ok(approver.Approve(u.ctx, ask("this was approved and not used"), "go ahead"))(u)
	ok(approver.Deny(u.ctx, ask("this was denied"), "not today"))(u)
	used := ask("this was approved and used")
	ok(approver.Approve(u.ctx, used, "go ahead"))(u)
	session := ok(u.admin.PollApproval(u.ctx, payer.credentials(), used, nil))(u)

	call := ok(u.admin.RequestApproval(u.ctx, wire.ApprovalRequest{
		Kind: identity.ApprovalTool, AgentID: payer.ID, SessionID: session.SessionID, Application: u.name + "-vault", Tool: "payments.send",
		ArgumentsHash: "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855", ExpiresInSeconds: day,
	}))(u)
	u.object("/api/v1/approvals/" + call.ID)
}

// stops ends sessions in every way that there is.
func (u *user) stops() {
	u.t.Helper()
	const reason = "stopped on purpose"
	alone := func(name string, stop func(agent secret, token *wire.Token)) {
		agent := u.agent(name, identity.AgentAutonomous, nil)
		token := u.mint(agent)
		u.made.Dead[name] = token.AccessToken
		stop(agent, token)
	}
	alone("killed", func(agent secret, _ *wire.Token) {
		ok(u.admin.KillAgent(u.ctx, agent.ID, wire.KillRequest{Reason: reason}, false))(u)
	})
	alone("suspended", func(agent secret, _ *wire.Token) {
		ok(u.admin.AgentLifecycle(u.ctx, agent.ID, client.Suspend, reason))(u)
	})
	alone("deleted", func(agent secret, _ *wire.Token) { ok(u.admin.DeleteAgent(u.ctx, agent.ID, reason))(u) })
	alone("killed-and-back", func(agent secret, _ *wire.Token) {
		ok(u.admin.KillAgent(u.ctx, agent.ID, wire.KillRequest{Reason: reason}, false))(u)
		ok(u.admin.AgentLifecycle(u.ctx, agent.ID, client.Activate, ""))(u)
		u.made.Live["of an agent that was killed before"] = u.mint(agent).AccessToken
	})
	alone("ended", func(_ secret, token *wire.Token) { ok(u.admin.EndSession(u.ctx, token.SessionID, reason))(u) })
	alone("all-ended", func(agent secret, _ *wire.Token) {
		ok(u.admin.EndSessionsOf(u.ctx, client.SessionFilter{Agent: agent.ID}, reason))(u)
	})
	alone("revoked-by-its-holder", func(agent secret, token *wire.Token) {
		require.NoError(u.t, u.admin.RevokeToken(u.ctx, agent.credentials(), token.AccessToken))
	})
	alone("credential-removed", func(agent secret, _ *wire.Token) {
		has := ok(u.admin.AgentCredentials(u.ctx, agent.ID))(u)
		ok(u.admin.RevokeAgentCredential(u.ctx, agent.ID, has.Items[0].ID, reason))(u)
	})

	helper := u.agent("helper", identity.AgentUserDelegated, nil)
	lent := func(name string, stop func(principal string, lent *wire.Delegation, session *wire.Session)) {
		principal := u.principal(name)
		delegation := u.lend(principal, helper, 2)
		session := u.actFor(principal, helper)
		u.made.Dead[name] = session.AccessToken
		stop(principal, delegation, session)
	}
	lent("withdrew", func(_ string, lent *wire.Delegation, _ *wire.Session) {
		ok(u.admin.WithdrawDelegation(u.ctx, lent.ID, reason))(u)
	})
	lent("killed-user", func(id string, _ *wire.Delegation, _ *wire.Session) {
		ok(u.admin.KillPrincipal(u.ctx, id, wire.KillRequest{Reason: reason}, false))(u)
	})
	lent("deleted-user", func(id string, _ *wire.Delegation, _ *wire.Session) {
		ok(u.admin.DeletePrincipal(u.ctx, id, reason))(u)
	})
	lent("suspended-user", func(id string, _ *wire.Delegation, _ *wire.Session) {
		ok(u.admin.PatchPrincipal(u.ctx, id, map[string]any{"status": identity.StatusSuspended}))(u)
	})
	lent("parent-ended", func(_ string, _ *wire.Delegation, session *wire.Session) {
		u.made.Dead["sub-agent whose parent ended"] = u.hop(u.agent("sub", identity.AgentUserDelegated, nil), session.AccessToken)
		ok(u.admin.RevokeHandles(u.ctx, []identity.Handle{identity.Handle(session.SessionID)}, reason))(u)
	})
	runtime := ok(u.admin.CreateAPIToken(u.ctx, &wire.APITokenRequest{Name: u.name + "-leaked", Roles: []identity.Role{identity.RoleRuntime}, Agents: []string{identity.AnyAgent}}))(u)
	u.made.Dead["by a runtime that was deleted"] = ok(u.as(runtime.Token).CreateSession(u.ctx, &wire.SessionRequest{AgentID: u.name + "-triage", RequestedScopes: u.scope.List()}, nil))(u).AccessToken
	ok(u.admin.DeleteAPIToken(u.ctx, runtime.ID))(u)
}

// together makes several writes at the same time, so that some of them share an entry of the log.
func (u *user) together() {
	u.t.Helper()
	const writes = 16
	results := make(chan error, writes)
	for i := range writes {
		go func() {
			_, err := u.admin.CreatePrincipal(u.ctx, &wire.PrincipalRequest{ID: fmt.Sprintf("%s-%d@example.com", u.name, i)})
			results <- err
		}()
	}
	for range writes {
		require.NoError(u.t, <-results)
	}
}

// cluster changes what holds for all nodes.
func (u *user) cluster() {
	u.t.Helper()
	ok(u.admin.PatchSettings(u.ctx, map[string]any{
		"external_urls": []string{"https://" + u.name + ".example.com"}, "offline_token_ttl_seconds": 240, "lease_milliseconds": 9000, "key_rotation_seconds": 30 * day,
	}))(u)
	ok(u.admin.CreateJoinToken(u.ctx, wire.JoinTokenRequest{Duration: day}))(u)
	ok(u.admin.RotateKey(u.ctx, ""))(u)
	ok(u.admin.RotateGossipKey(u.ctx))(u)
	node := ok(u.admin.Members(u.ctx))(u).Items[0].ID
	ok(u.admin.DrainMember(u.ctx, node, true))(u)
	ok(u.admin.DrainMember(u.ctx, node, false))(u)
}

// events has the application report a tool call.
func (u *user) events() {
	u.t.Helper()
	ledger := u.made.Application.credentials()
	ok(u.admin.ReportEvent(u.ctx, &ledger, wire.AuditEvent{Token: u.made.Live["autonomous"], Tool: "entries.list", Decision: "allowed"}))(u)
}
