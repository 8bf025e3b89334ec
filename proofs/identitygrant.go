package proofs

import (
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/identity"
)

// MaxGrantLifetime is the longest from now to exp of an identity assertion grant, and so how long its jti is remembered.
const MaxGrantLifetime = 10 * time.Minute

// maxGrantResources bounds the resources of a grant.
const maxGrantResources = 16

// IdentityGrantRules say what an identity assertion authorization grant must be (ID-JAG,
// draft-ietf-oauth-identity-assertion-authz-grant): the word of a company's identity provider that a client may act for one of
// its users here.
type IdentityGrantRules struct {
	Issuer   string // what iss must be, to the letter
	Audience string // this server's own issuer: the only value that aud may have
	ClientID string // the client that has proved itself
}

// IdentityGrant is one that held.
type IdentityGrant struct {
	Issuer, Subject, Email, ClientID, JTI string
	Scopes                                identity.Scopes // the most that may be granted; "": it does not say
	Resources                             []string        // what the token may be for; none: it does not say
	Confirmation                          string          // thumbprint of the key whose holder may use the grant; "": any
	IssuedAt, Expires                     identity.Instant
}

// Use is what its use is remembered by.
func (g *IdentityGrant) Use() Use {
	return Use{Key: ReplayKey("identity grant", g.Issuer, g.JTI), Until: g.Expires.Add(Skew), Issued: g.IssuedAt}
}

var identityGrantUse = &use{
	what: "identity assertion grant", maxBytes: MaxIDTokenBytes, types: []string{"oauth-id-jag+jwt"}, typed: true, thumbprints: true,
	required: claimIssuer | claimSubject | claimAudience | claimExpires | claimIssuedAt | claimJTI,
}

type grantClaims struct {
	claims
	clientID, email, scope, confirmation string
	unverified                           bool // the issuer says that it has not verified the address
	resources                            []string
}

// IdentityGrantIssuer reads who claims to have issued a grant WITHOUT VERIFYING IT, so that the issuer's rules and keys can be
// looked up. Errors are *Error.
func IdentityGrantIssuer(token []byte) (issuer string, err error) {
	var t compact
	var c grantClaims
	if err := readIdentityGrant(token, &t, &c); err != nil {
		return "", err
	}
	return c.issuer, nil
}

func readIdentityGrant(token []byte, t *compact, c *grantClaims) error {
	if err := c.parse(token, t, identityGrantUse, c.read); err != nil {
		return err
	}
	switch {
	case c.clientID == "":
		return refuse(ReasonMissing, `claim "client_id" is missing`)
	case len(c.subject) > MaxSubject || !printable(c.subject):
		return refuse(ReasonSubject, `"sub" must have 1 to %d characters of ASCII`, MaxSubject)
	}
	return nil
}

func (c *grantClaims) read(name string, s scanner) {
	switch name {
	case "client_id":
		c.clientID = s.claim(name)
	case "scope":
		c.scope = s.claim(name)
	case "email":
		if c.email = s.claim(name); len(c.email) > MaxEmail {
			s.fail(`"email" has %d bytes; at most %d are allowed`, len(c.email), MaxEmail)
		}
	case "email_verified":
		c.unverified = !s.verified()
	case "resource":
		c.readResources(s)
	case "cnf":
		c.readConfirmation(s)
	case "authorization_details", "tenant", "aud_tenant":
		// Each narrows what was granted, in ways that are not known here: to pass over one would widen it.
		s.refuse(ReasonType, "claim %q is not supported", name)
	default:
		s.Skip()
	}
}

func (c *grantClaims) readResources(s scanner) {
	if s.Peek() != '[' {
		c.resources = []string{s.claim("resource")}
		return
	}
	for s.Array(); s.More(); {
		if len(c.resources) == maxGrantResources {
			s.fail(`"resource" has more than %d values`, maxGrantResources)
			return
		}
		c.resources = append(c.resources, s.claim("resource"))
	}
}

// readConfirmation takes a key's thumbprint (RFC 9449 section 6.1) and no other kind of confirmation.
func (c *grantClaims) readConfirmation(s scanner) {
	for s.Object(); s.More(); {
		name := s.Text()
		if name != "jkt" {
			s.fail(`"cnf" may hold "jkt" only`)
			return
		}
		c.confirmation = s.claim(name)
	}
	if c.confirmation == "" {
		s.fail(`"cnf" must hold "jkt"`)
	}
}

// Verify checks the grant against the issuer's keys. Whether its jti has been used is left to Use. Errors are *Error.
func (r *IdentityGrantRules) Verify(token []byte, now identity.Instant, keys *Keys) (*IdentityGrant, error) {
	var t compact
	var c grantClaims
	if err := readIdentityGrant(token, &t, &c); err != nil {
		return nil, err
	}
	if c.issuer != r.Issuer {
		return nil, refuse(ReasonIssuer, `"iss" must be %q`, r.Issuer)
	}
	if _, _, err := t.verify([]*Keys{keys}); err != nil {
		return nil, err
	}
	switch {
	case c.audience != 1 || c.audiences[0] != r.Audience:
		return nil, refuse(ReasonAudience, `"aud" must be %q and nothing else`, r.Audience)
	case c.clientID != r.ClientID:
		return nil, refuse(ReasonParty, `"client_id" is not the requesting client`)
	}
	if err := c.inTime(now); err != nil {
		return nil, err
	}
	if instant(c.expires) > now.Add(MaxGrantLifetime+Skew) {
		return nil, refuse(ReasonLifetime, `"exp" may be at most %s ahead`, MaxGrantLifetime)
	}
	scopes, err := identity.ParseScopes(c.scope)
	if err != nil {
		return nil, malformed(`"scope" %v`, err)
	}
	g := &IdentityGrant{
		Issuer: c.issuer, Subject: c.subject, ClientID: c.clientID, JTI: c.jti, Scopes: scopes, Resources: slices.Clone(c.resources),
		Confirmation: c.confirmation, IssuedAt: instant(c.issuedAt), Expires: instant(c.expires),
	}
	if !c.unverified {
		g.Email = strings.Clone(c.email)
	}
	return g, nil
}
