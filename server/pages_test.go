package server_test

import (
	"crypto/sha256"
	"encoding/base64"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/server"
	"github.com/deputy-id/deputy/test/testbrowser"
	"github.com/deputy-id/deputy/test/testcluster"
)

func TestPagesBelowAnIssuerWithAPath(t *testing.T) {
	t.Parallel()
	c := testcluster.NewWith(t, 1, func(o *server.Options) {
		o.DemoSignIn, o.Config.Issuer = true, "http://"+o.Config.Public.Listen+"/deputy"
		o.Config.Public.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	})
	const redirect = "http://127.0.0.1/done"
	ctx, admin, site, verifier := t.Context(), c.Client(), c.URL(0)+"/deputy", strings.Repeat("v", 43)
	_, err := admin.CreateApplication(ctx, map[string]any{
		"name": "mail", "audience": "https://mail.example.com", "scopes": []string{"mail.read"}, "scope_descriptions": map[string]string{"mail.read": "Read <your> mail"},
	}, false)
	require.NoError(t, err)
	_, err = admin.PutOAuthClient(ctx, "helper", wire.OAuthClientRequest{Scopes: "mail.read", RedirectURIs: []string{redirect}})
	require.NoError(t, err)
	challenge := sha256.Sum256([]byte(verifier))
	authorize := site + "/oauth2/authorize?" + url.Values{
		"response_type": {"code"}, "client_id": {"helper"}, "redirect_uri": {redirect}, "scope": {"mail.read"}, "state": {"a b&c"},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])}, "code_challenge_method": {"S256"},
	}.Encode()

	t.Run("a user consents and takes it back", func(t *testing.T) {
		b := testbrowser.New(t)
		consent := b.Open(authorize).Press("user@example.com")
		require.Regexp(t, "Read <your> mail.*only if you started this", consent.Text)
		require.Equal(t, "access_denied", b.Open(authorize).Press("Cancel").Link("Continue").Query().Get("error"))
		back := consent.Press("Allow").Link("Continue")
		require.Equal(t, back, consent.Press("Allow").Link("Continue"), "a second click")
		require.Equal(t, "a b&c", back.Query().Get("state"))
		helper := client.Credentials{ID: "helper"}
		token, err := admin.RedeemCode(ctx, helper, client.AuthorizationCode{Code: back.Query().Get("code"), Verifier: verifier, RedirectURI: redirect})
		require.NoError(t, err)

		mine := b.Open(site + "/")
		require.Regexp(t, "helper Active.*ends in 30 days", mine.Text)
		stop := mine.Press("Take back")
		require.Eventually(t, func() bool {
			return strings.Contains(b.Open(stop.URL.String()).Text, "The stop is complete") && strings.Contains(mine.Follow("Activity").Text, "Started a session")
		}, time.Minute, 50*time.Millisecond)
		require.Contains(t, stop.Follow("My agents").Text, "helper Taken back")
		_, err = admin.RefreshToken(ctx, helper, token.RefreshToken, client.TokenOptions{})
		require.Error(t, err)

		require.Equal(t, 401, b.Open(site+"/api/v1/me").Status, "the API reads no cookie")
		copied := testbrowser.New(t)
		copied.Jar.SetCookies(mine.URL, b.Jar.Cookies(mine.URL))
		mine.Press("Sign out").Press("admin@example.com")
		require.Contains(t, copied.Open(mine.URL.String()).Text, "Who are you?")
		require.Contains(t, consent.Press("Allow").Text, "another account")
	})

	t.Run("an unknown redirect URI gets a page", func(t *testing.T) {
		require.Contains(t, testbrowser.New(t).Open(strings.Replace(authorize, "done", "other", 1)).Text, "cannot ask for access")
	})

	t.Run("the demo's people are only for this machine", func(t *testing.T) {
		for name, value := range map[string]string{"X-Forwarded-For": "192.0.2.7", "Via": "1.1 proxy", "Host": "example.com"} {
			b := testbrowser.New(t)
			page := b.Open(site + "/console")
			b.Header.Set(name, value)
			page = page.Press("admin@example.com")
			require.Equal(t, 401, page.Status, name)
			require.NotContains(t, page.Text, "Who are you?")
		}
	})

	t.Run("a token signs in with the browser's address", func(t *testing.T) {
		b := testbrowser.New(t)
		b.Header.Set("X-Forwarded-For", "192.0.2.8")
		page := b.Open(authorize).Press("Sign in with a token", "token", "wrong")
		require.Contains(t, page.Text, "This token is unknown")
		page = page.Press("Sign in with a token", "token", c.RootToken()+"\n")
		require.Contains(t, page.Text, "Only a person can give consent")
		require.Contains(t, page.Follow("My agents").Text, "Roles admin")
		b.Header.Set("Authorization", "SSWS "+c.RootToken())
		require.Eventually(t, func() bool { return strings.Contains(b.Open(site+"/api/v1/audit").HTML, "192.0.2.8") }, 20*time.Second, 50*time.Millisecond)
	})

	t.Run("an approver decides", func(t *testing.T) {
		_, err := admin.CreateAgent(ctx, wire.AgentRequest{
			Profile: wire.Profile{Name: "nightly", AgentType: "autonomous"}, DefaultScopes: "mail.read", Applications: []string{"mail"},
		}, false)
		require.NoError(t, err)
		_, err = admin.RequestApproval(ctx, wire.ApprovalRequest{AgentID: "nightly", RequestedScopes: "mail.read", TriggerReason: "<b>urgent</b>"})
		require.NoError(t, err)
		require.Contains(t, testbrowser.New(t).Open(site+"/console/approvals").Press("user@example.com").Text, "Nothing is waiting")
		page := testbrowser.New(t).Open(site + "/console/approvals").Press("approver@example.com").Follow("nightly")
		require.Contains(t, page.Text, "<b>urgent</b>")
		require.Contains(t, page.Press("Approve", "note", strings.Repeat("x", 5000)).HTML, "aria-invalid")
		for range 2 {
			decided := page.Press("Approve")
			require.Equal(t, 200, decided.Status)
			require.Contains(t, decided.Text, "Approved by approver@example.com")
		}
		require.Contains(t, page.Press("Deny").Text, "Denied by")
	})
}
