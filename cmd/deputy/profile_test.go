package main

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func saveProfile(name, address string) error {
	return updateProfiles(func(s *profiles) error {
		s.All, s.Current = append(s.All, profile{name, []string{address}, "", savedCredential{Token: name, SignIn: true}}), name
		return nil
	})
}

func TestPrecedenceKeepsCredentialsAtTheirAddresses(t *testing.T) {
	for name, c := range map[string]struct {
		flags                   app
		address, token, profile string // the environment
		dev                     bool
		want                    string
	}{
		"current":            {want: "prod.test prod"},
		"dev server":         {dev: true, want: "dev.test dev"},
		"named":              {dev: true, profile: "staging", want: "staging.test staging"},
		"environment":        {address: "env.test", token: "env", profile: "staging", want: "env.test env"},
		"only a token":       {token: "env", want: defaultAddress + " env"},
		"flag":               {flags: app{profile: "staging"}, address: "env.test", token: "env", profile: "prod", want: "staging.test staging"},
		"own address":        {address: "https://prod.test/", want: "https://prod.test/ prod"},
		"without TLS":        {address: "http://prod.test", want: "http://prod.test "},
		"one other address":  {address: "prod.test,env.test", want: "prod.test, env.test "},
		"contradicting flag": {flags: app{profile: "staging", address: "prod.test"}, want: "prod.test "},
	} {
		t.Run(name, func(t *testing.T) {
			alone(t)
			require.NoError(t, saveProfile("staging", "staging.test"))
			require.NoError(t, saveProfile("prod", "prod.test"))
			if c.dev {
				_, err := (&devAccess{Address: "dev.test", Token: "dev"}).write()
				require.NoError(t, err)
			}
			t.Setenv(envAddress, c.address)
			t.Setenv(envToken, c.token)
			t.Setenv(envProfile, c.profile)
			o, err := c.flags.clientOptions()
			require.NoError(t, err)
			require.Equal(t, c.want, commas(o.Addresses)+" "+o.Token)
		})
	}
}

func TestProfilesOfTwoClusters(t *testing.T) {
	alone(t)
	plain, secure := httptest.NewServer(answer(`{"name":"one"}`)), httptest.NewTLSServer(answer(`{"name":"two"}`))
	defer plain.Close()
	defer secure.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600))

	require.Equal(t, exitUsage, deputy(t, "\n", "login", "--with-token", "--addr", plain.URL).code)
	into[wire.Me](t, "dpt_one\n", "login", "--with-token", "--addr", plain.URL, "--profile", "one")
	require.Contains(t, deputy(t, "dpt_two", "login", "--with-token", "--addr", secure.URL, "--profile", "one").err, "choose another name")
	require.Contains(t, deputy(t, "dpt_two", "login", "--with-token", "--addr", secure.URL).err, "--ca-file")
	into[wire.Me](t, "dpt_two", "login", "--with-token", "--addr", secure.URL, "--ca-file", ca)
	require.Equal(t, "two", into[wire.Me](t, "", "whoami").Name)
	require.Equal(t, exitUsage, deputy(t, "", "profile", "use", "three").code)
	require.Equal(t, exitUsage, deputy(t, "", "whoami", "--profile", "three").code)
	require.Zero(t, deputy(t, "", "profile", "use", "one").code)
	require.Equal(t, "one", into[wire.Me](t, "", "whoami").Name)
	require.Contains(t, deputy(t, "", "logout").err, "remains valid")
	require.Zero(t, deputy(t, "", "profile", "delete", "one").code)
	left := profile{strings.TrimPrefix(secure.URL, "https://"), []string{secure.URL}, ca, savedCredential{User: "two"}}
	require.Equal(t, []listedProfile{{profile: left}}, *into[[]listedProfile](t, "", "profile", "list"))

	path, err := profilesFile.path()
	require.NoError(t, err)
	require.NoError(t, os.Chmod(path, 0o644))
	require.Contains(t, deputy(t, "", "profile", "list").err, "chmod 600")
}

func TestConcurrentLoginsAreAllSaved(t *testing.T) {
	alone(t)
	var logins sync.WaitGroup
	for i := range 8 {
		logins.Go(func() { assert.NoError(t, saveProfile(count(i), "node.test")) })
	}
	logins.Wait()
	require.Len(t, *into[[]listedProfile](t, "", "profile", "list"), 8)
}

func TestFailedLogoutKeepsTheSignIn(t *testing.T) {
	n := newFakeNode(t, map[string]http.HandlerFunc{
		"DELETE /api/v1/me/sign-in": problem(500, identity.CodeInternal, "broken", ""),
		"GET /api/v1/me":            problem(401, identity.CodeUnauthenticated, "expired", ""),
	})
	t.Setenv(envToken, "")
	require.NoError(t, saveProfile("prod", n.URL))
	require.Equal(t, exitFailed, deputy(t, "", "logout").code)
	require.Contains(t, deputy(t, "", "whoami").err, "`deputy login --profile prod`")
	require.Equal(t, "SSWS prod", n.last(t).header.Get("Authorization"))
}
