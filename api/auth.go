package api

import (
	"bytes"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// Authenticate finds out who calls, charges the request to them, and sees to it that the state is as new as the
// request asks for. It waits last, so that waiting counts against the rate limit. A credential that this node does not know may
// be one that was made at another node a moment ago: after the wait it is looked up again. A proof that is good
// only once is used up when all that is done.
func (a *API) Authenticate(c *Call, identify func(*Call) error) error {
	if err := a.findCaller(c, identify); err != nil {
		return err
	}
	if c.assertion == nil || c.origin != nil { // the origin has used it up, and repeats it to each leader
		return nil
	}
	return a.useAssertion(c)
}

func (a *API) findCaller(c *Call, identify func(*Call) error) error {
	c.identify = identify
	unknown := identify(c)
	if err := a.admit(c); err != nil {
		return err
	}
	if !c.consulted { // nothing was shown that a newer state might know
		return unknown
	}
	moved, err := a.reachIndex(c)
	if err != nil && identity.CodeOf(err) == identity.CodeStaleIndex && c.presentsSignIn() { // a browser has set no precondition
		return identity.Errorf(identity.CodeNotFresh, "%v", err).WithHint("try again in a second")
	}
	if err != nil {
		return err
	}
	if !moved {
		return unknown
	}
	return c.IdentifyAgain()
}

// IdentifyAgain finds the caller in another view than before.
func (c *Call) IdentifyAgain() error {
	c.caller, c.assertion = caller{}, nil
	return c.identify(c)
}

// Authorize finds out who calls an admin route and whether they may.
func (a *API) Authorize(c *Call) error {
	if c.route.Path == SignInsPath {
		return a.authenticateSignIn(c)
	}
	if c.route.User {
		return a.Authenticate(c, (*Call).identifyUser)
	}
	if c.asApplication() {
		return a.Authenticate(c, (*Call).identifyValidator)
	}
	identify := (*Call).identifyToken
	switch {
	case c.route.People && !c.route.Clients:
		identify = (*Call).identifyTokenOrUser
	case c.route.Clients:
		identify = (*Call).identifyAsker
	case c.route.Path == GlobalRevocationPath:
		identify = (*Call).identifyRevoker
	}
	if err := a.Authenticate(c, identify); err != nil {
		return err
	}
	return c.MayCall()
}

// MayCall checks that an API token has one of the route's roles, and that an agent is active. Of what else
// agents and applications may do, where they may call it at all, the handler knows.
func (c *Call) MayCall() error {
	if c.caller.Token == nil && c.route.Clients {
		if c.caller.Agent != nil {
			return policy.MayAct(c.caller.Agent, nil)
		}
		return nil
	}
	if c.caller.User != nil && (c.caller.Token == nil || c.route.SignedIn) { // authenticated by their identity provider
		return nil
	}
	return RequireRole(c.caller.Token, c.route.Roles)
}

// RequireRole wants any one of the roles, if there are any; admin stands for all.
func RequireRole(token *identity.APIToken, roles []identity.Role) error {
	if len(roles) == 0 {
		return nil
	}
	for _, role := range roles {
		if token.Has(role) {
			return nil
		}
	}
	names := make([]string, len(roles))
	for i, role := range roles {
		names[i] = string(role)
	}
	if len(token.Hash) == 0 {
		return identity.Errorf(identity.CodeForbidden, "%s lacks the role: this needs %s", token.Name, strings.Join(names, " or ")).
			WithHint("roles come from your groups, and admin and approver last one hour; sign in again (`deputy login`), or ask an admin")
	}
	return identity.Errorf(identity.CodeForbidden, "API token %s lacks the role: this needs %s", token.ID, strings.Join(names, " or ")).
		WithHint("an admin can make a token that has it: deputy api-token create --role %s", names[0])
}

// identifyToken reads `Authorization: SSWS …` or `Bearer …`.
func (c *Call) identifyToken() error {
	scheme, secret := Authorization(c.ctx)
	if !EqualFold(scheme, "ssws") && !EqualFold(scheme, "bearer") || len(secret) == 0 {
		return identity.Errorf(identity.CodeUnauthenticated, "the request has no API token").
			WithHint("send Authorization: SSWS <token>")
	}
	c.consulted = true
	hash := identity.HashSecret(TextOf(secret))
	token, ok := c.view.APITokenByHash(hash)
	if !ok && c.presentsSignIn() {
		return c.identifySignIn(hash)
	}
	if !ok || !token.ActiveAt(c.now) {
		return identity.Errorf(identity.CodeUnauthenticated, "the API token is unknown, deleted or expired")
	}
	if c.view.APITokenSuspended(token) {
		return identity.Errorf(identity.CodeUnauthenticated, "the person who created the API token is stopped").
			WithHint("an admin can create another token, or activate the person")
	}
	if token.Imported && c.view.Closed() != "" {
		return identity.Errorf(identity.CodeUnauthenticated, "the API token comes from the backup, and may have been deleted since").
			WithHint("use one of this cluster's own until `deputy cluster open`")
	}
	c.caller = caller{Token: token, Credential: token.ID, person: c.view.PersonOf(token.Person)}
	return nil
}

// Authorization splits the header into scheme and credentials. Two such headers are none: another server on
// the way may have looked at the other one.
func Authorization(ctx *fasthttp.RequestCtx) (scheme, rest []byte) {
	headers := ctx.Request.Header.PeekAll(fasthttp.HeaderAuthorization)
	if len(headers) != 1 {
		return nil, nil
	}
	scheme, rest, _ = bytes.Cut(headers[0], []byte{' '})
	return scheme, bytes.TrimSpace(rest)
}

// challenge is the WWW-Authenticate of a 401.
func (r *Route) challenge(c *Call) string {
	if r.speaksOAuth() {
		return `Basic realm="deputy"`
	}
	if c.asApplication() {
		return `Basic realm="deputy"`
	}
	if scheme, _ := Authorization(c.ctx); len(scheme) > 0 {
		return `Bearer realm="deputy", error="invalid_token"`
	}
	return `Bearer realm="deputy"`
}

// admit charges the request to its caller, or to the client's address if the caller is anonymous.
// A forwarded request was charged where it came in.
func (a *API) admit(c *Call) error {
	if a.limiter == nil || c.origin != nil {
		return nil
	}
	left, wait := a.limiter.take(a.limiter.key(c), a.Clock())
	h := &c.ctx.Response.Header
	h.Set(wire.HeaderRateLimit, strconv.Itoa(int(a.limiter.burst)))
	h.Set(wire.HeaderRateRemaining, strconv.Itoa(int(left)))
	full := time.Duration((a.limiter.burst - left) / a.limiter.rate * float64(time.Second))
	h.Set(wire.HeaderRateReset, strconv.FormatInt(a.Clock().Add(full).Unix()+1, 10))
	if wait == 0 {
		return nil
	}
	h.Set(fasthttp.HeaderRetryAfter, strconv.Itoa(int(wait/time.Second)+1))
	return identity.Errorf(identity.CodeRateLimited, "this caller may make %d requests per second", int(a.limiter.rate)).
		WithHint("wait for the time in Retry-After")
}
