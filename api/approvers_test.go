package api

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const approversIssuer = "https://login.example.com"

func (p *guardedPayments) signIn(person string) option {
	account := identity.Account{Issuer: approversIssuer, Subject: person, Address: person, Groups: []string{person}}
	secret := PrefixSignIn + rand.Text()
	hash := identity.HashSecret(secret)
	p.setUp(p.n.t, fsm.LinkAccount{Account: account})
	p.setUp(p.n.t, fsm.StartSignIn{ID: identity.NewID(identity.PrefixAPIToken, 1, [10]byte(hash[:])), Hash: hash[:], Provider: "iss_1", Subject: account.Subject})
	return with("Authorization", "Bearer "+secret)
}

func (p *guardedPayments) approveAs(id string, as option) answer {
	return p.n.send("POST", ApprovalsPath+"/"+id+"/approve", nil, as)
}

func (p *guardedPayments) lists(id string, as option) bool {
	return slices.ContainsFunc(ok[[]wire.Approval](p.n.send("GET", ApprovalsPath, nil, as), 200), func(a wire.Approval) bool { return a.ID == id })
}

func (p *guardedPayments) newToken(rights string, as ...option) option {
	return token(ok[wire.APIToken](p.n.send("POST", "/api/v1/api-tokens", `{"name":"t",`+rights+`}`, as...), 201).Token)
}

func newPaymentsWithPeople(t *testing.T) *guardedPayments {
	t.Parallel()
	p := newGuardedPayments(t)
	p.setUp(t, fsm.TrustIssuer{Issuer: identity.TrustedIssuer{ID: "iss_1", Issuer: approversIssuer, Principal: "email", SignIn: &identity.SignInSettings{Roles: []identity.GroupRoles{
		{Group: "admin@example.com", Roles: []identity.Role{identity.RoleAdmin}}, {Group: "approver@example.com", Roles: []identity.Role{identity.RoleApprover}},
	}}}})
	return p
}

func TestApproversAreComparedAsPeople(t *testing.T) {
	p := newPaymentsWithPeople(t)
	admin, approver := p.signIn("admin@example.com"), p.signIn("approver@example.com")
	adminsGateway := p.newToken(`"roles":["gateway"],"applications":["payments"]`, admin)
	id := p.decide(p.payment(`{}`)).Approval
	require.Equal(t, "admin@example.com", ok[wire.Approval](p.approveAs(id, admin), 200).DecidedByPerson)
	p.gateway = adminsGateway
	require.Contains(t, p.decide(p.payment(`{}`)).Message, "another caller has to use it")

	p.actFor("Approver@example.com")
	id = p.decide(p.payment(`{}`)).Approval
	for why, as := range map[string]option{"acts for you": approver, "your sign-in": p.signIn("admin@example.com"), "you created": p.newToken(`"roles":["approver"]`, admin)} {
		require.Contains(t, p.approval(id, as).WhyNot, why)
		p.approveAs(id, as).refused(identity.CodeForbidden)
	}
	for limit, covers := range map[string]bool{`"owner_groups":["finance"]`: true, `"applications":["payments"]`: true, `"owner_groups":["sales"],"applications":["payments"]`: false} {
		limited := p.newToken(`"roles":["approver"],"approves":{` + limit + `}`)
		id := p.decide(p.payment(`{` + limit + `}`)).Approval
		require.Equal(t, covers, p.lists(id, limited))
		require.Equal(t, covers, p.approveAs(id, limited).Status == 200)
	}
}

func TestUserApprovesOnlyWhereEveryPolicyAllowsIt(t *testing.T) {
	p := newPaymentsWithPeople(t)
	user := p.signIn("user@example.com")
	ok[wire.Policy](p.n.send("POST", "/api/v1/policies", wire.PolicyRequest{
		ID: "confirm", Text: `@approval("required") @self_approval("allowed") forbid (principal, action == Action::"CallTool", resource) unless { context.approval };`,
	}), 201)
	strict := func(mode string) {
		ok[wire.Policy](p.n.send("POST", "/api/v1/policies/payments-need-a-human/mode", fmt.Sprintf(`{"mode":%q}`, mode)), 200)
	}
	p.actFor("user@example.com")
	id := p.decide(p.payment(`{}`)).Approval
	require.False(t, p.approval(id, user).MayApprove || p.lists(id, user))
	p.approveAs(id, user).refused(identity.CodeForbidden)

	strict("off")
	for _, arguments := range []string{`{"n":1}`, `{"n":2}`} {
		id = p.decide(p.payment(arguments)).Approval
		require.True(t, p.lists(id, user))
		require.True(t, ok[wire.Approval](p.approveAs(id, user), 200).DecidedByUser)
	}
	require.True(t, p.decide(p.payment(`{"n":1}`)).Allowed)
	strict("enforce")
	require.False(t, p.decide(p.payment(`{"n":2}`)).Allowed)
	require.Contains(t, p.approval(id).Explanation, "needs another approver")

	strict("off")
	p.actFor("other@example.com")
	p.approveAs(p.decide(p.payment(`{}`)).Approval, user).refused(identity.CodeNotFound)
}

func TestAgentCannotChooseItsUserAsApprover(t *testing.T) {
	p := newPaymentsWithPeople(t)
	p.actFor("user@example.com")
	own := basic("assistant", ok[wire.NewCredential](p.n.send("POST", "/api/v1/agents/assistant/credentials", `{}`), 201).Secret)
	ok[wire.Policy](p.n.send("POST", "/api/v1/policies", wire.PolicyRequest{
		ID: "strict", Text: `@approval("required") forbid (principal, action == Action::"CreateSession", resource) unless { context.approval };`,
	}), 201)
	id := ok[wire.Approval](p.n.send("POST", ApprovalsPath, wire.ApprovalRequest{AgentID: "assistant", PrincipalUserID: "user@example.com", UserMayApprove: true}, own), 201).ID
	ok[wire.Approval](p.approveAs(id, p.signIn("user@example.com")), 200)
	p.n.send("POST", "/oauth2/token", url.Values{"grant_type": {grantCIBA}, "auth_req_id": {id}}, own).refusedOAuth(400, "invalid_grant")
}

func TestApprovalFollowsItsRefreshChain(t *testing.T) {
	p := newPaymentsWithPeople(t)
	const redirect = "http://127.0.0.1/done"
	ok[wire.OAuthClient](p.n.send("PUT", "/api/v1/clients/editor", wire.OAuthClientRequest{Scopes: "payments.send", RedirectURIs: []string{redirect}}), 200)
	grant := func(form url.Values) {
		form.Set("client_id", "editor")
		p.session = ok[wire.Token](p.n.send("POST", "/oauth2/token", form), 200)
	}
	verifier := rand.Text() + rand.Text()
	challenge := sha256.Sum256([]byte(verifier))
	query := "response_type=code&client_id=editor&scope=payments.send&code_challenge_method=S256&redirect_uri=" + redirect +
		"&code_challenge=" + base64.RawURLEncoding.EncodeToString(challenge[:])
	consent := ok[wire.ConsentResult](p.n.send("POST", ConsentsPath, wire.ConsentDecision{Query: query, FormID: rand.Text(), Allow: true}, p.signIn("user@example.com")), 200)
	back, err := url.Parse(consent.Redirect)
	require.NoError(t, err)
	grant(url.Values{"grant_type": {"authorization_code"}, "code": back.Query()["code"], "code_verifier": {verifier}, "redirect_uri": {redirect}})

	p.n.approve(p.decide(p.payment(`{}`)).Approval, "approve")
	grant(url.Values{"grant_type": {"refresh_token"}, "refresh_token": {p.session.RefreshToken}})
	require.True(t, p.decide(p.payment(`{}`)).Allowed)
	next := p.decide(p.payment(`{}`)).Approval
	require.Equal(t, 200, p.n.send("POST", "/oauth2/revoke", url.Values{"client_id": {"editor"}, "token": {p.session.RefreshToken}}).Status)
	require.True(t, p.approval(next).Stopped)
}
