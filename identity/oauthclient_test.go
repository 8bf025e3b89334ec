package identity

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRedirectsMatchExactlyExceptForLoopbackPorts(t *testing.T) {
	c := OAuthClient{MaxConsentSeconds: 60, RedirectURIs: []string{
		"http://localhost/cb", "http://[::1]:80/cb", "https://example.com/cb?a=1", "editor://app/cb", "com.example.app:/cb",
	}}
	require.NoError(t, c.Validate())
	for _, uri := range append(c.RedirectURIs, "http://localhost:4000/cb", "http://[::1]/cb") {
		require.True(t, c.AllowsRedirect(uri), uri)
	}
	for _, uri := range []string{
		"", "http://127.0.0.1/cb", "http://localhost/cb/", "http://localhost/cb?a", "http://localhost/cb#", "http://localhost:1@example.com/cb",
		"http://localhost.example.com/cb", "https://example.com:444/cb?a=1", "https://EXAMPLE.com/cb?a=1", "editor://app:1/cb",
	} {
		require.False(t, c.AllowsRedirect(uri), uri)
	}
	for _, uri := range []string{"/cb", "http://example.com/cb", "JavaScript://x/y", "data:text/html,x", "https://*.example.com/", "https:///cb", "https://example.com/?code=1"} {
		c.RedirectURIs = []string{uri}
		require.Error(t, c.Validate(), uri)
	}
	for _, uri := range []string{"http://example.com/c", "https://example.com/", "https://example.com/a/../c", "https://u@example.com/c"} {
		require.Error(t, ValidClientURL(uri), uri)
	}
}

func TestStoredChainYieldsNoUsableToken(t *testing.T) {
	c := RefreshChain{ID: NewID(PrefixCredential, 1, [10]byte{}), Secret: []byte("secret"), Step: 1, Used: []Instant{1}}
	code, forged := c.Code([]byte("seed")), c.Code([]byte("guess"))
	c.Hash = c.Next(code).Hash()
	require.True(t, c.Issued(code) && c.Issued(c.Next(code)))
	require.False(t, c.Issued(forged) || c.Issued(c.Next(forged)))
	for i := range code.Text() {
		changed := []byte(code.Text())
		changed[i] ^= 1
		token, ok := ParseRefreshToken(string(changed))
		require.False(t, ok && c.Issued(token), i)
	}
	clean, _ := Redact(code.Text())
	require.Equal(t, Redacted, clean)
}
