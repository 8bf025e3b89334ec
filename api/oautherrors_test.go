package api

import (
	"bytes"
	"compress/gzip"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// A challenge is for those who use the header. Libraries stop at one, and tell nobody why.
func TestClientThatProvesItselfInTheFormGetsTheReason(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	n.agentWithSecret(articleAgent)
	n.applicationWithSecret(zendesk)
	for path, id := range map[string]string{
		TokenPath: "support-triage-agent", BackchannelPath: "support-triage-agent", "/oauth2/introspect": "zendesk", "/oauth2/revoke": "zendesk",
	} {
		form := url.Values{"grant_type": {"client_credentials"}, "token": {"x"}}
		for name, posted := range map[string]url.Values{
			"a wrong secret": {"client_id": {id}, "client_secret": {"dps_wrong"}},
			"no secret":      {"client_id": {id}},
			"an assertion":   {"client_assertion_type": {assertionType}, "client_assertion": {"x"}},
		} {
			for field, values := range form {
				posted[field] = values
			}
			a := n.send("POST", path, posted)
			require.NotEmpty(t, a.refusedOAuth(400, "invalid_client"), "%s with %s", path, name)
			require.Empty(t, a.Header.Get("Www-Authenticate"), "%s with %s", path, name)
		}
		for name, change := range map[string]option{"nothing": anonymous, "the header": basic(id, "dps_wrong")} {
			a := n.send("POST", path, form, change)
			a.refusedOAuth(401, "invalid_client")
			require.Equal(t, `Basic realm="deputy"`, a.Header.Get("Www-Authenticate"), "%s with %s", path, name)
		}
	}
}

func TestAllUnderOAuth2SpeaksOAuth(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, func(o *Options) { o.Limits = Limits{RequestsPerSecond: 1, Burst: 1} })
	n := g.nodes[0]
	n.send("GET", "/oauth2/nothing", nil).refusedOAuth(404, "invalid_request")
	g.advance(2e9)
	require.Equal(t, "OPTIONS, POST", n.send("GET", "/oauth2/token", nil).Header.Get("Allow"))
	g.advance(2e9)
	n.send("GET", "/oauth2/token", nil).refusedOAuth(405, "invalid_request")
	g.advance(2e9)
	n.send("POST", "/oauth2/token", "{}", contentType("application/json")).refusedOAuth(415, "invalid_request")
	for range 2 {
		n.send("POST", "/oauth2/token", credentialsGrant)
	}
	n.send("POST", "/oauth2/token", credentialsGrant).refusedOAuth(429, "temporarily_unavailable")
	status, body := n.raw(t, "POST /oauth2/token HTTP/1.1\r\nHost: x\r\nContent-Length: 2000000\r\n\r\n")
	require.Equal(t, 413, status)
	require.Contains(t, body, `"error":"invalid_request"`)
	g.advance(2e9)
	n.send("GET", "/oauth2x", nil).refused(identity.CodeNotFound)
}

func TestParameterWithoutValueIsAbsent(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	application := n.applicationWithSecret(zendesk)
	secret := n.agentWithSecret(zendeskAgent)
	own := basic("support-triage-agent", secret)
	empty := url.Values{}
	for _, name := range []string{
		"scope", "audience", "resource", "client_id", "client_secret", "client_assertion", "client_assertion_type", "trigger_reason",
		"max_duration_seconds", "approval_id", "login_hint", "login_hint_token", "id_token_hint", "request", "tool", "unknown",
	} {
		empty[name] = []string{"", ""} // twice is as good as not at all
	}
	form := func(more url.Values) url.Values {
		all := url.Values{}
		for name, values := range empty {
			all[name] = values
		}
		for name, values := range more {
			all[name] = append(all[name], values...)
		}
		return all
	}
	minted := ok[wire.Token](n.send("POST", TokenPath, form(credentialsGrant), own), 200)
	require.Equal(t, "zendesk.tickets.assign zendesk.tickets.read", minted.Scope)
	ok[wire.Token](n.send("POST", TokenPath, form(url.Values{"grant_type": {"client_credentials"}, "scope": {"zendesk.tickets.read"}}), own), 200)
	ok[wire.Backchannel](n.send("POST", BackchannelPath, form(nil), own), 200)
	ok[wire.Introspection](n.send("POST", "/oauth2/introspect", form(url.Values{"token": {minted.AccessToken}}), basic("zendesk", application)), 200)
	require.Equal(t, 200, n.send("POST", "/oauth2/revoke", form(url.Values{"token": {minted.AccessToken}}), own).Status)
	n.send("POST", TokenPath, form(nil), own).refusedOAuth(400, "invalid_request")
}

func TestTokensAreKeptByNoCacheOfHTTP10(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	secret := n.agentWithSecret(articleAgent)
	for _, scope := range []string{"", "root"} {
		a := n.send("POST", TokenPath, url.Values{"grant_type": {"client_credentials"}, "scope": {scope}}, basic("support-triage-agent", secret))
		require.Equal(t, "no-store", a.Header.Get("Cache-Control"))
		require.Equal(t, "no-cache", a.Header.Get("Pragma"))
	}
}

func TestCompressedBodyIsRefusedByItsCoding(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	secret := n.agentWithSecret(articleAgent)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write([]byte(credentialsGrant.Encode()))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	own := basic("support-triage-agent", secret)
	a := n.send("POST", TokenPath, packed.Bytes(), contentType(MediaForm), with("Content-Encoding", "gzip"), own)
	require.Contains(t, a.refusedOAuth(415, "invalid_request"), "gzip")
	require.Equal(t, "identity", a.Header.Get("Accept-Encoding"))
	n.send("POST", "/api/v1/agents", packed.Bytes(), with("Content-Encoding", "br")).refused(identity.CodeUnsupportedMedia)
	for _, plain := range []string{"identity", "UTF-8"} { // the second is a mistake that does no harm
		ok[wire.Token](n.send("POST", TokenPath, credentialsGrant, with("Content-Encoding", plain), own), 200)
	}
}

func TestRefusalOfAScopeNamesWhatIsAllowed(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	secret := n.agentWithSecret(articleAgent)
	for scope, character := range map[string]string{"a\n": "U+000A", `a"b`: "U+0022", `a\b`: "U+005C", "lä": "U+00E4"} {
		form := url.Values{"grant_type": {"client_credentials"}, "scope": {scope}}
		says := n.send("POST", TokenPath, form, basic("support-triage-agent", secret)).refusedOAuth(400, "invalid_scope")
		require.Contains(t, says, character)
		require.Contains(t, says, "without the double quote and the backslash")
	}
}

// OpenID Connect CIBA section 7.1 wants the scope in every request. There is nothing that it could be granted for.
func TestBackchannelTakesTheScopeOpenID(t *testing.T) {
	g, secret, _ := newProduction(t, 1)
	n := g.nodes[0]
	own := basic("support-triage-agent", secret)
	for _, scope := range []string{"openid zendesk.tickets.assign", "zendesk.tickets.assign openid"} {
		asked := ok[wire.Backchannel](n.send("POST", BackchannelPath, url.Values{"scope": {scope}, "binding_message": {scope}}, own), 200)
		n.approve(asked.AuthRequestID, "approve")
		minted := ok[wire.Token](n.send("POST", TokenPath, url.Values{"grant_type": {grantCIBA}, "auth_req_id": {asked.AuthRequestID}}, own), 200)
		require.Equal(t, "zendesk.tickets.assign", minted.Scope)
	}
}
