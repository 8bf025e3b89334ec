package main

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func awaitMatch(t *testing.T, text func() string, pattern string) string {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	require.Eventually(t, func() bool { return wanted.MatchString(text()) }, time.Minute, 5*time.Millisecond, "no %s", pattern)
	return wanted.FindString(text())
}

// visitPage gets a page or posts a form, and follows a Refresh header as a browser does.
func visitPage(t *testing.T, browser *http.Client, address string, form url.Values) string {
	t.Helper()
	method := http.MethodPost
	if form == nil {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(form.Encode()))
	require.NoError(t, err)
	request.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {"http://" + request.Host}}
	response, err := browser.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	if _, next, ok := strings.Cut(response.Header.Get("Refresh"), "url="); ok {
		return visitPage(t, browser, next, nil)
	}
	page, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return string(page)
}

func TestLoginThroughThePages(t *testing.T) {
	devNode(t)
	dev, err := readDevAccess()
	require.NoError(t, err)
	t.Setenv(envProfile, "work")
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	browser := &http.Client{Jar: jar}
	defer browser.CloseIdleConnections()
	visitPage(t, browser, dev.Address+"/console/login", url.Values{"token": {dev.Token}})
	var saved []*profile
	finish := func(out *lockedBuffer, end func() int) {
		awaitMatch(t, out.String, "Signed in as|error:")
		require.Zero(t, end(), out)
		require.NotEmpty(t, into[wire.Me](t, "", "whoami").SignInID)
		p, err := (&app{}).selectedProfile()
		require.NoError(t, err)
		require.NotContains(t, out.String(), p.Token)
		saved = append(saved, p)
	}

	t.Log("the user cancels")
	t.Setenv(envBrowser, "true")
	out, end := started(t, "login")
	visitPage(t, browser, awaitMatch(t, out.String, `http\S+`), url.Values{"decision": {"cancel"}})
	awaitMatch(t, out.String, "cancelled")
	require.Equal(t, exitFailed, end())

	t.Log("the user allows it, after two wrong links")
	opener := filepath.Join(t.TempDir(), "opener")
	require.NoError(t, os.WriteFile(opener, []byte(`echo "$1" > "$0.url"`), 0o600))
	t.Setenv(envBrowser, "sh "+opener)
	out, end = started(t, "login")
	link := awaitMatch(t, func() string { text, _ := os.ReadFile(opener + ".url"); return string(text) }, `http\S+`)
	allow := url.Values{"decision": {"allow"}}
	require.Contains(t, visitPage(t, browser, strings.Replace(link, "port=", "port=x", 1), allow), "incomplete")
	require.Contains(t, visitPage(t, browser, strings.Replace(link, "state=", "state=x", 1), allow), "another login")
	require.Contains(t, visitPage(t, browser, link, nil), "on this computer just now")
	require.Contains(t, visitPage(t, browser, link, allow), "Return to your terminal")
	finish(out, end)

	t.Log("the browser fails to start")
	t.Setenv(envBrowser, "false")
	out, end = started(t, "login")
	code, page := strings.TrimPrefix(awaitMatch(t, out.String, `code: \S+`), "code: "), dev.Address+wire.DevicePage
	require.NotContains(t, visitPage(t, browser, page+"?user_code="+code, nil), `value="`+code)
	allow.Set("user_code", code[1:])
	require.Contains(t, visitPage(t, browser, page, allow), "This code is not valid")
	allow.Set("user_code", code)
	require.Contains(t, visitPage(t, browser, page, allow), "Return to your terminal")
	finish(out, end)

	require.Zero(t, deputy(t, "", "logout").code)
	require.Contains(t, deputy(t, "", "whoami").err, "deputy login")
	for _, p := range saved {
		c, err := p.connect()
		require.NoError(t, err)
		_, err = c.Me(t.Context())
		require.Equal(t, identity.CodeUnauthenticated, identity.CodeOf(err), "the next login or the logout has ended it")
	}
	require.Contains(t, visitPage(t, browser, page, nil), "Did someone send you this code?", "the browser stays signed in")
}

func TestDeviceLoginPollsUntilTheUserDecides(t *testing.T) {
	states := make(chan string, 2)
	states <- "authorization_pending"
	states <- "access_denied"
	close(states)
	newFakeNode(t, map[string]http.HandlerFunc{
		"GET /.well-known/oauth-authorization-server": answer(`{"device_authorization_endpoint":"offered"}`),
		"POST " + wire.DeviceAuthorizationPath:        answer(`{"interval":1}`),
		"POST /oauth2/token": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"error":"`+<-states+`"}`, http.StatusBadRequest)
		},
	})
	require.Contains(t, deputy(t, "", "login", "--device").err, errLoginDenied.Error())
	require.Empty(t, *into[[]listedProfile](t, "", "profile", "list"))
}
