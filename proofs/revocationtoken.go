package proofs

import "github.com/deputy-id/deputy/identity"

// RevocationTokenRules say what the token must be by which an identity provider proves itself when it asks to end a user's
// sessions (global-token-revocation+jwt).
type RevocationTokenRules struct {
	Issuer    string   // what iss must be, to the letter
	Audiences []string // of this server; aud must contain one
}

var revocationUse = &use{
	what: "revocation token", maxBytes: MaxAssertionBytes, types: []string{"global-token-revocation+jwt"}, typed: true, thumbprints: true,
	required: claimIssuer | claimAudience | claimExpires | claimIssuedAt | claimJTI,
}

// RevocationTokenIssuer reads who claims to have made one WITHOUT VERIFYING IT, so that the issuer's keys can be looked up.
// Errors are *Error.
func RevocationTokenIssuer(token []byte) (issuer string, err error) {
	var t compact
	var c claims
	if err := c.parse(token, &t, revocationUse, nil); err != nil {
		return "", err
	}
	return c.issuer, nil
}

// Verify checks the token against the issuer's keys. What it returns is to be used once. Errors are *Error.
func (r *RevocationTokenRules) Verify(token []byte, now identity.Instant, keys *Keys) (*Assertion, error) {
	var t compact
	var c claims
	if err := c.parse(token, &t, revocationUse, nil); err != nil {
		return nil, err
	}
	if c.issuer != r.Issuer {
		return nil, refuse(ReasonIssuer, `"iss" must be %q`, r.Issuer)
	}
	key, _, err := t.verify([]*Keys{keys})
	if err != nil {
		return nil, err
	}
	if !c.among(r.Audiences) {
		return nil, refuse(ReasonAudience, `"aud" must be one of %q`, r.Audiences)
	}
	if err := c.inTime(now); err != nil {
		return nil, err
	}
	if instant(c.expires) > now.Add(MaxGrantLifetime+Skew) {
		return nil, refuse(ReasonLifetime, `"exp" may be at most %s ahead`, MaxGrantLifetime)
	}
	return &Assertion{ClientID: c.issuer, JTI: c.jti, IssuedAt: instant(c.issuedAt), Expires: instant(c.expires), Key: key}, nil
}
