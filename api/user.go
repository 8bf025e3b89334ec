package api

import (
	"errors"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/proofs"
)

// User is a person authenticated by an identity provider.
type User struct {
	assertion []byte // the text of an identity assertion grant; it ends with the request
	Principal string
	Issuer    string // iss_… of their issuer
	token     *proofs.IDToken
	Grant     *proofs.IdentityGrant // of a user who is named by one in place of an ID token
	Account   *identity.Account     // as of their latest sign-in; may be nil
	person    string
	lapsed    []identity.Role
}

// caller has the audit trail tell a user's own doing from what was done on the word of their identity provider.
func (u *User) caller() caller { return caller{User: u, Credential: u.Issuer, person: u.person} }

// Allows reports whether the agent may act for the user by this token (RFC 8693 section 4.4).
func (u *User) Allows(issuer, agent string) bool {
	if u.Grant != nil {
		return u.Grant.ClientID == agent
	}
	return u.token == nil || u.token.MayAct == nil || u.token.MayAct.Allows(issuer, agent)
}

// ProveUser verifies an ID token of a trusted issuer (OpenID Connect Core section 3.1.3.7). Refusals say why: whoever
// shows the token has it anyway, and has to mend something.
func (a *API) ProveUser(c *Call, token []byte, nonce string) (User, error) {
	c.consulted = true
	name, err := proofs.IDTokenIssuer(token)
	if err != nil {
		return User{}, badIDToken(err)
	}
	issuer, ok := c.view.TrustedIssuerByURL(name)
	if !ok {
		return User{}, identity.Errorf(identity.CodeSubjectInvalid, "the ID token is of an issuer that is not trusted").
			WithHint("an admin adds it with `deputy trusted-issuer add`")
	}
	id, err := a.verifyIDToken(c, issuer, token, proofs.IDTokenRules{Audiences: issuer.Clients, Nonce: nonce})
	if err != nil {
		return User{}, badIDToken(err)
	}
	who := User{Principal: id.Subject, token: id, Issuer: issuer.ID}
	if issuer.Principal == identity.ClaimEmail {
		if who.Principal, err = id.VerifiedEmail(); err != nil {
			return User{}, badIDToken(err)
		}
	}
	if err := mayName(issuer, who.Principal); err != nil {
		return User{}, err
	}
	return c.followLink(who, issuer.Issuer, id.Subject)
}

// verifyIDToken completes the rules with those of the issuer.
func (a *API) verifyIDToken(c *Call, issuer *identity.TrustedIssuer, token []byte, rules proofs.IDTokenRules) (id *proofs.IDToken, err error) {
	var keys keySets
	if err := a.addKeys(&keys, issuer.Keys, sourceOf(issuer)); err != nil {
		return nil, err
	}
	rules.Issuer, rules.MaxAge = issuer.Issuer, time.Duration(issuer.MaxAge)*time.Second
	err = a.verifyWithKeys(&keys, func(sets []*proofs.Keys) (err error) {
		id, err = rules.Verify(token, c.now, sets[0])
		return err
	})
	return id, err
}

// followLink applies what sign-ins have recorded. A linked account stays the same person under any address, and another
// account of that issuer cannot use their addresses.
func (c *Call) followLink(who User, issuer, subject string) (User, error) {
	if holder, ok := c.view.AccountHolder(issuer, subject); ok {
		if !c.view.SamePerson(holder.ID, who.Principal) {
			who.Principal = holder.ID
		}
		who.Account = &holder.Link.Account
	} else if p, ok := c.view.Principal(who.Principal); ok && p.Link != nil && p.Link.Account.Issuer == issuer {
		return User{}, AccountWaiting(p.ID)
	}
	who.person = c.view.PersonOf(who.Principal)
	return who, nil
}

// AccountWaiting refuses an account whose address is linked to another one.
func AccountWaiting(address string) error {
	return identity.Errorf(identity.CodeAccountWaiting, "%s belongs to another account at the identity provider", address).
		WithHint("after you have tried to sign in, an admin can decide: deputy principal link %s", address)
}

// unauthenticated turns a refused ID token into a 401.
func unauthenticated(err error) error {
	if refusal, ok := errors.AsType[*identity.Error](err); ok && refusal.Code == identity.CodeSubjectInvalid {
		return identity.Errorf(identity.CodeUnauthenticated, "%s", refusal.Message).WithHint("%s", refusal.Hint)
	}
	return err
}

// identifyTokenOrUser recognizes an ID token by its two dots.
func (c *Call) identifyTokenOrUser() error {
	if _, token := Authorization(c.ctx); strings.Count(TextOf(token), ".") == 2 {
		return c.identifyUser()
	}
	return c.identifyToken()
}

// mayName refuses a user outside the issuer's domains.
func mayName(issuer *identity.TrustedIssuer, principal string) error {
	if err := identity.ValidPrincipal(principal); err != nil {
		return identity.Errorf(identity.CodeSubjectInvalid, "the %s of the ID token %v", issuer.Principal, err)
	}
	if !issuer.MayName(principal) {
		return identity.Errorf(identity.CodeSubjectInvalid, "the issuer is not trusted for addresses of this domain").
			WithHint("an admin lists the domains of an issuer when it is added")
	}
	return nil
}

// sourceOf is where an issuer publishes its keys.
func sourceOf(t *identity.TrustedIssuer) outbound.Source {
	if t.KeysURI != "" {
		return outbound.Source{JWKSURI: t.KeysURI}
	}
	return outbound.Source{Issuer: t.Issuer}
}

func badIDToken(err error) error {
	var refused *proofs.Error
	if !errors.As(err, &refused) {
		return err
	}
	return identity.Errorf(identity.CodeSubjectInvalid, "the ID token is not good: %s", refused.Detail)
}

// identifyUser reads a sign-in or an ID token. From another node it may be an identity assertion grant.
func (c *Call) identifyUser() error {
	if c.presentsSignIn() {
		return c.identifyToken()
	}
	scheme, token := Authorization(c.ctx)
	if !EqualFold(scheme, "bearer") || len(token) == 0 {
		return identity.Errorf(identity.CodeUnauthenticated, "the request has no ID token").
			WithHint("send Authorization: Bearer <ID token of a trusted issuer>")
	}
	if _, err := proofs.IdentityGrantIssuer(token); err == nil && c.origin != nil {
		return c.identifyGrantor()
	}
	who, err := c.api.ProveUser(c, token, "")
	if err != nil {
		return unauthenticated(err)
	}
	c.caller = who.caller()
	return nil
}

// ProveGrant verifies a grant for an agent, and finds the user that it names.
func (a *API) ProveGrant(c *Call, assertion []byte, agent string) (User, error) {
	c.consulted = true
	name, err := proofs.IdentityGrantIssuer(assertion)
	if err != nil {
		return User{}, BadIdentityGrant(err)
	}
	issuer, ok := c.view.TrustedIssuerByURL(name)
	if !ok || !issuer.IdentityGrants {
		return User{}, BadIdentityGrant(&proofs.Error{Reason: proofs.ReasonIssuer, Detail: "its issuer is not trusted with such grants; an admin adds it with `deputy trusted-issuer add --identity-grants`"})
	}
	var keys keySets
	if err := a.addKeys(&keys, issuer.Keys, sourceOf(issuer)); err != nil {
		return User{}, err
	}
	who := User{Issuer: issuer.ID, assertion: assertion}
	err = a.verifyWithKeys(&keys, func(sets []*proofs.Keys) (err error) {
		rules := proofs.IdentityGrantRules{Issuer: issuer.Issuer, Audience: c.view.Settings().Issuer, ClientID: agent}
		who.Grant, err = rules.Verify(assertion, c.now, sets[0])
		return err
	})
	if err != nil {
		return User{}, BadIdentityGrant(err)
	}
	who.Principal = who.Grant.Subject
	if issuer.Principal == identity.ClaimEmail {
		if who.Principal = who.Grant.Email; who.Principal == "" {
			return User{}, BadIdentityGrant(&proofs.Error{Reason: proofs.ReasonSubject, Detail: `it has no verified "email", by which this issuer's users are named`})
		}
	}
	if err := mayName(issuer, who.Principal); err != nil {
		return User{}, err
	}
	return c.followLink(who, issuer.Issuer, who.Grant.Subject)
}

// BadIdentityGrant is what RFC 7523 section 3.1 answers to an assertion that is not good.
func BadIdentityGrant(err error) error {
	var refused *proofs.Error
	if !errors.As(err, &refused) {
		return err
	}
	return OAuthError("invalid_grant", identity.Errorf(identity.CodeSubjectInvalid, "the identity assertion grant is not good: %s", refused.Detail))
}

// identifyGrantor finds the user of a grant that this node, or another, has found good and used up: see within.
func (c *Call) identifyGrantor() error {
	var request wire.ConsentRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	_, assertion := Authorization(c.ctx)
	who, err := c.api.ProveGrant(c, assertion, request.AgentID)
	if err != nil {
		return err
	}
	c.caller, c.payer = who.caller(), "agent "+request.AgentID
	return nil
}
