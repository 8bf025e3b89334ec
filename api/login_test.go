package api

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// loginScene serves each step of a login at another node.
type loginScene struct {
	*group
	browser wire.NewSignIn
}

func newLoginScene(t *testing.T) loginScene {
	t.Helper()
	g := newGroup(t, 3)
	g.setUp(t, fsm.RotateGossip{Keys: [][]byte{make([]byte, 32)}})
	const issuer, secret = "https://login.example.com", PrefixSignIn + "browser"
	now, hash := identity.InstantOf(g.time()), identity.HashSecret(secret)
	provider := identity.NewID(identity.PrefixIssuer, now, [10]byte{1})
	g.setUp(t, fsm.TrustIssuer{Issuer: identity.TrustedIssuer{
		ID: provider, Issuer: issuer, Principal: identity.ClaimEmail, Clients: []string{"web"}, Domains: []string{"example.com"},
		SignIn: &identity.SignInSettings{Name: "Example", ClientID: "web", Scopes: "openid", GroupsClaim: "groups", Roles: demoSettings().Roles},
	}})
	g.setUp(t, fsm.LinkAccount{Account: identity.Account{Issuer: issuer, Subject: "1", Address: "admin@example.com", Groups: []string{"admins"}}})
	g.setUp(t, fsm.StartSignIn{ID: identity.NewID(identity.PrefixAPIToken, now, [10]byte{1}), Hash: hash[:], Provider: provider, Subject: "1"})
	return loginScene{g, wire.NewSignIn{Secret: secret, Me: ok[wire.Me](g.nodes[0].send("GET", "/api/v1/me", nil, token(secret)), 200)}}
}

func (s loginScene) start() wire.DeviceAuthorization {
	return ok[wire.DeviceAuthorization](s.nodes[0].send("POST", wire.DeviceAuthorizationPath, url.Values{"client_id": {wire.LoginClientID}}, anonymous), 200)
}

func (s loginScene) decide(d wire.LoginDecision) answer {
	return s.nodes[1].send("POST", "/api/v1/me/logins", d, token(s.browser.Secret))
}

func (s loginScene) decided(allow bool) wire.DeviceAuthorization {
	device := s.start()
	ok[wire.Login](s.decide(wire.LoginDecision{UserCode: device.UserCode, Allow: allow}), 200)
	return device
}

func (s loginScene) poll(code string) answer {
	return s.nodes[2].send("POST", TokenPath, url.Values{"client_id": {wire.LoginClientID}, "grant_type": {wire.GrantDevice}, "device_code": {code}}, anonymous)
}

func TestDeviceLoginWritesOnlyAfterADecisionAndSurvivesALostResponse(t *testing.T) {
	t.Parallel()
	s := newLoginScene(t)
	n := s.nodes[0]
	s.advance(30 * time.Minute)
	before := n.fsm.Applied()
	device := s.start()
	s.poll(device.DeviceCode).refusedOAuth(400, "authorization_pending")
	s.decide(wire.LoginDecision{UserCode: device.UserCode[1:], Allow: true}).refused(identity.CodeInvalid)
	n.send("POST", wire.DeviceAuthorizationPath, url.Values{"client_id": {"an-agent"}}, anonymous).refusedOAuth(400, "invalid_client")
	require.Equal(t, before, n.fsm.Applied())

	for range 2 { // a double click
		ok[wire.Login](s.decide(wire.LoginDecision{UserCode: strings.ToLower(device.UserCode), Allow: true}), 200)
	}
	s.poll(device.UserCode).refusedOAuth(400, "invalid_grant")
	secret := ok[wire.Token](s.poll(device.DeviceCode), 200).AccessToken
	s.lead(1)
	before = n.fsm.Applied()
	require.Equal(t, secret, ok[wire.Token](s.poll(device.DeviceCode), 200).AccessToken)
	require.Equal(t, before, n.fsm.Applied())

	me := ok[wire.Me](n.send("GET", "/api/v1/me", nil, token(secret)), 200)
	require.NotEqual(t, s.browser.Me.SignInID, me.SignInID)
	me.SignInID = s.browser.Me.SignInID
	require.Equal(t, s.browser.Me, me, "the same person, roles and ends")

	s.advance(fsm.LoginWindow)
	s.poll(device.DeviceCode).refusedOAuth(400, "expired_token")
	s.advance(30 * time.Minute)
	require.Contains(t, n.send("GET", "/api/v1/agents", nil, token(secret)).refused(identity.CodeForbidden).Hint, "deputy login")
}

func TestEndedLoginsYieldNothing(t *testing.T) {
	t.Parallel()
	s := newLoginScene(t)
	cancelled, late := s.decided(false), s.start()
	s.decide(wire.LoginDecision{UserCode: cancelled.UserCode, Allow: true}).refused(identity.CodeConflict)
	s.poll(cancelled.DeviceCode).refusedOAuth(400, "access_denied")

	s.advance(time.Duration(late.ExpiresIn) * time.Second)
	s.poll(late.DeviceCode).refusedOAuth(400, "expired_token")
	require.Contains(t, s.decide(wire.LoginDecision{UserCode: late.UserCode, Allow: true}).refused(identity.CodeInvalid).Errors[0].Detail, "expired")

	signedOut := s.decided(true)
	ok[wire.Change](s.nodes[0].send("DELETE", "/api/v1/me/sign-in", nil, token(ok[wire.Token](s.poll(signedOut.DeviceCode), 200).AccessToken)), 200)
	s.poll(signedOut.DeviceCode).refusedOAuth(400, "invalid_grant")

	stopped := s.decided(true)
	ok[wire.Kill](s.nodes[0].send("POST", "/api/v1/principals/admin@example.com/revoke", nil), 200)
	s.poll(stopped.DeviceCode).refusedOAuth(400, "invalid_grant")
}

func TestLoopbackLoginNeedsBothCodeAndVerifier(t *testing.T) {
	t.Parallel()
	const verifier, challenge = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk", "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM" // RFC 7636 appendix B
	s := newLoginScene(t)
	redeem := func(code, verifier string) answer {
		return s.nodes[2].send("POST", LoginTokenPath, wire.LoginRedemption{Code: code, Verifier: verifier}, anonymous)
	}
	s.nodes[0].send("POST", "/api/v1/me/logins", wire.LoginDecision{Challenge: challenge, Allow: true}).refused(identity.CodeForbidden)
	s.decide(wire.LoginDecision{Challenge: "short", Allow: true}).refused(identity.CodeInvalid)
	code := ok[wire.Login](s.decide(wire.LoginDecision{Challenge: challenge, Allow: true}), 200).Code
	redeem(code, challenge).refused(identity.CodeUnauthenticated)
	redeem("", verifier).refused(identity.CodeUnauthenticated)
	first := ok[wire.Token](redeem(code, verifier), 200)
	require.Equal(t, first, ok[wire.Token](redeem(code, verifier), 200))
}

func TestLoginsAreLimitedAndPurged(t *testing.T) {
	t.Parallel()
	s := newLoginScene(t)
	for range fsm.MaxLoginsPerOwner {
		s.decided(false)
	}
	s.decide(wire.LoginDecision{UserCode: s.start().UserCode}).refused(identity.CodeLimitReached)
	s.advance(15 * time.Minute)
	s.setUp(t, fsm.Purge{})
	s.decided(true)
}

func TestDeviceGrantWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	n := newUpgradedGroup(t, 1).nodes[0]
	require.Empty(t, ok[wire.Metadata](n.send("GET", "/.well-known/oauth-authorization-server", nil), 200).DeviceEndpoint)
	n.send("POST", wire.DeviceAuthorizationPath, url.Values{"client_id": {wire.LoginClientID}}, anonymous).refusedOAuth(503, "temporarily_unavailable")
}

func TestLoginRecordHasTheDecision(t *testing.T) {
	t.Parallel()
	s := newLoginScene(t)
	s.decided(true)
	s.decided(false)
	for decision, word := range map[audit.Decision]string{audit.Allowed: "allowed", audit.Denied: "cancelled"} {
		require.Contains(t, s.nodes[1].record(audit.Query{Target: "me/logins", Decision: decision}).Detail, word)
	}
}

func TestLoginIsNotRefusedBeforeTheLogIsReplayed(t *testing.T) {
	t.Parallel()
	s := newLoginScene(t)
	poll := url.Values{"client_id": {wire.LoginClientID}, "grant_type": {wire.GrantDevice}, "device_code": {s.decided(true).DeviceCode}}
	n := s.newcomer(t)
	s.lead(-1)
	n.send("POST", TokenPath, poll, anonymous).refusedForNow()
	n.send("POST", LoginTokenPath, wire.LoginRedemption{Code: "code", Verifier: "verifier"}, anonymous).refusedForNow()
	n.send("GET", "/api/v1/sign-in/providers", nil, anonymous).refusedForNow()
	n.send("POST", SignInsPath, `{}`).refusedForNow()
	n.send("POST", "/oauth2/revoke", url.Values{"token": {"any"}}, bearer(s.browser.Secret)).refusedForNow()
}
