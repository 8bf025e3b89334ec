package gateway_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway"
	"github.com/deputy-id/deputy/test/testcert"
	"github.com/deputy-id/deputy/test/testgateway"
)

func TestHTTPRoute(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	config, secret := s.config(t, "allowed_origins: [https://app.example.com]"), writeFile(t, "\ufefffirst\r\n")
	config.Routes[0].SecretHeader = &gateway.SecretConfig{Name: "x-api-key", File: secret, Prefix: "Key "}
	g, _ := testgateway.Run(t, config)
	crm, reader := g.URL()+"/crm", s.agent(t, "crm.read")
	run := func(name string, tool http.HandlerFunc, test func(*testing.T)) {
		s.serve(tool)
		t.Run(name, test)
	}

	run("the tool gets the secret and never the token", nil, func(t *testing.T) {
		response, text := reader.expect(t, 200, "PUT "+crm+`/contacts/a%20b?x=1 {"n": 1}`, "X-Api-Key", "mine", "X_Api_Key", "mine", "Cookie", "a=mine",
			"X-Copy", reader.token, "X-Deputy-User", "mine", "X-Forwarded-For", "mine", "X-HTTP-Method-Override", "mine", "X-Original-URL", "mine")
		require.Equal(t, `PUT /v1/contacts/a%20b?x=1 {"n": 1}`, text)
		headers := s.requests()[0].Header
		require.Equal(t, "Key first", headers.Get("X-Api-Key"))
		require.Equal(t, reader.name, headers.Get(wire.HeaderAgent))
		require.NotContains(t, fmt.Sprint(headers), reader.token)
		require.NotContains(t, fmt.Sprint(headers), "mine")
		require.Equal(t, []string{"allowed success", "allowed success"}, s.records(t, response, 2))
	})
	run("the secret follows its file", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Api-Key") != "Key second" {
			w.WriteHeader(401)
		}
	}, func(t *testing.T) {
		_, text := reader.expect(t, 502, "GET "+crm+"/contacts/1")
		require.Contains(t, text, "secret_header")
		require.NoError(t, os.WriteFile(secret, []byte("second"), 0o600))
		require.Eventually(t, func() bool {
			response, err := reader.send("GET", crm+"/contacts/1", "")
			return err == nil && response.Body.Close() == nil && response.StatusCode == 200
		}, patience, 100*time.Millisecond)
	})
	run("challenges lead to the metadata and the missing scope", nil, func(t *testing.T) {
		metadata, anonymous := g.URL()+"/.well-known/oauth-protected-resource/crm", &agent{http: reader.http}
		response, _ := anonymous.expect(t, 401, "GET "+crm+"/contacts/1")
		require.Equal(t, `Bearer resource_metadata="`+metadata+`"`, response.Header.Get("WWW-Authenticate"))
		_, text := anonymous.expect(t, 200, "GET "+metadata)
		require.Contains(t, text, `"resource":"`+crm+`"`)
		response, _ = anonymous.expect(t, 401, "GET "+crm+"/contacts/1", "Authorization", "Bearer "+reader.token+"x")
		require.Contains(t, response.Header.Get("WWW-Authenticate"), `error="invalid_token"`)
		response, _ = reader.expect(t, 403, "GET "+crm+"/contacts/export")
		require.Regexp(t, `error="insufficient_scope".* scope="crm.read crm.pay"`, response.Header.Get("WWW-Authenticate"))
		require.Equal(t, []string{"denied failure scope-not-allowed"}, s.records(t, response, 1))
		reader.expect(t, 404, "DELETE "+crm+"/contacts/1")
		reader.expect(t, 404, "GET "+crm+"x/contacts/1")
		require.Empty(t, s.requests())
	})
	run("only listed origins may call", nil, func(t *testing.T) {
		reader.expect(t, 403, "GET "+crm+"/contacts/1", "Origin", "https://other.example.com")
		reader.expect(t, 204, "OPTIONS "+crm+"/contacts/1", "Origin", "https://app.example.com", "Access-Control-Request-Method", "PUT")
		response, _ := reader.expect(t, 200, "GET "+crm+"/contacts/1", "Origin", "https://app.example.com")
		require.Equal(t, "https://app.example.com", response.Header.Get("Access-Control-Allow-Origin"))
	})
	run("redirects lead through the gateway, without cookies", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "session=gateway")
		http.Redirect(w, r, "/v1/contacts/2?a=b", http.StatusFound)
	}, func(t *testing.T) {
		response, _ := reader.expect(t, 302, "GET "+crm+"/contacts/1")
		require.Equal(t, crm+"/contacts/2?a=b", response.Header.Get("Location"))
		require.Empty(t, response.Cookies())
		require.Len(t, s.requests(), 1)
	})
	run("a lost response on a reused connection is not retried", func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "lost") {
			panic(http.ErrAbortHandler)
		}
	}, func(t *testing.T) {
		reader.expect(t, 200, "GET "+crm+"/contacts/1")
		reader.expect(t, 502, "GET "+crm+"/contacts/lost", "Idempotency-Key", "1")
		require.Len(t, s.requests(), 2)
	})
	run("a large body passes unchanged", nil, func(t *testing.T) {
		body := strings.Repeat("x", 1<<20)
		_, text := reader.expect(t, 200, "PUT "+crm+"/contacts/1 "+body, "Content-Type", "text/plain")
		require.True(t, text == "PUT /v1/contacts/1 "+body)
	})
	run("policies read arguments from their declared locations", nil, func(t *testing.T) {
		payer := s.agent(t, "crm.pay")
		_, err := s.admin.PatchApplication(t.Context(), "crm", json.RawMessage(`{"arguments":[{"tool":"pay","name":"amount","type":"long"},
			{"tool":"PUT /contacts/{id}","name":"id","type":"long","location":"path"}]}`))
		require.NoError(t, err)
		_, err = s.admin.CreatePolicy(t.Context(), wire.PolicyRequest{
			ID: "limit", Text: `forbid (principal, action == Action::"CallTool", resource) when { context.arguments has amount && context.arguments.amount > 1000 };`,
		}, client.Fenced(patience))
		require.NoError(t, err)
		for _, rest := range []string{` {"amount":5000}`, ` {"amount":"5000"}`, ` {"amount":5000.5}`, ` {"Amount":5000}`, `?amount=5 {}`, `?amount=5000 {"amount":5}`, ` [5000]`} {
			payer.expect(t, 403, "POST "+crm+"/payments"+rest)
		}
		payer.expect(t, 403, "POST "+crm+`/payments {"amount":5000}`, "Content-Type", "text/plain")
		payer.expect(t, 403, "POST "+crm+`/payments amount=5000`, "Content-Type", "application/x-www-form-urlencoded")
		require.Empty(t, s.requests())
		payer.expect(t, 200, "POST "+crm+`/payments {"amount":5}`)
		reader.expect(t, 200, "PUT "+crm+`/contacts/7 {"id":7}`)
		reader.expect(t, 403, "PUT "+crm+`/contacts/7 {"id":8}`)
		reader.expect(t, 200, "PUT "+crm+"/contacts/7 \x00\xff", "Content-Type", "application/octet-stream")
		reader.expect(t, 403, "PUT "+crm+"/contacts/7 <id>8</id>", "Content-Type", "application/xml")
		payer.expect(t, 200, "POST "+crm+`/trial/payments {"amount":5000}`)
	})
	run("report-only mode counts refusals and obeys a stop", nil, func(t *testing.T) {
		reader.expect(t, 200, "GET "+crm+"/trial/contacts/export")
		reader.expect(t, 200, "GET "+crm+"/trial/unlisted")
		_, metrics := reader.expect(t, 200, "GET "+g.OpsURL()+"/metrics")
		for _, reason := range []string{"scope-not-allowed", "unknown-tool", "policy-denied"} {
			require.Contains(t, metrics, `deputy_gateway_would_refuse_total{reason="`+reason+`",route="/crm/trial"} 1`)
		}
		s.kill(t, reader)
		response, _ := reader.expect(t, 401, "GET "+crm+"/trial/contacts/1")
		require.Equal(t, []string{"denied failure revoked"}, s.records(t, response, 1))
	})
}

func TestAStopEndsOpenCallsVisibly(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	g, _ := testgateway.Run(t, s.config(t, ""))
	address, stopped, other, finish := g.URL()+"/crm/files/a", s.agent(t, "crm.read"), s.agent(t, "crm.read"), make(chan struct{})
	begin := func(a *agent, contentType, first string) *http.Response {
		s.serve(stream(contentType, first, finish))
		response := a.open(t, address)
		_, err := io.ReadFull(response.Body, make([]byte, len(first)))
		require.NoError(t, err)
		return response
	}
	untouched := begin(other, "text/plain", "half")
	rests := map[*http.Response]string{
		begin(stopped, "text/plain", "half"):               `^$`,
		begin(stopped, "text/event-stream", "data: ha"):    `^$`,
		begin(stopped, "text/event-stream", "data: 1\n\n"): `^event: error\ndata: .*was stopped.*\n\n$`,
	}
	atTool := s.requests()[0].Context()
	s.serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.CopyN(w, rand.Reader, 1<<30) })
	stopped.open(t, address) // it never reads, and must not delay the receipt

	arrived, waiting := make(chan struct{}), make(chan *http.Response)
	s.serve(func(_ http.ResponseWriter, r *http.Request) { close(arrived); <-r.Context().Done() })
	go func() {
		response, _ := stopped.send("GET", address, "")
		waiting <- response
	}()
	<-arrived

	require.EqualValues(t, 5, s.kill(t, stopped).Ended)
	require.Eventually(t, func() bool { return atTool.Err() != nil }, patience, time.Millisecond)
	require.Equal(t, 403, (<-waiting).StatusCode)
	for response, expected := range rests {
		text, err := io.ReadAll(response.Body)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.Regexp(t, expected, string(text))
		require.Equal(t, "allowed failure stopped", s.records(t, response, 2)[1])
	}
	close(finish)
	text, err := io.ReadAll(untouched.Body)
	require.NoError(t, err)
	require.Equal(t, "rest", string(text))
}

func TestLimitsAndShutdown(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	g, stop := testgateway.Run(t, s.config(t, "limits: {open_calls: 3, open_calls_per_caller: 1}\ntimeouts: {shutdown: 1m}"))
	address, a, b, c, finish := g.URL()+"/crm/files/a", s.agent(t, "crm.read"), s.agent(t, "crm.read"), s.agent(t, "crm.read"), make(chan struct{})
	s.serve(stream("text/plain", "first ", finish))
	running := a.open(t, address)
	a.expect(t, 429, "GET "+address)
	b.open(t, address)
	s.serve(stream("text/event-stream", "", finish))
	listening := s.agent(t, "crm.read").open(t, address)
	refused, _ := c.expect(t, 503, "GET "+address)
	require.Equal(t, "overloaded", refused.Header.Get("X-Deputy-Refusal"))

	go stop()
	event, _ := io.ReadAll(listening.Body)
	require.Contains(t, string(event), "shutting down", "a listening stream does not delay the shutdown")
	require.Eventually(t, func() bool {
		response, err := a.send("GET", g.OpsURL()+"/readyz", "")
		return err == nil && response.Body.Close() == nil && response.StatusCode == 503
	}, patience, 10*time.Millisecond)
	require.EqualValues(t, 1, s.kill(t, b).Ended, "a stop applies during the shutdown")
	_, text := c.expect(t, 503, "GET "+address)
	require.Contains(t, text, "shutting down")
	close(finish)
	body, err := io.ReadAll(running.Body)
	require.NoError(t, err)
	require.Equal(t, "first rest", string(body))
	stop()
	require.Equal(t, "allowed success", s.records(t, running, 2)[1])
}

func TestTLSOnBothSidesAndSilentTools(t *testing.T) {
	t.Parallel()
	s, authority := newSite(t), testcert.New(t)
	secure := httptest.NewTLSServer(s)
	defer secure.Close()
	config := s.config(t, "timeouts: {idle: 2s}")
	chain, key := authority.Pair(t, "gateway", time.Now().Add(time.Hour))
	config.TLSCert, config.TLSKey = writeFile(t, chain), writeFile(t, key)
	config.Routes[0].Upstream, config.Routes[0].CAFile = secure.URL, writeFile(t, testcert.Encode(secure.Certificate()))
	config.Routes[1].Upstream = secure.URL
	g, _ := testgateway.Run(t, config)
	a, roots := s.agent(t, "crm.read"), x509.NewCertPool()
	roots.AddCert(authority.Certificate)
	a.http.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}

	require.Regexp(t, "^https:", g.URL())
	a.expect(t, 200, "GET "+g.URL()+"/crm/files/a")
	a.expect(t, 503, "GET "+g.URL()+"/crm/trial/files/a") // this route does not trust the tool's certificate
	s.serve(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	a.expect(t, 504, "GET "+g.URL()+"/crm/files/a")
}
