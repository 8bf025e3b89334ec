package api

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// issuedUnder gives the cluster another issuer.
func (g *group) issuedUnder(t *testing.T, issuer string) {
	t.Helper()
	settings := *g.nodes[0].fsm.View().Settings()
	settings.Issuer = issuer
	g.setUp(t, fsm.PutSettings{Settings: settings})
}

func TestMetadataIsWhereLibrariesLookForIt(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	n := g.nodes[0]
	for issuer, places := range map[string][]string{
		testIssuer: {"/.well-known/oauth-authorization-server", "/.well-known/openid-configuration"},
		"https://company.example/id/deputy/": {
			"/.well-known/oauth-authorization-server/id/deputy", "/.well-known/openid-configuration/id/deputy", // RFC 8414 section 3.1
			"/id/deputy/.well-known/openid-configuration", "/id/deputy/.well-known/oauth-authorization-server",
			"/.well-known/oauth-authorization-server", "/.well-known/openid-configuration", // a proxy took the path off
		},
	} {
		g.issuedUnder(t, issuer)
		for _, place := range places {
			a := n.send("GET", place, nil, anonymous, with("Origin", "http://localhost:6274"))
			metadata := ok[wire.Metadata](a, 200)
			require.Equal(t, issuer, metadata.Issuer, place)
			require.Equal(t, "*", a.Header.Get("Access-Control-Allow-Origin"), place)
			require.Equal(t, "public, max-age=300", a.Header.Get("Cache-Control"), place)
			require.Equal(t, []string{"S256"}, metadata.CodeChallengeMethods)
			require.Equal(t, []string{"public"}, metadata.SubjectTypes)
			require.Equal(t, []string{"EdDSA", "ES256"}, metadata.IDTokenAlgorithms)
			require.Equal(t, []string{"code"}, metadata.ResponseTypesSupported, "libraries insist on it")
			n.serves(metadata)
		}
	}
	g.issuedUnder(t, "https://company.example/id/deputy")
	for _, place := range []string{"/.well-known/openid-configuration/other", "/other/.well-known/openid-configuration", "/id/deputy/id/deputy/openapi.json", "/id/deputyopenapi.json"} {
		n.send("GET", place, nil).refused(identity.CodeNotFound)
	}
}

// serves holds every endpoint of the metadata to be there, with the issuer's path and without.
func (n *node) serves(m wire.Metadata) {
	n.t.Helper()
	issuer, err := url.Parse(m.Issuer)
	require.NoError(n.t, err)
	for endpoint, method := range map[string]string{
		m.AuthorizationEndpoint: "GET", m.JWKSURI: "GET",
		m.TokenEndpoint: "POST", m.IntrospectionEndpoint: "POST", m.RevocationEndpoint: "POST", m.BackchannelEndpoint: "POST",
	} {
		u, err := url.Parse(endpoint)
		require.NoError(n.t, err)
		require.NotContains(n.t, u.Path, "//")
		for _, path := range []string{u.Path, strings.TrimPrefix(u.Path, strings.TrimRight(issuer.Path, "/"))} {
			want := map[string]int{"GET": 200, "POST": 415}[method]
			require.Equal(n.t, want, n.send(method, path, nil, anonymous, contentType("text/plain")).Status, path)
		}
	}
}

// What an answer points at is where the client has asked.
func TestAnswersPointBelowThePathOfTheIssuer(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	g.issuedUnder(t, "https://company.example/deputy")
	for _, n := range g.nodes { // the second one forwards
		for _, mount := range []string{"", "/deputy"} {
			name := "a" + n.name() + strings.TrimPrefix(mount, "/")
			a := n.send("POST", mount+"/api/v1/agents", strings.ReplaceAll(articleAgent, "support-triage-agent", name))
			require.Equal(t, 201, a.Status, "%s", a.Body)
			require.Equal(t, mount+"/api/v1/agents/"+name, a.Header.Get("Location"))
			require.Equal(t, 200, n.send("GET", a.Header.Get("Location"), nil).Status)
		}
		next := n.send("GET", "/deputy/api/v1/agents?limit=1", nil).Header.Get("Link")
		require.True(t, strings.HasPrefix(next, "</deputy/api/v1/agents?"), next)
	}
}

func TestBrowsersMayReadPublicDocumentsAndNothingElse(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	for _, route := range n.api.routes {
		if route.Method != "GET" || route.Proxied || strings.Contains(route.Path, "{") || route.Produces != "" {
			continue
		}
		ask := n.send(http.MethodOptions, route.Path, nil, anonymous, with("Origin", "http://localhost:6274"),
			with("Access-Control-Request-Method", "GET"), with("Access-Control-Request-Headers", "mcp-protocol-version"))
		require.Equal(t, 204, ask.Status)
		require.Contains(t, ask.Header.Get("Allow"), "GET")
		read := n.send("GET", route.Path, nil)
		want := ""
		if route.Kind == KindPublic && !strings.HasPrefix(route.Path, "/api/") { // only Deputy's own pages need those
			want = "*"
			require.Equal(t, "*", ask.Header.Get("Access-Control-Allow-Headers"))
		}
		require.Equal(t, want, ask.Header.Get("Access-Control-Allow-Origin"), route.Path)
		require.Equal(t, want, read.Header.Get("Access-Control-Allow-Origin"), route.Path)
	}
}

func TestAuthorizationEndpointSendsNobodyAnywhere(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	asked := authorizePath + "?response_type=code&client_id=x&redirect_uri=https%3A%2F%2Fattacker.example&state=%3Cscript%3E&code_challenge=x&code_challenge_method=S256"
	a := n.send("GET", asked, nil, anonymous, with("Accept", "application/json"))
	require.Contains(t, a.refusedOAuth(400, "unsupported_response_type"), "client_credentials")
	for _, page := range []answer{
		n.send("GET", authorizePath, nil, anonymous),
		n.send("GET", asked, nil, anonymous, with("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")),
	} {
		require.Equal(t, 200, page.Status)
		require.Equal(t, "text/html; charset=utf-8", page.Header.Get("Content-Type"))
		require.Contains(t, string(page.Body), "unsupported_response_type")
		require.NotContains(t, string(page.Body), "script", "nothing of the request is repeated")
		require.Empty(t, page.Header.Get("Location"))
	}
	require.Empty(t, a.Header.Get("Location"))
}
