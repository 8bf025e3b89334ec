package api

import (
	"strings"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/proofs"
)

// assertionTypeSPIFFE is that of a JWT-SVID (draft-ietf-oauth-spiffe-client-auth).
const assertionTypeSPIFFE = "urn:ietf:params:oauth:client-assertion-type:jwt-spiffe"

// namesWorkload reports whether an assertion is the token of a platform, whose iss is a URL, or whose sub is a SPIFFE ID, rather
// than one that the client made itself, whose iss and sub are the client.
func (c *Call) namesWorkload(assertion []byte) bool {
	if TextOf(c.form.Value(formAssertionType)) == assertionTypeSPIFFE {
		return true
	}
	issuer, subject, err := proofs.WorkloadSubject(assertion)
	return err == nil && (strings.Contains(issuer, "://") || strings.Contains(subject, "://"))
}

// identifyByWorkload finds the agent or application whose credential names the workload that a platform attests. Such a
// token is sent as often as its holder needs, so that it is not used up.
func (c *Call) identifyByWorkload(client string, assertion []byte, kinds clientKind) error {
	issuer, subject, err := proofs.WorkloadSubject(assertion)
	if err != nil {
		return badAssertion(err)
	}
	if client == "" {
		return identity.Errorf(identity.CodeUnauthenticated, "the parameter client_id is missing").
			WithHint("a platform's token names a workload, so that client_id has to name the agent or application")
	}
	c.consulted = true
	refusal := error(identity.Errorf(identity.CodeUnauthenticated, "%.200s of %.200q is no credential of this client", subject, issuer).
		WithHint("register it: deputy agent credential create NAME --issuer URL --subject SUB"))
	for _, candidate := range c.candidates(client, kinds) {
		for i := range candidate.credentials {
			credential := &candidate.credentials[i]
			if credential.Kind != identity.CredentialWorkload || credential.Subject != subject || credential.Issuer != "" && credential.Issuer != issuer || !credential.ActiveAt(c.now) {
				continue
			}
			if err = c.api.verifyWorkload(c, credential, assertion); err == nil {
				c.caller = candidate.who
				c.caller.Credential = credential.ID
				return nil
			}
			refusal = morePressing(refusal, badAssertion(err))
		}
	}
	return refusal
}

func (a *API) verifyWorkload(c *Call, credential *identity.Credential, token []byte) error {
	source := outbound.Source{JWKSURI: credential.KeysURI}
	if credential.KeysURI == "" {
		source.Issuer = credential.Issuer
	}
	var keys keySets
	if err := a.addKeys(&keys, credential.Keys, source); err != nil {
		return err
	}
	rules := proofs.WorkloadRules{Issuer: credential.Issuer, Subject: credential.Subject, Audiences: a.acceptedAudiences(c)}
	return a.verifyWithKeys(&keys, func(sets []*proofs.Keys) error {
		_, err := rules.Verify(token, c.now, sets...)
		return err
	})
}
