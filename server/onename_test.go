package server_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/test/testcluster"
)

// balancer stands for one name in front of all nodes: each request goes to the next one.
type balancer struct {
	nodes []string
	turn  atomic.Int64
	last  *http.Request // that succeeded
	body  []byte
}

func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	answer, err := b.send(b.nodes[int(b.turn.Add(1))%len(b.nodes)], r, body)
	if err == nil && answer.StatusCode == http.StatusOK {
		b.last, b.body = r.Clone(context.WithoutCancel(r.Context())), body
	}
	return answer, err
}

func (b *balancer) send(node string, r *http.Request, body []byte) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host, r.Body = strings.TrimPrefix(node, "http://"), io.NopCloser(bytes.NewReader(body))
	return http.DefaultTransport.RoundTrip(r)
}

// requireUsedUp sends the last request again, to every node.
func (b *balancer) requireUsedUp(t *testing.T, says string) {
	t.Helper()
	for _, node := range b.nodes {
		answer, err := b.send(node, b.last, b.body)
		require.NoError(t, err)
		text, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Contains(t, string(text), says, "%s: %s", node, answer.Status)
		require.Contains(t, string(text), "has been used", node)
	}
}

func TestClusterBehindOneNameTakesEachSignatureOnce(t *testing.T) {
	t.Parallel()
	c := testcluster.New(t, 3)
	c.AwaitVoters(3)
	f := seed(t, c)
	key, err := client.NewKey()
	require.NoError(t, err)
	admin := c.Client()
	_, err = admin.CreateAgentCredential(t.Context(), f.agent.ID, wire.CredentialRequest{JWKS: key.JWK()})
	require.NoError(t, err)
	byKey := client.Credentials{ID: f.agent.ID, Key: key}

	all := &balancer{nodes: []string{c.URL(0), c.URL(1), c.URL(2)}}
	cl, err := client.New(client.Options{Addresses: []string{"http://deputy.example.com"}, Transport: all})
	require.NoError(t, err)
	cl.Observe(c.Index())
	mint := func(who client.Credentials, o client.TokenOptions) *wire.Token {
		t.Helper()
		for range 10 {
			token, err := cl.MintToken(t.Context(), who, o)
			if err == nil {
				return token
			}
			// Where the machine is so busy that nodes don't answer each other in time, a client gets another nonce.
			require.ErrorContains(t, err, "nonce")
		}
		require.FailNow(t, "no token")
		return nil
	}
	for range 12 {
		mint(byKey, client.TokenOptions{})
		all.requireUsedUp(t, "invalid_client")

		require.Equal(t, "DPoP", mint(f.agent, client.TokenOptions{Bind: key}).TokenType)
		all.requireUsedUp(t, "invalid_dpop_proof")
	}

	// A client that knows a node by its own address names that.
	for i := range 3 {
		answer, err := http.PostForm(c.URL(i)+"/oauth2/token", url.Values{
			"grant_type": {"client_credentials"}, "client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
			"client_assertion": {key.Assertion(f.agent.ID, c.URL(i), time.Now())},
		})
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, 200, answer.StatusCode)
	}

	// One node goes, whose nonces clients may still have, and comes back without its memory.
	mint(byKey, client.TokenOptions{Bind: key})
	c.Stop(2)
	all.nodes = all.nodes[:2]
	for range 4 {
		mint(byKey, client.TokenOptions{Bind: key})
	}
	c.Restart(2)
	all.nodes = append(all.nodes, c.URL(2))
	all.requireUsedUp(t, "invalid_client")
	mint(byKey, client.TokenOptions{Bind: key})
}
