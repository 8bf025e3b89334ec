package api

import (
	"errors"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

// GlobalRevocationPath is where an identity provider, or a tool that watches a company's accounts, logs a user out everywhere (draft-parecki-oauth-global-token-revocation). It ends the sessions of all agents for the user. The user
// and their consent stay.
const GlobalRevocationPath = "/oauth2/global-token-revocation"

// SubjectID is the user that a request names.
func (c *Call) SubjectID() (string, error) {
	var request wire.GlobalRevocation
	if err := c.Body(&request); err != nil {
		return "", err
	}
	id := request.Subject
	switch id.Format {
	case "email":
		if id.Email == "" {
			return "", InvalidField("/sub_id/email", "is missing")
		}
		return id.Email, nil
	case "opaque":
		if id.ID == "" {
			return "", InvalidField("/sub_id/id", "is missing")
		}
		return id.ID, nil
	case "iss_sub":
		issuer, ok := c.view.TrustedIssuerByURL(id.Issuer)
		if holder, linked := c.view.AccountHolder(id.Issuer, id.Subject); ok && linked {
			return holder.ID, nil
		}
		switch {
		case id.Subject == "":
			return "", InvalidField("/sub_id/sub", "is missing")
		case !ok:
			return "", InvalidField("/sub_id/iss", "is no trusted issuer")
		case issuer.Principal != identity.ClaimSubject:
			return "", InvalidField("/sub_id/format", "is iss_sub, and this issuer's users are known by their addresses; send the format email")
		}
		return id.Subject, nil
	}
	return "", InvalidField("/sub_id/format", "is %.40q; it must be email, iss_sub or opaque", id.Format)
}

// identifyRevoker reads an API token, or the token of an identity provider, which may speak for its own users only.
func (c *Call) identifyRevoker() error {
	_, token := Authorization(c.ctx)
	if strings.Count(TextOf(token), ".") != 2 {
		return c.identifyToken()
	}
	name, err := proofs.RevocationTokenIssuer(token)
	if err != nil {
		return badRevocationToken(err)
	}
	c.consulted = true
	issuer, ok := c.view.TrustedIssuerByURL(name)
	if !ok {
		return identity.Errorf(identity.CodeUnauthenticated, "the revocation token is of an issuer that is not trusted").
			WithHint("an admin adds it with `deputy trusted-issuer add`")
	}
	var keys keySets
	if err := c.api.addKeys(&keys, issuer.Keys, sourceOf(issuer)); err != nil {
		return err
	}
	err = c.api.verifyWithKeys(&keys, func(sets []*proofs.Keys) (err error) {
		rules := proofs.RevocationTokenRules{Issuer: issuer.Issuer, Audiences: c.api.acceptedAudiences(c)}
		c.assertion, err = rules.Verify(token, c.now, sets[0])
		return err
	})
	if err != nil {
		return badRevocationToken(err)
	}
	principal, err := c.SubjectID()
	if err != nil {
		return err
	}
	if err := mayName(issuer, principal); err != nil {
		return err
	}
	who := User{Principal: principal, Issuer: issuer.ID}
	c.caller, c.payer = who.caller(), "issuer "+issuer.ID
	return nil
}

func badRevocationToken(err error) error {
	var refused *proofs.Error
	if !errors.As(err, &refused) {
		return err
	}
	return identity.Errorf(identity.CodeUnauthenticated, "the revocation token is not good: %s", refused.Detail)
}

// revokedGlobally is the user that the request was about, as records name it; "" for one that was no such request.
func (c *Call) revokedGlobally() string {
	if c.route.Path != GlobalRevocationPath {
		return ""
	}
	id, err := c.SubjectID()
	if err != nil {
		return ""
	}
	return "principals/" + id
}
