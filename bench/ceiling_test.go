package bench

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/bench/load"
)

var testSizes = CeilingOptions{Kinds: []string{ceilingEmpty, ceilingSign, ceilingVerify, ceilingLookup}, BodyBytes: 900, TokenBytes: 690}

// testCeilings serves all ceilings, and checks that they end with their input.
func testCeilings(t *testing.T, tokens ...string) (addresses map[string]string) {
	t.Helper()
	child, parent := net.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- ServeCeilings(context.Background(), testSizes, child, child) }()
	require.NoError(t, json.NewEncoder(parent).Encode(tokens))
	require.NoError(t, json.NewDecoder(parent).Decode(&addresses))
	require.Len(t, addresses, len(testSizes.Kinds))
	t.Cleanup(func() {
		require.NoError(t, parent.Close())
		select {
		case err := <-ended:
			require.NoError(t, err)
		case <-time.After(stopTimeout):
			require.Fail(t, "the ceilings outlived their parent")
		}
	})
	return addresses
}

func ask(t *testing.T, address string, request []byte) (status int, body []byte) {
	t.Helper()
	c := load.Conn{Node: load.Node{Address: address}, Timeout: 2 * raftApplyTimeout}
	defer c.Close()
	r, err := c.Do(t.Context(), request)
	require.NoError(t, err)
	return r.Status, r.Body
}

func introspection(token string) []byte {
	return assemble(new(load.Call), post(introspectPath, formHeader), "token=", token)
}

func TestCeilingsAnswerAsManyBytesAsAsked(t *testing.T) {
	s := testCeilings(t, goodToken())
	for kind, address := range s {
		status, body := ask(t, address, introspection(goodToken()))
		require.Equal(t, 200, status, kind)
		require.Len(t, body, testSizes.BodyBytes, kind)
		require.True(t, json.Valid(body), kind)
	}
}

// goodToken is signed by the ceilings' own key.
func goodToken() string {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{7}, ed25519.SeedSize))
	return "header.claims." + rawURL(ed25519.Sign(key, []byte("header.claims")))
}

func TestTheSigningCeilingReallySigns(t *testing.T) {
	s := testCeilings(t)

	_, body := ask(t, s[ceilingSign], get("/"))

	var answer struct {
		AccessToken string `json:"access_token"`
	}
	require.NoError(t, json.Unmarshal(body, &answer))
	require.Len(t, answer.AccessToken, testSizes.TokenBytes)
	input, signature, found := strings.Cut(answer.AccessToken, ".")
	require.True(t, found)
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{7}, ed25519.SeedSize))
	require.Equal(t, rawURL(ed25519.Sign(key, []byte(input))), signature)
}

func TestTheLookupCeilingKnowsOnlyItsTokens(t *testing.T) {
	s := testCeilings(t, "known.1", "known.2")
	for token, want := range map[string]int{"known.1": 200, "known.2": 200, "unknown": 404} {
		status, _ := ask(t, s[ceilingLookup], introspection(token))
		require.Equal(t, want, status, token)
	}
	status, _ := ask(t, s[ceilingLookup], get("/"))
	require.Equal(t, 400, status)
}

func TestTheBareSignatureIsTimed(t *testing.T) {
	s := testCeilings(t)
	rate, err := fetchSignRate(t.Context(), s[ceilingEmpty], 20*time.Millisecond)
	require.NoError(t, err)
	require.Greater(t, rate, 100.0)
}

func TestCeilingsRefuseWhatTheyCannotDo(t *testing.T) {
	for name, o := range map[string]CeilingOptions{
		"no kind":      {BodyBytes: 300, TokenBytes: 690},
		"unknown kind": {Kinds: []string{"glass"}, BodyBytes: 300, TokenBytes: 690},
		"tiny body":    {Kinds: testSizes.Kinds, BodyBytes: 3, TokenBytes: 690},
		"huge body":    {Kinds: testSizes.Kinds, BodyBytes: load.MaxResponseBytes, TokenBytes: 690},
		"tiny token":   {Kinds: testSizes.Kinds, BodyBytes: 300, TokenBytes: 10},
	} {
		t.Run(name, func(t *testing.T) {
			require.Error(t, ServeCeilings(t.Context(), o, strings.NewReader("[]"), io.Discard))
		})
	}
}

func rawURL(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

func TestTheVerifyingCeilingReallyVerifies(t *testing.T) {
	s := testCeilings(t)
	good := goodToken()
	for token, want := range map[string]int{
		good: 200, "header.claimz" + good[len("header.claims"):]: 403, "header.claims": 400, "": 400,
		good[:len(good)-3] + "!!!": 400,
	} {
		status, _ := ask(t, s[ceilingVerify], introspection(token))
		require.Equal(t, want, status, token)
	}
}
