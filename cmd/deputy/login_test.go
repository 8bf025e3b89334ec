package main

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testbrowser"
)

func awaitMatch(t *testing.T, text func() string, pattern string) string {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	require.Eventually(t, func() bool { return wanted.MatchString(text()) }, time.Minute, 5*time.Millisecond, "no %s", pattern)
	return wanted.FindString(text())
}

func TestLoginThroughThePages(t *testing.T) {
	devNode(t)
	dev, err := readDevAccess()
	require.NoError(t, err)
	t.Setenv(envProfile, "work")
	browser := testbrowser.New(t)
	defer browser.CloseIdleConnections()
	browser.Open(dev.Address+"/console/login").Press("Sign in with a token", "token", dev.Token)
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
	browser.Open(awaitMatch(t, out.String, `http\S+`)).Press("Cancel").Follow("Continue")
	awaitMatch(t, out.String, "cancelled")
	require.Equal(t, exitFailed, end())

	t.Log("the user allows it, after two wrong links")
	opener := filepath.Join(t.TempDir(), "opener")
	require.NoError(t, os.WriteFile(opener, []byte(`echo "$1" > "$0.url"`), 0o600))
	t.Setenv(envBrowser, "sh "+opener)
	out, end = started(t, "login")
	link := awaitMatch(t, func() string { text, _ := os.ReadFile(opener + ".url"); return string(text) }, `http\S+`)
	require.Contains(t, browser.Open(strings.Replace(link, "port=", "port=x", 1)).Text, "incomplete")
	require.Contains(t, browser.Open(strings.Replace(link, "state=", "state=x", 1)).Press("Allow").Follow("Continue").Text, "another login")
	require.Contains(t, browser.Open(link).Press("Allow").Follow("Continue").Text, "Return to your terminal")
	finish(out, end)

	t.Log("the browser fails to start")
	t.Setenv(envBrowser, "false")
	out, end = started(t, "login")
	code, page := strings.TrimPrefix(awaitMatch(t, out.String, `code: \S+`), "code: "), dev.Address+wire.DevicePage
	rejected := browser.Open(page + "?user_code=" + code).Press("Allow")
	require.Contains(t, rejected.Text, "This code is not valid", "a link cannot fill in the code")
	require.Contains(t, rejected.Press("Allow", "user_code", code).Text, "Return to your terminal")
	finish(out, end)

	require.Zero(t, deputy(t, "", "logout").code)
	require.Contains(t, deputy(t, "", "whoami").err, "deputy login")
	for _, p := range saved {
		c, err := p.connect()
		require.NoError(t, err)
		_, err = c.Me(t.Context())
		require.Equal(t, identity.CodeUnauthenticated, identity.CodeOf(err), "the next login or the logout has ended it")
	}
	require.Contains(t, browser.Open(page).Text, "Did someone send you this code?", "the browser stays signed in")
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
