package proofs

import (
	"time"

	"github.com/deputy-id/deputy/identity"
)

// Bounds of client assertions.
const (
	// MaxAssertionBytes bounds a client assertion. One by an RSA key of 4096 bits has about 1,200 bytes.
	MaxAssertionBytes = 4 << 10
	// MaxAssertionLifetime is the longest from now, and from iat, to exp: so long must its jti be remembered.
	MaxAssertionLifetime = 5 * time.Minute
	// MaxJTI bounds a jti in bytes.
	MaxJTI = 128
)

// Skew is how far the clock of a token's issuer may be from this one, in either direction.
const Skew = 30 * time.Second

// AssertionRules say what a client assertion (RFC 7523 section 2.2; private_key_jwt of OpenID Connect Core section 9)
// must be.
type AssertionRules struct {
	// ClientID is who must have made it: what AssertionClient returned, or the client_id of the request.
	ClientID string
	// Audiences are the names of this server; aud must contain one: its issuer, and the URLs of its endpoints.
	Audiences []string
}

// Assertion is a client assertion that held.
type Assertion struct {
	ClientID string
	JTI      string
	IssuedAt identity.Instant
	Expires  identity.Instant
	Key      *Key // that signed it
	Set      int  // the place among the sets of keys that Verify was given
}

// assertionUse: clients hardly ever set a typ but "JWT", and may set the one that keeps assertions apart from all
// other tokens (draft-ietf-oauth-rfc7523bis).
var assertionUse = &use{
	what: "client assertion", maxBytes: MaxAssertionBytes, types: []string{"JWT", "jwt", "client-authentication+jwt"},
	// RFC 7523 section 3 does not require iat. Here it determines which nodes can know about an earlier use.
	required: claimIssuer | claimSubject | claimAudience | claimExpires | claimIssuedAt | claimJTI,
	// These mark an ID token, a DPoP proof, a logout token, or one of our own.
	foreign: []string{"nonce", "azp", "at_hash", "c_hash", "s_hash", "htm", "htu", "ath", "events", "anc"},
}

// AssertionClient reads which client an assertion is about WITHOUT VERIFYING IT, so that the client's keys can be
// looked up. Errors are *Error, the same ones that Verify gives.
func AssertionClient(token []byte) (clientID string, err error) {
	var t compact
	var c claims
	if err := readAssertion(token, &t, &c); err != nil {
		return "", err
	}
	return c.subject, nil
}

// readAssertion reads all that can be known without a key.
func readAssertion(token []byte, t *compact, c *claims) error {
	if err := c.parse(token, t, assertionUse, nil); err != nil {
		return err
	}
	switch {
	case c.issuer != c.subject:
		return refuse(ReasonIssuer, `"iss" and "sub" must both be the client's id`)
	case identity.ValidName(c.subject) != nil:
		return refuse(ReasonSubject, `"sub" is not a valid client id`)
	}
	return nil
}

// Verify checks the assertion against the client's keys: the sets of all its credentials. Whether its jti has been
// seen is left to Memory. Errors are *Error.
func (r *AssertionRules) Verify(token []byte, now identity.Instant, keys ...*Keys) (*Assertion, error) {
	var t compact
	var c claims
	if err := readAssertion(token, &t, &c); err != nil {
		return nil, err
	}
	if c.subject != r.ClientID {
		return nil, refuse(ReasonSubject, `"iss" and "sub" are not the requesting client`)
	}
	key, set, err := t.verify(keys)
	if err != nil {
		return nil, err
	}
	if !c.among(r.Audiences) {
		return nil, refuse(ReasonAudience, `"aud" must be one of %s`, anyOf(r.Audiences))
	}
	if err := c.asAssertionInTime(now); err != nil {
		return nil, err
	}
	return &Assertion{
		ClientID: c.subject, JTI: c.jti, IssuedAt: instant(c.issuedAt), Expires: instant(c.expires), Key: key, Set: set,
	}, nil
}

func (c *claims) asAssertionInTime(now identity.Instant) error {
	if err := c.inTime(now); err != nil {
		return err
	}
	switch expires := instant(c.expires); {
	case expires > now.Add(MaxAssertionLifetime+Skew):
		return refuse(ReasonLifetime, `"exp" may be at most %s ahead`, MaxAssertionLifetime)
	case expires > instant(c.issuedAt).Add(MaxAssertionLifetime):
		return refuse(ReasonLifetime, `"exp" may be at most %s after "iat"`, MaxAssertionLifetime)
	}
	return nil
}

// Use is what the use of the assertion is remembered by.
func (a *Assertion) Use() Use {
	return Use{Key: ReplayKey("assertion", a.ClientID, a.JTI), Until: a.Expires.Add(Skew), Issued: a.IssuedAt}
}
