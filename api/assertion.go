package api

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/proofs"
)

const assertionType = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"

// keysWait bounds how long a request waits for keys that are published elsewhere.
const keysWait = 3 * time.Second

// identifyByAssertion reads private_key_jwt (RFC 7523 section 2.2) and finds the agent or application that one of whose
// keys signed the assertion.
func (c *Call) identifyByAssertion(kinds clientKind) error {
	form := &c.form
	assertion := form.Value(formAssertion)
	if c.namesWorkload(assertion) {
		return c.identifyByWorkload(TextOf(form.Value(formClientID)), assertion, kinds)
	}
	if given := form.Value(formAssertionType); TextOf(given) != assertionType {
		return identity.Errorf(identity.CodeInvalid, "the parameter client_assertion_type is %.80q", given).
			WithHint("send client_assertion_type=%s", assertionType)
	}
	client, err := proofs.AssertionClient(assertion)
	if err != nil {
		return badAssertion(err)
	}
	if id := form.Value(formClientID); len(id) > 0 && TextOf(id) != client {
		return identity.Errorf(identity.CodeInvalid, "client_id differs from the sub of the client assertion")
	}
	return c.proveByAssertion(assertion, kinds)
}

// proveByAssertion finds the agent or application that one of whose keys signed the assertion.
func (c *Call) proveByAssertion(assertion []byte, kinds clientKind) error {
	client, err := proofs.AssertionClient(assertion)
	if err != nil {
		return badAssertion(err)
	}
	c.consulted = true
	refusal := unknownClient("the client is unknown, or has no public key registered")
	for _, candidate := range c.candidates(client, kinds) {
		credentials, keys, err := c.keysOf(candidate.credentials)
		if err != nil {
			return err
		}
		if len(credentials) == 0 {
			continue
		}
		err = c.api.verifyWithKeys(&keys, func(sets []*proofs.Keys) (err error) {
			rules := proofs.AssertionRules{ClientID: client, Audiences: c.api.acceptedAudiences(c)}
			c.assertion, err = rules.Verify(assertion, c.now, sets...)
			return err
		})
		if err == nil {
			c.caller = candidate.who
			c.caller.Credential = credentials[c.assertion.Set].ID
			return nil
		}
		refusal = morePressing(refusal, badAssertion(err))
	}
	return refusal
}

// morePressing has "can't tell" of one credential stand against a no by the others.
func morePressing(before, refusal error) error {
	if identity.CodeOf(before) == identity.CodeKeysUnavailable {
		return before
	}
	return refusal
}

// candidate is a client with the asserted name, and its credentials.
type candidate struct {
	who         caller
	credentials []identity.Credential
}

// candidates are the agent and the application of a name, as far as they may be clients here.
func (c *Call) candidates(name string, kinds clientKind) (found []candidate) {
	if kinds&clientAgent != 0 {
		agent, ok := c.view.Agent(name)
		if !ok {
			agent, ok = c.view.OAuthClient(name)
		}
		if ok {
			found = append(found, candidate{caller{Agent: agent}, agent.Credentials})
		}
	}
	if kinds&clientApplication != 0 {
		if application, ok := c.view.Application(name); ok {
			found = append(found, candidate{caller{Application: application}, application.Credentials})
		}
	}
	return found
}

// keysOf gathers the keys of those credentials that have any and may be used now: one set each, in their order.
func (c *Call) keysOf(all []identity.Credential) (with []*identity.Credential, keys keySets, err error) {
	for i := range all {
		credential := &all[i]
		if credential.Kind != identity.CredentialKeys || !credential.ActiveAt(c.now) {
			continue
		}
		if err := c.api.addKeys(&keys, credential.Keys, outbound.Source{JWKSURI: credential.KeysURI}); err != nil {
			return nil, keys, err
		}
		with = append(with, credential)
	}
	return with, keys, nil
}

// badAssertion tells the client what is wrong with what it made itself.
func badAssertion(err error) error {
	var refused *proofs.Error
	if !errors.As(err, &refused) {
		return err
	}
	return identity.Errorf(identity.CodeUnauthenticated, "the client assertion is not good: %s", refused.Detail)
}

// useAssertion has an assertion that the caller proved itself with be good never again, at whichever node.
func (a *API) useAssertion(c *Call) error {
	verdict := a.OneTime.Use(c.assertion.Use(), c.now)
	c.assertion = nil
	if verdict == proofs.Fresh {
		return nil
	}
	c.caller = caller{}
	switch verdict {
	case proofs.Used:
		return identity.Errorf(identity.CodeUnauthenticated, `the client assertion is not good: its "jti" has been used; make a new one for each request`)
	case proofs.Unknown:
		return identity.Errorf(identity.CodeNotFresh, "the client assertion was issued before the nodes started that would know of its use").
			WithHint("sign a new one and try again; where the client's clock is slow, that takes as many seconds more")
	case proofs.Full:
		return UsesFull()
	}
	return identity.Errorf(identity.CodeNotFresh, "too few nodes answer to determine whether the client assertion was used before").
		WithHint("sign a new one and try again in a second, or ask another node")
}

func UsesFull() error {
	return identity.Errorf(identity.CodeOverloaded, "the nodes can't remember more one-time statements right now").
		WithHint("sign a new one and try again in a minute")
}

// accepted are the URLs by which clients may name this server.
type accepted struct {
	index     uint64 // of the state that was last found to agree
	settings  *identity.Settings
	members   []*identity.Member
	audiences []string // of a client assertion: each base, and the token endpoint under it
	Bases     []string // without a slash at the end
}

// AcceptedURLs are the issuer, the external URLs, and each member's own: behind a load balancer a client may have been
// told any of them.
func (a *API) AcceptedURLs(c *Call) *accepted {
	known := a.urls.Load()
	if known != nil && known.index == c.view.Index() {
		return known
	}
	now := &accepted{index: c.view.Index(), settings: c.view.Settings(), members: c.view.Members()}
	if known != nil && known.settings == now.settings && slices.Equal(known.members, now.members) {
		now.audiences, now.Bases = known.audiences, known.Bases
	} else {
		now.spell()
	}
	a.urls.Store(now)
	return now
}

// spell lists each URL once, the issuer first: errors show the first ones.
func (u *accepted) spell() {
	urls := append([]string{u.settings.Issuer}, u.settings.ExternalURLs...)
	for _, member := range u.members {
		urls = append(urls, member.PublicURL)
	}
	for _, url := range urls {
		base := strings.TrimRight(url, "/")
		if base == "" {
			continue
		}
		if !slices.Contains(u.Bases, base) {
			u.Bases = append(u.Bases, base)
			u.audiences = append(u.audiences, base, base+TokenPath)
		}
		if !slices.Contains(u.audiences, url) {
			u.audiences = append(u.audiences, url)
		}
	}
}

// acceptedAudiences are what `aud` of a client assertion may be: the issuer or the token endpoint, under each URL of the
// cluster (RFC 7523 section 3), or the very endpoint that is called.
func (a *API) acceptedAudiences(c *Call) []string {
	known := a.AcceptedURLs(c)
	if c.route.Path == TokenPath {
		return known.audiences
	}
	audiences := append(known.audiences[:len(known.audiences):len(known.audiences)], URLsAt(known.Bases, c.route.Path)...)
	if c.route.Clients { // it may have been made for the endpoint that asks here in its client's name
		audiences = append(audiences, URLsAt(known.Bases, BackchannelPath)...)
	}
	return audiences
}

// URLsAt spells a path under each base.
func URLsAt(bases []string, path string) []string {
	urls := make([]string, len(bases))
	for i, base := range bases {
		urls[i] = base + path
	}
	return urls
}
