package api

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const stubClientSecret = "s3cret: +/"

// stubProvider is an OpenID provider that a cluster of two nodes trusts. People sign in at the follower.
type stubProvider struct {
	*lent
	stop            func()
	url, id         string
	codes, userinfo sync.Map // by code
}

func newStubProvider(t *testing.T) *stubProvider {
	t.Helper()
	p := &stubProvider{lent: newLent(t)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := p.respond(r)
		w.Header().Set("Content-Type", ContentTypeJSON)
		w.WriteHeader(status)
		_, _ = w.Write(EncodeJSON(body))
	}))
	t.Cleanup(server.Close)
	p.url, p.stop = server.URL, server.Close
	p.id = ok[wire.TrustedIssuer](p.n.send("POST", "/api/v1/trusted-issuers", wire.TrustedIssuerRequest{
		Issuer: p.url, ClientIDs: []string{"deputy", "other"}, EmailDomains: []string{"example.com"},
		SignIn: &wire.SignInSettings{ClientID: "deputy", ClientSecret: stubClientSecret, Roles: []wire.GroupRoles{
			{Group: "it", Roles: []identity.Role{identity.RoleAdmin, identity.RoleAuditor}},
		}},
	}), 201).ID
	return p
}

func (p *stubProvider) respond(r *http.Request) (status int, body any) {
	switch base := "http://" + r.Host; r.URL.Path {
	case "/keys":
		return 200, p.issuer.jwks()
	case "/token":
		if _, secret, _ := r.BasicAuth(); secret != url.QueryEscape(stubClientSecret) {
			return 401, claimSet{"error": "invalid_client"}
		}
		if issued, found := p.codes.LoadAndDelete(r.FormValue("code")); found && r.FormValue("code_verifier") == "verifier" {
			return 200, claimSet{"id_token": issued, "access_token": r.FormValue("code")}
		}
		return 400, claimSet{"error": "invalid_grant"}
	case "/userinfo":
		if claims, found := p.userinfo.Load(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")); found {
			return 200, claims
		}
		return 500, nil
	default:
		return 200, claimSet{
			"issuer": base, "jwks_uri": base + "/keys", "authorization_endpoint": base + "/authorize",
			"token_endpoint": base + "/token", "userinfo_endpoint": base + "/userinfo",
		}
	}
}

func (p *stubProvider) idToken(changes claimSet) string {
	now := p.g.time().Unix()
	return p.issuer.sign(claimSet{"typ": "JWT"}, claimSet{
		"iss": p.url, "sub": "1", "aud": "deputy", "iat": now, "exp": now + 300, "nonce": "nonce",
		"email": "user@example.com", "email_verified": true, "groups": []string{"it"},
	}.but(changes))
}

// code prepares a sign-in of user@example.com. Without userinfo, that endpoint fails.
func (p *stubProvider) code(changes, userinfo claimSet) wire.SignInRequest {
	code := jti()
	p.codes.Store(code, p.idToken(changes))
	if userinfo != nil {
		p.userinfo.Store(code, userinfo)
	}
	return wire.SignInRequest{Provider: p.id, Code: code, Verifier: "verifier", Nonce: "nonce", RedirectURI: testIssuer + wire.SignInCallbackPath}
}

func (p *stubProvider) redeem(r wire.SignInRequest, options ...option) answer {
	return p.g.nodes[1].send("POST", SignInsPath, r, append(options, anonymous)...)
}

func (p *stubProvider) signIn(changes claimSet) option {
	r := p.code(changes, nil)
	r.ForConsent = true
	return bearer(ok[wire.NewSignIn](p.redeem(r), 201).Secret)
}

func (p *stubProvider) me(who ...option) answer {
	return p.g.nodes[1].send("GET", "/api/v1/me", nil, who...)
}
