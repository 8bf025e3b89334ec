package faults

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
)

// providerGround lets nodes reach the test's identity provider.
type providerGround struct{ loopback }

func (g providerGround) place(t *testing.T, n *node) {
	g.loopback.place(t, n)
	n.keys = "outbound: {allow: [127.0.0.1/32], allow_http: [127.0.0.1/32]}"
}

// startEchoProvider starts an identity provider whose code is the user's address and the nonce. It returns the issuer.
func startEchoProvider(t *testing.T) string {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	type object = map[string]any
	encode := base64.RawURLEncoding.EncodeToString
	marshal := func(o object) []byte {
		text, err := json.Marshal(o)
		assert.NoError(t, err)
		return text
	}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		issuer, user, now := "http://"+r.Host, r.FormValue("code"), time.Now().Unix()
		body := object{"issuer": issuer, "authorization_endpoint": issuer + "/authorize", "token_endpoint": issuer + "/token", "jwks_uri": issuer + "/keys"}
		switch r.URL.Path {
		case "/keys":
			body = object{"keys": []object{{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": encode(public)}}}
		case "/token":
			claims := object{"iss": issuer, "aud": "deputy", "sub": user, "email": user, "email_verified": true, "nonce": user, "iat": now, "exp": now + 600}
			signed := encode(marshal(object{"alg": "EdDSA", "kid": "1"})) + "." + encode(marshal(claims))
			body = object{"access_token": "unused", "token_type": "Bearer", "id_token": signed + "." + encode(ed25519.Sign(private, []byte(signed)))}
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(marshal(body)) // the node may have been killed
	}))
	t.Cleanup(provider.Close)
	return provider.URL
}

// lossyBalancer sends each request to a random node, and loses a tenth of the responses with a code or token.
type lossyBalancer struct {
	http.Transport
	hosts []string

	secrets       sync.Map // by request body
	lost, changed atomic.Int64
}

func (b *lossyBalancer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = b.hosts[rand.IntN(len(b.hosts))]
	switch r.URL.Path {
	case "/oauth2/token":
		r.Header.Del(wire.HeaderIndex) // OAuth libraries don't send it
	case "/api/v1/me/consents":
	default:
		return b.Transport.RoundTrip(r)
	}
	request, err := readAgain(&r.Body)
	if err != nil {
		return nil, err
	}
	response, err := b.Transport.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusOK {
		return response, err
	}
	var result struct {
		Redirect string `json:"redirect"`
		Token    string `json:"refresh_token"`
	}
	body, err := readAgain(&response.Body)
	if err := errors.Join(err, json.Unmarshal(body, &result)); err != nil {
		return nil, err
	}
	if first, _ := b.secrets.LoadOrStore(string(request), result); first != result {
		b.changed.Add(1)
	}
	if rand.IntN(10) == 0 {
		b.lost.Add(1)
		return nil, errors.New("the response was lost")
	}
	return response, nil
}

// readAgain reads a body and replaces it with a copy.
func readAgain(body *io.ReadCloser) ([]byte, error) {
	defer (*body).Close()
	text, err := io.ReadAll(*body)
	*body = io.NopCloser(bytes.NewReader(text))
	return text, err
}
