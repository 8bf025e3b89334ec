package api

import (
	"bytes"
	"encoding/base64"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// maxClientCredentials bounds the decoded user-pass of HTTP Basic: a percent-encoded name and a secret.
const maxClientCredentials = 512

// clientCredentials are what an OAuth client authenticates with. They live in the call's scratch, or in the
// request, and end with it.
type clientCredentials struct {
	id, secret []byte
	basic      bool
}

// basicCredentials reads HTTP Basic as RFC 6749 section 2.3.1 has it: both halves are form-encoded first.
func (c *Call) basicCredentials(encoded []byte) (clientCredentials, error) {
	if base64.StdEncoding.DecodedLen(len(encoded)) > len(c.decoded) {
		return clientCredentials{}, badBasic()
	}
	n, err := base64.StdEncoding.Decode(c.decoded[:], encoded)
	if err != nil {
		return clientCredentials{}, badBasic()
	}
	colon := bytes.IndexByte(c.decoded[:n], ':')
	if colon < 0 {
		return clientCredentials{}, badBasic()
	}
	id, ok := appendUnescaped(c.decoded[:0], c.decoded[:colon])
	secret, ok2 := appendUnescaped(c.decoded[colon+1:colon+1], c.decoded[colon+1:n])
	if !ok || !ok2 || len(id) == 0 || len(secret) == 0 {
		return clientCredentials{}, badBasic()
	}
	return clientCredentials{id: id, secret: secret, basic: true}, nil
}

func badBasic() error {
	return unknownClient("the Basic credentials are not base64 of client_id:client_secret")
}

// clientKind is who may be a client of an OAuth endpoint.
type clientKind uint8

const (
	clientAgent clientKind = 1 << iota
	clientApplication
)

// The clients of the OAuth endpoints: an agent, an application, or either.
func (c *Call) IdentifyAgent() error { return c.identifyClient(clientAgent) }

func (c *Call) IdentifyApplication() error { return c.identifyClient(clientApplication) }

func (c *Call) identifyEither() error { return c.identifyClient(clientAgent | clientApplication) }

// identifyClient reads client_secret_basic, client_secret_post or private_key_jwt, exactly one of them, and finds the
// agent or application that it proves.
func (c *Call) identifyClient(kinds clientKind) error {
	form := &c.form
	posted := form.Value(formClientSecret)
	asserted := form.Has(formAssertion) || form.Has(formAssertionType)
	scheme, rest := Authorization(c.ctx)
	var given clientCredentials
	switch {
	case Bit(len(scheme) > 0)+Bit(len(posted) > 0)+Bit(asserted) > 1:
		return identity.Errorf(identity.CodeInvalid, "the client authenticates in two ways; RFC 6749 section 2.3 allows one per request")
	case asserted:
		return c.identifyByAssertion(kinds)
	case len(scheme) > 0:
		if !EqualFold(scheme, "basic") {
			return unknownClient("the client authenticates with the scheme %.16q; this endpoint takes Basic", scheme)
		}
		var err error
		if given, err = c.basicCredentials(rest); err != nil {
			return err
		}
		if id := form.Value(formClientID); len(id) > 0 && !bytes.Equal(id, given.id) {
			return identity.Errorf(identity.CodeInvalid, "client_id differs from the Basic credentials")
		}
	case len(posted) > 0:
		given = clientCredentials{id: form.Value(formClientID), secret: posted}
	default:
		return unknownClient("the request has no client credentials")
	}
	if !c.proves(given, kinds) {
		return unknownClient("the client is unknown, or its secret is wrong or expired")
	}
	return nil
}

// provesInForm reports whether the client says in the form who it is, and nothing of it in the Authorization header. It gets
// no challenge, which is for that header: libraries stop there, and never read the reason (RFC 6749 section 5.2).
func (c *Call) provesInForm() bool {
	return len(c.ctx.Request.Header.Peek(fasthttp.HeaderAuthorization)) == 0 &&
		(c.form.Has(formClientID) || c.form.Has(formClientSecret) || c.form.Has(formAssertion) || c.form.Has(formAssertionType))
}

// IdentifyRunner finds the agent that wants a session of its own, by HTTP Basic.
func (c *Call) IdentifyRunner() error { return c.identifyBasic(clientAgent, "agent") }

// identifyBasic finds a client by HTTP Basic alone. A refusal calls it by the noun.
func (c *Call) identifyBasic(kinds clientKind, noun string) error {
	_, rest := Authorization(c.ctx)
	given, err := c.basicCredentials(rest)
	if err != nil {
		return err
	}
	if !c.proves(given, kinds) {
		return unknownClient("the %s is unknown, or its secret is wrong or expired", noun)
	}
	return nil
}

// proves looks the client up and, where the secret is one of its own, makes it the caller.
func (c *Call) proves(given clientCredentials, kinds clientKind) bool {
	c.consulted = true
	hash := identity.HashSecret(TextOf(given.secret))
	if kinds&clientAgent != 0 {
		if agent, ok := c.view.Agent(TextOf(given.id)); ok {
			if match := identity.MatchSecret(agent.Credentials, hash, c.now); match != nil {
				c.caller = caller{Agent: agent, Credential: match.ID}
				return true
			}
		}
	}
	if kinds&clientApplication != 0 {
		if application, ok := c.view.Application(TextOf(given.id)); ok {
			if match := identity.MatchSecret(application.Credentials, hash, c.now); match != nil {
				c.caller = caller{Application: application, Credential: match.ID}
				return true
			}
		}
	}
	return false
}

func unknownClient(format string, args ...any) error {
	return identity.Errorf(identity.CodeUnauthenticated, format, args...).
		WithHint("use client_secret_basic or client_secret_post with an unexpired secret, or private_key_jwt with a registered key")
}

// identifyAsker finds an agent or application by HTTP Basic, or by a client assertion as bearer token, or else the holder
// of an API token. No API token has two dots, and every assertion has.
func (c *Call) identifyAsker() error {
	scheme, rest := Authorization(c.ctx)
	switch {
	case EqualFold(scheme, schemeHolder) && c.origin != nil:
		return c.identifyInnerHolder()
	case EqualFold(scheme, "basic"):
		return c.identifyBasic(clientAgent|clientApplication, "client")
	case EqualFold(scheme, "bearer") && bytes.IndexByte(rest, ' ') > 0: // see ownCredential
		client, token, _ := bytes.Cut(rest, []byte{' '})
		return c.identifyByWorkload(string(client), token, clientAgent|clientApplication)
	case EqualFold(scheme, "bearer") && strings.Count(TextOf(rest), ".") == 2:
		return c.proveByAssertion(rest, clientAgent|clientApplication)
	}
	return c.identifyToken()
}

func Bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// IdentifyEnder finds who may end sessions: a client, or the holder of an API token, which nodes of the first release
// don't take here.
func (c *Call) IdentifyEnder() error {
	if c.isPublicClient() {
		return c.IdentifyHolder()
	}
	scheme, _ := Authorization(c.ctx)
	if !EqualFold(scheme, "ssws") && !EqualFold(scheme, "bearer") {
		return c.identifyEither()
	}
	if c.view.Format() < 2 {
		c.consulted = true // a restarted node may not know the format yet
		return c.identifyEither()
	}
	if err := c.identifyToken(); err != nil {
		return err
	}
	return RequireRole(c.caller.Token, SessionEnders)
}

// IdentifyByHeader finds the application by HTTP Basic alone: the body is no form.
func (c *Call) IdentifyByHeader() error {
	scheme, rest := Authorization(c.ctx)
	if !EqualFold(scheme, "basic") {
		return unknownClient("the request has no Basic credentials")
	}
	given, err := c.basicCredentials(rest)
	if err != nil {
		return err
	}
	if !c.proves(given, clientApplication) {
		return unknownClient("the application is unknown, or its secret is wrong or expired")
	}
	return nil
}

// AuthenticateProxy finds the application that the proxy stands for. Unlike enter it waits for no index: the request's headers are
// the agent's, who could have the application's requests wait.
func (a *API) AuthenticateProxy(c *Call) error {
	known := c.identifyProxy()
	if err := a.admit(c); err != nil || known {
		return err
	}
	if c.consulted {
		if err := a.RequireLease(c); err != nil {
			return err
		}
	}
	a.anonymous.note(c, identity.CodeUnauthenticated)
	// No 401, which the proxy would hand to the agent.
	return &OAuthRefusal{identity.Errorf(identity.CodeInvalid, "the proxy has no valid credential of an application").
		WithHint("have it send %s: NAME:SECRET, with an unexpired secret of the application", wire.HeaderCredential), "invalid_client"}
}

func (c *Call) identifyProxy() bool {
	given := c.ctx.Request.Header.PeekAll(wire.HeaderCredential)
	if len(given) != 1 {
		return false
	}
	id, secret, _ := bytes.Cut(given[0], []byte{':'})
	return len(secret) > 0 && c.proves(clientCredentials{id: id, secret: secret}, clientApplication)
}

// asApplication reports whether the caller shows credentials of an application where those are taken: HTTP Basic, which
// no API token comes with.
func (c *Call) asApplication() bool {
	if !c.route.Applications {
		return false
	}
	scheme, _ := Authorization(c.ctx)
	return EqualFold(scheme, "basic")
}

// identifyValidator finds the application that checks tokens by itself.
func (c *Call) identifyValidator() error { return c.identifyBasic(clientApplication, "application") }
