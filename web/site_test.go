package web

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const origin = "https://id.example.com"

// fixture is a site with one page, and an API that gives every request the same response.
type fixture struct {
	handler  func(*Request) error
	main     string
	form     string
	roles    []identity.Role
	issuer   string
	status   int
	body     any
	header   http.Header
	received http.Header
}

func newFixture() *fixture {
	return &fixture{
		handler: func(r *Request) error { return r.Render("page.html", nil) }, main: "content",
		issuer: "https://ID.example.com:443/deputy/", status: 200, body: wire.Me{PrincipalID: "user@example.com"}, header: http.Header{},
	}
}

func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(f.body)
	response := w.Result()
	f.received, response.StatusCode, response.Header = r.Header, f.status, f.header
	return response, err
}

func (f *fixture) send(method, target string, headers ...string) *httptest.ResponseRecorder {
	site := New(Options{NodeID: "n2", Clock: time.Now, Logger: slog.New(slog.DiscardHandler)}, Section{
		Templates: fstest.MapFS{"templates/page.html": {Data: []byte(`{{define "title"}}T{{.Data}}{{end}}{{define "main"}}` + f.main + `{{end}}`)}},
		Pages:     []Page{{Pattern: "GET /console/x", Handler: f.handler, Roles: f.roles, Nav: "Things"}, {Pattern: "POST /console/x", Handler: f.handler}},
	})
	r, w := httptest.NewRequest(method, target, strings.NewReader(f.form)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Cookie", "__Host-deputy-sign-in=secret; __Host-deputy-index=7")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	site.Serve(w, r, f, []string{f.issuer, "https://other.example.com"})
	return w
}

func (f *fixture) get() *httptest.ResponseRecorder { return f.send("GET", "/console/x") }

func TestFormsNeedAPublicOrigin(t *testing.T) {
	for from, want := range map[string]int{
		origin: 200, "https://other.example.com": 200,
		"": 403, "null": 403, origin + ":8443": 403, "http://id.example.com": 403, origin + ".example.net": 403, "https://example.com": 403,
	} {
		f := newFixture()
		require.Equal(t, want, f.send("POST", "/console/x", "Origin", from).Code, from)
		require.Equal(t, want == 200, f.received != nil, "only an accepted form reaches the API")
	}
	require.Equal(t, 200, newFixture().send("POST", "/console/x", "Sec-Fetch-Site", "same-origin").Code)
}

func TestEveryResponseHasTheDefences(t *testing.T) {
	f := newFixture()
	f.handler = func(*Request) error { panic("secret") }
	for path, want := range map[string]int{"/console": 303, "/console/x": 500, "/console/y": 404, assetsPath + "y": 404, assetsPath + "deputy.js?v=old": 200} {
		w := f.send("GET", path)
		require.Equal(t, want, w.Code, path)
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "frame-ancestors 'none'")
		require.Equal(t, "no-store", w.Header().Get("Cache-Control"))
		require.NotContains(t, w.Body.String(), "secret")
	}
	require.Contains(t, f.send("GET", assetsPath+"deputy.css?v="+assetsVersion()).Header().Get("Cache-Control"), "immutable")
}

func TestPlainHTTPIsExplained(t *testing.T) {
	f := newFixture()
	f.issuer = "http://id.example.com"
	require.Contains(t, f.get().Body.String(), "Signing in needs HTTPS")
	require.Equal(t, 200, f.send("GET", "https://other.example.com/console/x").Code)
}

func TestTheIndexTravelsInACookie(t *testing.T) {
	f := newFixture()
	f.header.Set(wire.HeaderIndex, "9")
	w := f.send("POST", "/console/x", "Origin", origin)
	require.Equal(t, "7", f.received.Get(wire.HeaderIndex))
	require.Equal(t, "__Host-deputy-index=9; Path=/; Max-Age=60; HttpOnly; Secure; SameSite=Lax", w.Header().Get("Set-Cookie"))
}

func TestOnlyACertainRefusalLeadsToSignIn(t *testing.T) {
	f := newFixture()
	f.status, f.body = 401, wire.Problem{Type: wire.ProblemType + "unauthenticated"}
	require.Equal(t, "/deputy/console/login?return=%2Fconsole%2Fx", f.get().Header().Get("Location"))
	w := f.send("POST", "/console/x", "Origin", origin, "Referer", origin+"/deputy/console/form")
	require.Equal(t, "/deputy/console/login?unsent=1&return=%2Fconsole%2Fform", w.Header().Get("Location"))

	f.header.Set(wire.HeaderFresh, "false")
	for status, code := range map[int]string{401: "unauthenticated", 503: "audit-unavailable"} {
		f.status, f.body = status, wire.Problem{Type: wire.ProblemType + code}
		w := f.get()
		require.Equal(t, 503, w.Code)
		require.Contains(t, w.Body.String(), "Node n2 cannot answer")
		require.Empty(t, w.Header().Get("Set-Cookie"))
	}
}

func TestRolesSelectTheNavigationAndTheNextStep(t *testing.T) {
	f := newFixture()
	f.roles = []identity.Role{"operator", "auditor"}
	require.Contains(t, f.get().Body.String(), "This needs the role operator or auditor")
	require.NotContains(t, f.get().Body.String(), "Things")
	f.body = wire.Me{LapsedRoles: []identity.Role{"admin"}}
	require.Contains(t, f.get().Body.String(), `href="/deputy/console/login?return=%2Fconsole%2Fx">Sign in again`)
	f.body = wire.Me{Roles: []wire.HeldRole{{Role: "admin"}}}
	require.Contains(t, f.get().Body.String(), `<a href="/deputy/console/x" aria-current="page">Things`)
}

func TestUntrustedTextStaysText(t *testing.T) {
	f := newFixture()
	f.handler = func(r *Request) error { return r.Render("page.html", "<b>\u202eא") }
	f.main = `{{with $x := .Data}}<p{{if .}} title="{{.}}"{{end}}>{{$x}}</p><textarea>{{.}}</textarea><option>{{.}}</option>{{end}}`
	page := f.get().Body.String()
	for _, want := range []string{
		`<bdi>&lt;b&gt;<mark class="char" dir="ltr">U+202E</mark>א</bdi></p>`, "title=\"&lt;b&gt;\u202eא\"",
		"<textarea>&lt;b&gt;\u202eא<", "<option>&lt;b&gt;[U&#43;202E]א<", "<title>T&lt;b&gt;[U&#43;202E]א",
	} {
		require.Contains(t, page, want)
	}
	for _, hidden := range []string{"\x00", "\r", "\u200b", "\u00a0", "\u3164", "\ufe0f", "\U000e0041", "a" + strings.Repeat("\u0301", 9)} {
		require.True(t, HasHidden(hidden), "%+q", hidden)
	}
	require.EqualValues(t, "&lt;<code>&lt;</code>`&lt;", withCode("<`<``<"))
	require.False(t, HasHidden("Grüße, 世界\nनमस्ते"))
}

func TestRejectedFormsKeepInputExceptSecrets(t *testing.T) {
	f := newFixture()
	f.handler = func(r *Request) error { return r.Reject(Invalid("name", "too short"), "page.html", nil) }
	f.main = `{{template "input" (.Field "name" "Name").Or "old"}}{{template "textarea" (.Field "text" "Text").Or "stored"}}{{template "password" .Field "key" "Key"}}`
	f.form = "name=ab&key=hunter2"
	w := f.send("POST", "/console/x?text=linked", "Origin", origin)
	require.Equal(t, 422, w.Code)
	require.Regexp(t, `(?s)value="ab".*aria-invalid="true".*Too short\..*stored</textarea>`, w.Body.String())
	require.NotContains(t, w.Body.String(), "hunter2")
}

func TestLinksFillInOnlyQueryFields(t *testing.T) {
	f := newFixture()
	f.main = `{{((.Field "a" "").Or "stored").Value}} and {{(.QueryField "a" "").Value}}`
	require.Contains(t, f.send("GET", "/console/x?a=linked").Body.String(), "stored and linked")
}

func TestEveryQueryValueIsRedacted(t *testing.T) {
	const jwt = "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJleGFtcGxlIn0.c2lnbmF0dXJlc2lnbmF0dXJl"
	const clean = "/console/x?agent=kept&agent=%5Bredacted%5D&q=%5Bredacted%5D"
	f := newFixture()
	require.Equal(t, "/deputy"+clean, f.send("GET", "/console/x?agent=kept&agent="+jwt+"&q="+jwt).Header().Get("Location"))
	require.Equal(t, 200, f.send("GET", clean).Code)
}

func TestLeavingAfterAFormIsAPage(t *testing.T) {
	f := newFixture()
	f.handler = func(r *Request) error { return r.Leave(r.FormValue("to"), "the editor") }
	w := f.send("POST", "/console/x?to=cursor://done", "Origin", origin)
	require.Equal(t, "0; url=cursor://done", w.Header().Get("Refresh"))
	require.Contains(t, w.Body.String(), `href="cursor://done"`)
	require.Equal(t, 500, f.send("POST", "/console/x?to=JavaScript:1", "Origin", origin).Code)
}

func TestReturnPathsStayOnTheSite(t *testing.T) {
	for _, path := range []string{"", "//example.net", "https://example.net/console/x", `/console/..\x`, "/console/%2e%2e/x", "/console/x\n", "/api/v1/me", LoginPath} {
		require.Equal(t, HomePath, ReturnPath(path), path)
	}
	for _, path := range []string{"/console/me?after=a", "/oauth2/authorize?redirect_uri=http://localhost/../a&state=%2F"} {
		require.Equal(t, path, ReturnPath(path))
	}
}

func TestNumbersInWords(t *testing.T) {
	require.Equal(t, "1,014,203 calls", Count(1014203, "call"))
	for d, want := range map[time.Duration]string{time.Hour: "in 1 hour", -90 * time.Minute: "90 minutes ago", 719 * time.Hour: "in 30 days", 0: "just now"} {
		require.Equal(t, want, relative(d))
	}
}
