package interop

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/hostile"
	"github.com/deputy-id/deputy/test/testcluster"
)

// serves is how all of the servers say where they listen.
var serves = regexp.MustCompile(`http://127\.0\.0\.1:\d+`)

// Services with the middleware of the Python client, at servers as they run in production, before a node that stops and comes
// back.
func TestPythonServicesFollowANode(t *testing.T) {
	interpreter := pythonWith(t, "cryptography, uvicorn, gunicorn")
	t.Parallel()
	const lease = 2 * time.Second
	c := testcluster.New(t, 1)
	admin := c.Client()
	_, err := admin.PatchSettings(t.Context(), map[string]any{"lease_milliseconds": lease.Milliseconds()})
	require.NoError(t, err)
	n := &node{Client: admin}
	d := n.populate(t)
	_, err = admin.PatchApplication(t.Context(), d.zendesk.ID, map[string]any{"signing_alg": "ES256", "hashed_handles": true})
	require.NoError(t, err)

	here, err := filepath.Abs(sdk)
	require.NoError(t, err)
	environment := []string{
		"PYTHONPATH=" + here, "PYTHONDONTWRITEBYTECODE=1", "PYTHONUNBUFFERED=1", "XDG_CONFIG_HOME=" + t.TempDir(),
		"DEPUTY_ADDR=" + c.URL(0), "DEPUTY_TOKEN=", "DEPUTY_CLIENT_ID=" + d.zendesk.ID, "DEPUTY_CLIENT_SECRET=" + d.zendesk.Secret,
	}
	services := map[string]string{}
	for name, argv := range map[string][]string{
		"uvicorn": {"-m", "uvicorn", "--port", "0", "service_asgi:app"},
		// Its workers are forked from a process in which the validator runs already.
		"gunicorn": {"-m", "gunicorn", "--preload", "--workers", "2", "--threads", "2", "--bind", "127.0.0.1:0", "service_wsgi:app"},
		"wsgiref":  {"service_wsgi.py"},
	} {
		services[name] = startProcess(t, "testdata", environment, serves, append([]string{interpreter}, argv...)...)[0]
	}
	mint := func(as client.Credentials) *wire.Token {
		token, err := admin.MintToken(t.Context(), as, client.TokenOptions{})
		require.NoError(t, err)
		return token
	}
	good, stopped := mint(d.triage), mint(d.triage)
	require.True(t, strings.HasPrefix(good.AccessToken, base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"ES256",`))))
	foreign, err := admin.CreateSession(t.Context(), wire.SessionRequest{AgentID: d.inbox.ID, PrincipalUserID: lent(t, n)}, nil)
	require.NoError(t, err)

	each := func(t *testing.T, check func(t *testing.T, url string)) {
		for name, url := range services {
			t.Run(name, func(t *testing.T) { check(t, url) })
		}
	}
	t.Run("it is followed", func(t *testing.T) {
		each(t, func(t *testing.T, url string) {
			status, header, body := call(t, "GET", url, good.AccessToken)
			require.Equal(t, http.StatusOK, status, "the first request waits for what the service has to learn: %s %s", header, body)
			require.Equal(t, d.triage.ID, body)

			status, header, _ = call(t, "GET", url, "")
			require.Equal(t, http.StatusUnauthorized, status)
			require.Equal(t, `Bearer resource_metadata="https://company.zendesk.com/metadata", scope="zendesk.tickets.read"`, header.Get("WWW-Authenticate"))
			for _, bad := range []string{"nope", forged(good.AccessToken), foreign.AccessToken} {
				status, header, _ = call(t, "GET", url, bad)
				require.Equal(t, http.StatusUnauthorized, status)
				require.Contains(t, header.Get("WWW-Authenticate"), `Bearer error="invalid_token"`)
			}
			status, header, _ = call(t, "POST", url, good.AccessToken)
			require.Equal(t, http.StatusForbidden, status)
			require.Contains(t, header.Get("WWW-Authenticate"), `error="insufficient_scope"`)
			require.Contains(t, header.Get("WWW-Authenticate"), `scope="zendesk.tickets.delete"`)
		})
	})
	t.Run("a session is stopped", func(t *testing.T) {
		_, err := admin.Revoke(t.Context(), wire.RevocationRequest{SessionID: stopped.SessionID})
		require.NoError(t, err)
		committed := time.Now()
		for _, url := range services {
			last := awaitStatus(t, url, stopped.AccessToken, http.StatusUnauthorized)
			require.Less(t, last.Sub(committed), lease, "it was accepted after that")
		}
		each(t, func(t *testing.T, url string) { awaitStatus(t, url, good.AccessToken, http.StatusOK) })
	})
	t.Run("the node is stopped", func(t *testing.T) {
		c.Stop(0)
		gone := time.Now()
		for _, url := range services {
			last := awaitStatus(t, url, good.AccessToken, http.StatusServiceUnavailable)
			require.Less(t, last.Sub(gone), lease, "nobody vouched for what it knew")
		}
		each(t, func(t *testing.T, url string) {
			_, header, _ := call(t, "GET", url, good.AccessToken)
			require.Equal(t, "1", header.Get("Retry-After"))
		})
	})
	t.Run("it comes back", func(t *testing.T) {
		c.Restart(0)
		each(t, func(t *testing.T, url string) {
			awaitStatus(t, url, good.AccessToken, http.StatusOK)
			awaitStatus(t, url, stopped.AccessToken, http.StatusUnauthorized)
		})
	})
	t.Run("the agent is stopped", func(t *testing.T) { // of whose name they hear a hash
		_, err := admin.KillAgent(t.Context(), d.triage.ID, wire.KillRequest{}, false)
		require.NoError(t, err)
		each(t, func(t *testing.T, url string) { awaitStatus(t, url, good.AccessToken, http.StatusUnauthorized) })
	})
}

// lent has the user lend something, and returns who that is.
func lent(t *testing.T, n *node) *string {
	t.Helper()
	principal := n.lend(t).PrincipalID
	return &principal
}

// call sends a request to a service, over a connection of its own, so that any of its processes may answer.
func call(t *testing.T, method, url, token string) (int, http.Header, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url+"/tickets", nil)
	require.NoError(t, err)
	request.Close = true
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	require.NoError(t, err)
	return response.StatusCode, response.Header, string(body)
}

// awaitStatus waits until a service answers so to ten requests in a row: each of its processes follows by itself. It
// returns when the last request was sent that was answered otherwise.
func awaitStatus(t *testing.T, url, token string, wanted int) (last time.Time) {
	t.Helper()
	inRow := 0
	require.Eventually(t, func() bool {
		sent := time.Now()
		status, _, _ := call(t, "GET", url, token)
		if inRow++; status != wanted {
			inRow, last = 0, sent
		}
		return inRow == 10
	}, startWait, time.Millisecond, "%s should answer %d", url, wanted)
	return last
}

// Both readers of tokens take the same ones, and refuse all others for the same reason.
func TestPythonValidatorIsAsStrictAsOurs(t *testing.T) {
	interpreter := pythonWith(t, "cryptography")
	t.Parallel()
	n := startNode(t)
	d := n.populate(t)
	keys, err := hostile.NewKeys()
	require.NoError(t, err)
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	x := base64.RawURLEncoding.EncodeToString(public)
	digest := sha256.Sum256([]byte(`{"crv":"Ed25519","kty":"OKP","x":"` + x + `"}`))
	kid := base64.RawURLEncoding.EncodeToString(digest[:])
	signer, err := hostile.NewSigner(private, kid)
	require.NoError(t, err)
	// As the node would have signed it.
	signed := func(token string) string {
		header := `{"alg":"EdDSA","kid":"` + kid + `","typ":"at+jwt"}`
		text := base64.RawURLEncoding.EncodeToString([]byte(header)) + "." + strings.Split(token, ".")[1]
		return text + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(private, []byte(text)))
	}

	minted, err := n.MintToken(t.Context(), d.triage, client.TokenOptions{})
	require.NoError(t, err)
	session, err := n.CreateSession(t.Context(), wire.SessionRequest{AgentID: d.inbox.ID, PrincipalUserID: lent(t, n)}, nil)
	require.NoError(t, err)
	plan := struct {
		JWK      json.RawMessage `json:"jwk"`
		Issuer   string          `json:"issuer"`
		Audience string          `json:"audience"`
		Tokens   []hostile.Case  `json:"tokens"`
		Proofs   []hostile.Case  `json:"proofs"`
		Method   string          `json:"method"`
		URL      string          `json:"url"`
		Token    string          `json:"token"`
		Now      int64           `json:"now"`
	}{
		JWK:    json.RawMessage(`{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","use":"sig","kid":"` + kid + `","x":"` + x + `"}`),
		Issuer: n.metadata.Issuer, Audience: audienceGmail, Method: "POST", URL: "https://gmail.googleapis.com/messages", Token: "x",
		Now: time.Now().UnixMilli(),
	}
	for name, token := range map[string]string{"autonomous": signed(minted.AccessToken), "delegated": signed(session.AccessToken)} {
		reason := "" // the validator is that of one audience
		if name == "autonomous" {
			reason = string(client.ReasonAudience)
		}
		plan.Tokens = append(plan.Tokens, hostile.Case{Name: name, Token: token, Reason: reason})
		for by, with := range map[string]*hostile.Signer{"by the node": signer, "by a stranger": nil} {
			cases, err := hostile.AccessToken{Token: token, Signer: with, Keys: keys}.Cases()
			require.NoError(t, err)
			for _, c := range cases {
				if c.Name == "alg of another key" {
					c.Reason = "signature" // well-formed to those who know keys for it
				}
				c.Name = name + " " + by + ": " + c.Name
				plan.Tokens = append(plan.Tokens, c)
			}
		}
	}
	proof := hostile.Proof{Method: plan.Method, URL: plan.URL, AccessToken: plan.Token, Now: identity.Instant(plan.Now), Keys: keys}
	plan.Proofs = append(proof.Valid(), proof.Cases()...)
	require.Greater(t, len(plan.Tokens), 1000)
	text, err := json.Marshal(plan)
	require.NoError(t, err)
	out := strings.TrimSpace(script(t, interpreter, nil, string(text), "-W", "error", "testdata/sdk_hostile.py"))
	require.True(t, strings.HasPrefix(out, "done "), "%s", out)
}
