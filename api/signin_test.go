package api

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

func TestRolesOfASignInFollowTheTableAndLapse(t *testing.T) {
	p := newStubProvider(t)
	require.Equal(t, p.url+"/authorize", ok[wire.SignInProviders](p.n.send("GET", "/api/v1/sign-in/providers", nil, anonymous), 200).Providers[0].AuthorizationEndpoint)
	browser := p.signIn(nil)
	const request = `{"name":"ci","roles":["admin"]}`
	child := ok[wire.APIToken](p.n.send("POST", "/api/v1/api-tokens", request, browser), 201)
	require.Equal(t, "user@example.com", ok[wire.APIToken](p.n.send("POST", "/api/v1/api-tokens", request, token(child.Token)), 201).Person)
	require.Equal(t, "user@example.com", p.n.record(audit.Query{Credential: child.CreatedBy}).Person)

	p.g.advance(59 * time.Minute)
	terminal := bearer(ok[wire.NewSignIn](p.n.send("POST", SignInsPath, `{}`, browser), 201).Secret)
	p.g.advance(time.Minute)
	p.n.send("POST", "/api/v1/api-tokens", request, terminal).refused(identity.CodeForbidden)
	require.Equal(t, []identity.Role{identity.RoleAdmin}, ok[wire.Me](p.me(terminal), 200).LapsedRoles)
	ok[[]wire.Agent](p.n.send("GET", "/api/v1/agents", nil, terminal), 200)

	patched := p.n.send("PATCH", "/api/v1/trusted-issuers/"+p.id, `{"sign_in":{"roles":null}}`)
	require.True(t, ok[wire.TrustedIssuer](patched, 200).HasClientSecret)
	require.NotContains(t, string(patched.Body), "s3cret")
	p.n.send("GET", "/api/v1/agents", nil, terminal).refused(identity.CodeForbidden)
	p.g.advance(7 * time.Hour)
	p.me(terminal).refused(identity.CodeUnauthenticated)
}

func TestEveryStopEndsSignIns(t *testing.T) {
	p := newStubProvider(t)
	const person = "/api/v1/principals/User@example.com"
	for _, stop := range []struct {
		method, path string
		body         any
	}{
		{"DELETE", "/api/v1/me/sign-in", nil},
		{"DELETE", person + "/sign-ins", nil},
		{"POST", person + "/revoke", `{"keep_active":true}`},
		{"DELETE", "/api/v1/sessions?principal=user@example.com", nil},
		{"POST", GlobalRevocationPath, `{"sub_id":{"format":"iss_sub","iss":"` + p.url + `","sub":"1"}}`},
		{"PATCH", person, `{"status":"suspended"}`},
		{"DELETE", person, nil},
		{"DELETE", "/api/v1/trusted-issuers/" + p.id, nil},
	} {
		browser := p.signIn(nil)
		require.Less(t, p.g.nodes[1].send(stop.method, stop.path, stop.body, browser).Status, 300, stop.path)
		p.n.send("PATCH", person, `{"status":"active"}`)
		require.Equal(t, 401, p.me(browser).Status, stop.path)
	}
}

func TestSignOutKeepsSessionsAndOtherSignIns(t *testing.T) {
	p := newStubProvider(t)
	laptop, phone, other := p.signIn(nil), p.signIn(nil), p.signIn(claimSet{"sub": "2", "email": "other@example.com"})
	session := ok[wire.Session](p.sessionFor(laptop, "user@example.com"), 201)
	path := "/api/v1/me/sign-ins/" + ok[wire.Me](p.me(laptop), 200).SignInID
	p.n.send("DELETE", path, nil, other).refused(identity.CodeNotFound)
	ok[wire.Change](p.n.send("DELETE", path, nil, phone), 200)
	require.Len(t, ok[[]wire.SignIn](p.n.send("GET", "/api/v1/me/sign-ins", nil, phone), 200), 1)
	require.True(t, p.n.introspect("gmail", p.application, session.AccessToken).Active)
}

func TestOnlyARedeemedCodeSignsAPersonIn(t *testing.T) {
	p := newStubProvider(t)
	before := p.n.fsm.Applied()
	stranger := p.code(claimSet{"groups": []string{"sales"}}, nil)
	shown := ok[wire.NewSignIn](p.redeem(stranger), 201)
	require.Empty(t, shown.Secret)
	require.Equal(t, []string{"sales"}, shown.Me.Groups)
	account := identity.Account{Issuer: p.url, Subject: "1", Address: "user@example.com", Groups: []string{"it"}}
	p.redeem(stranger, with(headerAccount, string(EncodeJSON(account)))).refused(identity.CodeUnauthenticated)
	p.n.send("POST", SignInsPath, `{}`, bearer(p.idToken(nil))).refused(identity.CodeUnauthenticated)
	for _, bad := range []claimSet{{"nonce": "other"}, {"aud": "other"}, {"email": "user@example.org"}, {"email_verified": false}} {
		p.redeem(p.code(bad, claimSet{"sub": "1"})).refused(identity.CodeUnauthenticated)
	}
	bare, userinfo := claimSet{"email": nil, "groups": nil}, claimSet{"sub": "1", "email": "user@example.com", "email_verified": true, "groups": "it"}
	p.redeem(p.code(bare, userinfo.but(claimSet{"sub": "2"}))).refused(identity.CodeUnauthenticated)
	p.redeem(p.code(claimSet{"groups": nil}, nil)).refused(identity.CodeProviderUnavailable)
	stranger.RedirectURI = "https://example.org/callback"
	p.redeem(stranger).refused(identity.CodeInvalid)
	require.Equal(t, before, p.n.fsm.Applied(), "none of this writes")

	require.Len(t, ok[wire.NewSignIn](p.redeem(p.code(bare, userinfo), with("Expect", "100-continue")), 201).Me.Roles, 2)
	ok[wire.TrustedIssuer](p.n.send("PATCH", "/api/v1/trusted-issuers/"+p.id, `{"sign_in":{"client_secret":"wrong"}}`), 200)
	require.Contains(t, p.redeem(p.code(nil, nil)).refused(identity.CodeProviderUnavailable).Hint, "invalid_client")
	newUpgradedGroup(t, 1).nodes[0].send("POST", SignInsPath, `{}`).refused(identity.CodeUpgradeUnderWay)
}

func TestSignInSurvivesALostCommitAndAStaleNode(t *testing.T) {
	p := newStubProvider(t)
	commits := 0
	p.g.onPropose = func(committed bool) error {
		if commits += Bit(committed); committed && commits <= 2 {
			return identity.Errorf(identity.CodeOutcomeUnknown, "leadership was lost")
		}
		return nil
	}
	p.g.holdBack(1)
	p.g.nodes[1].api.readWait = time.Millisecond
	made := ok[wire.NewSignIn](p.n.send("POST", SignInsPath, p.code(nil, nil), anonymous), 201)
	index := with(wire.HeaderIndex, fmt.Sprint(made.Index))
	p.me(bearer(made.Secret), index).refused(identity.CodeNotFresh)
	p.g.release(1)
	require.Equal(t, made.Me, ok[wire.Me](p.me(bearer(made.Secret), index), 200))
	require.Len(t, ok[[]wire.SignIn](p.n.send("GET", "/api/v1/principals/user@example.com/sign-ins", nil), 200), 1)
}

func TestSignInWithATokenIsThatToken(t *testing.T) {
	p := newStubProvider(t)
	made := ok[wire.APIToken](p.n.send("POST", "/api/v1/api-tokens", `{"name":"bot","roles":["approver"],"approves":{"applications":["gmail"]}}`), 201)
	in := ok[wire.NewSignIn](p.n.send("POST", SignInsPath, `{}`, token(made.Token)), 201)
	require.Equal(t, made.ID, in.Me.APITokenID)
	require.Equal(t, []wire.ApproverLimit{*made.Approves}, in.Me.Approves)
	p.n.send("GET", myDelegationsPath, nil, bearer(in.Secret)).refused(identity.CodeForbidden)
	ok[wire.Deleted](p.n.send("DELETE", "/api/v1/api-tokens/"+made.ID, nil), 200)
	p.me(bearer(in.Secret)).refused(identity.CodeUnauthenticated)
	p.n.send("POST", "/api/v1/api-tokens", `{"name":"bot","roles":["approver"],"approves":{}}`).refused(identity.CodeInvalid)
}

// forbidWhen replaces the one policy of these tests.
func (p *stubProvider) forbidWhen(condition string) {
	text := `forbid (principal, action == Action::"CreateSession", resource) when { context has user && ` + condition + ` };`
	p.n.send("DELETE", "/api/v1/policies/people", nil)
	a := p.n.send("POST", "/api/v1/policies", claimSet{"id": "people", "text": text})
	require.Less(p.n.t, a.Status, 300, string(a.Body))
}

func TestAPersonKeepsEverythingUnderANewAddress(t *testing.T) {
	p := newStubProvider(t)
	runtime, addresses := p.runtime("a"), []string{"user@example.com", "new@example.com"}
	p.signIn(nil)
	old := ok[wire.Session](p.sessionFor(runtime, addresses[0]), 201)
	ok[wire.Session](p.sessionFor(runtime, addresses[1]), 201)
	browser := p.signIn(claimSet{"email": addresses[1]})
	require.Equal(t, addresses[0], ok[wire.Me](p.me(browser), 200).Person)
	require.Len(t, ok[[]wire.Delegation](p.n.send("GET", myDelegationsPath, nil, browser), 200), 2)
	for _, list := range []string{"audit", "sessions"} {
		require.Contains(t, string(p.n.send("GET", "/api/v1/"+list+"?principal=new@example.com", nil).Body), old.SessionID)
	}
	ok[wire.Principal](p.n.send("PATCH", "/api/v1/principals/user@example.com", `{"groups":["sales"]}`), 200)
	for condition, status := range map[string]int{
		`context.user == User::"User@example.com"`: 403, `["new@example.com"].contains(context.user.id)`: 403,
		`context.user.id != "user@example.com"`: 201, `context.user.id like "new@*"`: 403, `context.user in Group::"sales"`: 403,
	} {
		p.forbidWhen(condition)
		for _, address := range addresses {
			require.Equal(t, status, p.sessionFor(runtime, address).Status, "%s: %s", address, condition)
		}
	}
	ok[wire.Kill](p.n.send("POST", "/api/v1/principals/new@example.com/revoke", `{}`), 200)
	require.False(t, p.n.introspect("gmail", p.application, old.AccessToken).Active)
	p.redeem(p.code(claimSet{"email": "third@example.com"}, nil)).refused(identity.CodePrincipalSuspended)
}

func TestAnotherAccountWaitsForAnAdmin(t *testing.T) {
	p := newStubProvider(t)
	former := p.signIn(nil)
	session := ok[wire.Session](p.sessionFor(p.runtime("a"), "user@example.com"), 201)
	const path = "/api/v1/principals/user@example.com/link"
	for i, decision := range []string{"same-person", "new-person"} {
		account := claimSet{"sub": decision}
		p.redeem(p.code(account, nil)).refused(identity.CodeAccountWaiting)
		p.me(bearer(p.idToken(account))).refused(identity.CodeAccountWaiting)
		p.n.send("POST", path, wire.LinkResolution{Subject: "other", Decision: decision}).refused(identity.CodeConflict)
		ok[wire.Principal](p.n.send("POST", path, wire.LinkResolution{Subject: decision, Decision: decision}), 200)
		p.me(former).refused(identity.CodeUnauthenticated)
		former = p.signIn(account)
		require.Len(t, ok[[]wire.Delegation](p.n.send("GET", myDelegationsPath, nil, former), 200), 1-i)
		require.Equal(t, i == 0, p.n.introspect("gmail", p.application, session.AccessToken).Active)
	}
}

func TestPoliciesSeeTheProvidersGroups(t *testing.T) {
	p := newStubProvider(t)
	runtime, browser := p.runtime("a"), p.signIn(nil)
	for _, c := range []struct {
		claims           claimSet
		member, outsider int
	}{
		{claimSet{"groups": []string{"contractors"}}, 403, 201},
		{claimSet{"groups": nil}, 201, 403},
		{claimSet{"groups": nil, "_claim_names": claimSet{"groups": "src1"}}, 403, 403},
		{claimSet{"groups": []any{"it", 7}}, 403, 403},
	} {
		ok[wire.NewSignIn](p.redeem(p.code(c.claims, claimSet{"sub": "1"})), 201)
		require.Empty(t, ok[wire.Me](p.me(browser), 200).Roles)
		const member = `context.user in Group::"contractors"`
		for condition, status := range map[string]int{
			member: c.member, "!(" + member + ")": c.outsider, member + " && context.hour > 30": 201,
			"(context.hour + 1 > 30 || " + member + ")": c.member, // arithmetic needs the interpreter
		} {
			p.forbidWhen(condition)
			require.Equal(t, status, p.sessionFor(runtime, "user@example.com").Status, "%v: %s", c.claims, condition)
		}
	}
}

func TestDemoSignInNeedsTheFlagAndADirectLocalRequest(t *testing.T) {
	demo := newGroup(t, 2, func(o *Options) { o.DemoSignIn = true }).nodes[1]
	status := func(n *node, peer, name, value string) int {
		var ctx fasthttp.RequestCtx
		ctx.Init(&fasthttp.Request{}, &net.TCPAddr{IP: net.ParseIP(peer)}, nil)
		ctx.Request.Header.SetMethod("POST")
		ctx.Request.SetRequestURI(SignInsPath)
		ctx.Request.Header.SetHost("127.0.0.1:8401")
		ctx.Request.Header.SetContentType(ContentTypeJSON)
		ctx.Request.Header.Set(name, value)
		ctx.Request.SetBodyString(`{"demo_person":"admin@example.com"}`)
		n.api.Handler()(&ctx)
		return ctx.Response.StatusCode()
	}
	require.Equal(t, 201, status(demo, "::1", "Host", "[::1]:8401"))
	require.Equal(t, 201, status(demo, "127.0.0.1", "Host", "localhost"))
	require.Equal(t, 401, status(newGroup(t, 1).nodes[0], "127.0.0.1", "Host", "localhost"))
	require.Equal(t, 401, status(demo, "192.0.2.1", "Host", "localhost"))
	for _, name := range []string{"Host", "Forwarded", "X-Forwarded-Host", "X-Real-Ip", "Via"} {
		require.Equal(t, 401, status(demo, "127.0.0.1", name, "localhost.example.com"), name)
	}
}

func TestSignInFailuresHideNetworkAddresses(t *testing.T) {
	p := newStubProvider(t)
	p.stop()
	down := ok[wire.SignInProviders](p.g.nodes[1].send("GET", "/api/v1/sign-in/providers", nil, anonymous), 200).Providers[0].Down
	require.Equal(t, "the request to the provider failed (connect)", down)
	failed := p.redeem(p.code(nil, nil))
	failed.refused(identity.CodeProviderUnavailable)
	require.NotContains(t, string(failed.Body), "127.0.0.1:", "only the name on the button is public")
}

func (p *stubProvider) adminToken(creator option) option {
	return token(ok[wire.APIToken](p.n.send("POST", "/api/v1/api-tokens", `{"name":"ci","roles":["admin"]}`, creator), 201).Token)
}

func TestTokensOfAPersonStopWithThem(t *testing.T) {
	const person = "/api/v1/principals/user@example.com"
	for _, replaced := range []bool{false, true} {
		p := newStubProvider(t)
		own := p.adminToken(p.signIn(claimSet{"email": "User@example.com"}))
		all := []option{own, p.adminToken(own), bearer(ok[wire.NewSignIn](p.n.send("POST", SignInsPath, `{}`, own), 201).Secret)}
		ok[wire.Kill](p.n.send("POST", person+"/revoke", `{}`), 200)
		for _, who := range all {
			p.n.send("PATCH", person, `{"status":"active"}`, who).refused(identity.CodeUnauthenticated)
		}
		p.n.send("PATCH", person, `{"status":"active"}`)
		ok[wire.Me](p.me(own), 200)

		if replaced {
			p.redeem(p.code(claimSet{"sub": "2"}, nil)).refused(identity.CodeAccountWaiting)
			p.n.send("POST", person+"/link", wire.LinkResolution{Subject: "2", Decision: "new-person"})
		} else {
			p.n.send("DELETE", person, nil)
		}
		for _, who := range all {
			p.me(who).refused(identity.CodeUnauthenticated)
		}
	}
}

func TestStopOfAPersonLeavesAnAdminToken(t *testing.T) {
	const person = "/api/v1/principals/user@example.com"
	p := newStubProvider(t)
	own, root := p.adminToken(p.signIn(nil)), "/api/v1/api-tokens/"+ok[wire.Me](p.me(), 200).APITokenID
	ok[wire.Kill](p.n.send("POST", person+"/revoke", `{}`), 200)
	p.n.send("DELETE", root, nil).refused(identity.CodeConflict)

	p.n.send("PATCH", person, `{"status":"active"}`)
	ok[wire.Deleted](p.n.send("DELETE", root, nil, own), 200)
	ok[wire.Kill](p.n.send("POST", person+"/revoke", `{}`, own), 200)
	ok[wire.Me](p.me(own), 200)
	p.adminToken(p.signIn(claimSet{"sub": "2", "email": "other@example.com"}))
	p.me(own).refused(identity.CodeUnauthenticated)
}
