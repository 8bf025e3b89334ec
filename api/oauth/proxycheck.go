package oauth

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
	"github.com/deputy-id/deputy/tokens"
)

// A proxy that protects an application passes each request's headers on to GET /oauth2/check, and lets the request through
// if the status is 200. It is an introspection whose token is the request's own, so it needs the credential of the
// application as well: otherwise any finder of a token could ask whether it is still good, and the application's records
// would not show it. The credential also names the application, which nothing in the agent's request can change.

// proxyDemand is what the proxy's configuration wants of a request. Its texts lie in the request.
type proxyDemand struct {
	scope    []byte // all that the token must have, separated by spaces
	tool     []byte
	metadata []byte // URL of the application's metadata (RFC 9728), for agents that have no token yet
	uri      []byte // path and query of the agent's request
}

// proxyRefusal is why a request may not pass, as its agent hears of it (RFC 6750 section 3).
type proxyRefusal struct {
	status int
	name   string // "" where the request shows no token
	detail string
}

// checkRequest is GET /oauth2/check. The statuses for the agent are 401 and 403. What is wrong with the proxy's
// configuration is a 400, which proxies don't take for a decision.
func (a *handlers) checkRequest(c *api.Call) error {
	if err := a.AuthenticateProxy(c); err != nil {
		return err
	}
	want, err := readDemand(c)
	if err != nil {
		return err
	}
	if err := c.SetTool(string(want.tool)); err != nil {
		return err
	}
	scheme, token := api.Authorization(c.HTTP())
	proven := api.EqualFold(scheme, "dpop")
	if len(token) == 0 || !proven && !api.EqualFold(scheme, "bearer") {
		c.Audit.Recorded = true // nothing was looked at
		if err := a.RequireLease(c); err != nil {
			return err
		}
		return refuseRequest(c, &want, proven, &proxyRefusal{status: fasthttp.StatusUnauthorized, detail: "the request has no access token"})
	}
	claims, refusal, err := a.judgeRequest(c, &want, token, proven)
	if err != nil {
		return err
	}
	if err := a.RecordIntrospection(c, claims, refusal == nil); err != nil {
		return err
	}
	if err := a.RequireLease(c); err != nil {
		return err
	}
	a.CountIntrospections(refusal == nil, 1)
	if refusal != nil {
		return refuseRequest(c, &want, proven, refusal)
	}
	setIdentityHeaders(c, claims)
	return nil
}

// readDemand reads the query. It ends in uri, whose value is not escaped: some proxies can only append the agent's path and
// query to what is configured. So nothing in them counts as a parameter. A mistyped or empty parameter is refused: it would
// let through what the configuration means to keep out.
func readDemand(c *api.Call) (want proxyDemand, err error) {
	const last = "uri="
	query := c.HTTP().URI().QueryString()
	if bytes.HasPrefix(query, []byte(last)) {
		query, want.uri = nil, query[len(last):]
	} else if i := bytes.Index(query, []byte("&"+last)); i >= 0 {
		query, want.uri = query[:i], query[i+1+len(last):]
	}
	for rest := query; len(rest) > 0; {
		var field []byte
		field, rest = api.CutAt(rest, '&')
		if name, value := api.CutAt(field, '='); len(value) == 0 {
			return want, api.InvalidParameter(string(name), "has no value; give it one, or leave it out")
		}
	}
	if err := c.Form().Parse(query); err != nil {
		return want, err
	}
	for _, field := range c.Form().Fields {
		var into *[]byte
		switch string(field.Name) {
		case api.FormScope:
			into = &want.scope
		case api.FormTool:
			into = &want.tool
		case paramMetadata:
			into = &want.metadata
		default:
			return want, identity.Errorf(identity.CodeInvalid, "the parameter %.64q is unknown to this path; it takes %s", field.Name, c.Route().QueryNames())
		}
		if *into != nil {
			return want, api.InvalidParameter(string(field.Name), "is there more than once")
		}
		*into = field.Value
	}
	return want, nil
}

const paramMetadata = "resource_metadata"

// judgeRequest decides on a request by its token, and returns the claims where a node's key has signed them.
func (a *handlers) judgeRequest(c *api.Call, want *proxyDemand, token []byte, proven bool) (*tokens.Claims, *proxyRefusal, error) {
	claims, err := a.VerifyToken(c, token)
	if err != nil {
		return nil, nil, err
	}
	invalid := func(detail string) *proxyRefusal {
		return &proxyRefusal{status: fasthttp.StatusUnauthorized, name: "invalid_token", detail: detail}
	}
	switch {
	case claims == nil:
		return nil, invalid("the access token has ended, was revoked, or is none of this server"), nil
	case !claims.HasAudience(c.Caller().Application.Audience):
		return claims, invalid("the access token is meant for another application"), nil
	case proven && claims.Confirmation == "":
		c.Audit.Reason = string(identity.CodeProofInvalid)
		return claims, invalid("the access token is bound to no key; send it as a Bearer token"), nil
	case !proven && claims.Confirmation != "":
		c.Audit.Reason = string(identity.CodeProofInvalid)
		return claims, invalid("the access token is bound to a key; send it as a DPoP token, with a proof by that key"), nil
	}
	if proven {
		if err := a.proveRequest(c, want, token, claims); err != nil {
			e := api.AsError(err)
			if e.Code != identity.CodeProofInvalid {
				return nil, nil, err
			}
			c.Audit.Reason = string(e.Code)
			return claims, &proxyRefusal{status: fasthttp.StatusUnauthorized, name: api.Problems[e.Code].OAuth, detail: e.Message}, nil
		}
	}
	if covers(claims.Scopes, want.scope) {
		return claims, nil, nil
	}
	scopes, err := identity.ParseScopes(string(want.scope))
	if err != nil {
		return nil, nil, api.InvalidParameter(api.FormScope, "%v", err)
	}
	c.Audit.Reason = string(identity.CodeScopeNotAllowed)
	return claims, &proxyRefusal{
		status: fasthttp.StatusForbidden, name: "insufficient_scope", detail: "the access token lacks the scope " + scopes.FirstOutside(claims.Scopes),
	}, nil
}

// covers reports whether a token has all scopes of a list.
func covers(granted identity.Scopes, wanted []byte) bool {
	for len(wanted) > 0 {
		var scope []byte
		scope, wanted = api.CutAt(wanted, ' ')
		if !granted.Contains(api.TextOf(scope)) {
			return false
		}
	}
	return true
}

// proveRequest wants a DPoP proof for the agent's request by the key that its token is bound to (RFC 9449 section 7.1). A
// proof is good once in the whole cluster.
func (a *handlers) proveRequest(c *api.Call, want *proxyDemand, token []byte, claims *tokens.Claims) error {
	given := c.HTTP().Request.Header.PeekAll(wire.HeaderDPoP)
	if len(given) != 1 {
		return identity.Errorf(identity.CodeProofInvalid, "the request has %d DPoP headers; there must be one (RFC 9449 section 4.3)", len(given))
	}
	text := given[0] // the list itself is good until the next look at a header
	method, url := a.proxied(c, want)
	rules := proofs.ProofRules{
		Method: method, URLs: []string{url}, AccessToken: token, Thumbprint: claims.Confirmation,
	}
	proof, err := rules.Verify(text, c.Now())
	if err == nil {
		return a.useProxied(c, proof)
	}
	refused := api.AsError(badProof(err))
	if refused.Code == identity.CodeProofInvalid && !a.TrustsProxy(api.PeerOf(c.HTTP())) {
		refused.Message += "; a proxy's forwarding headers count once its address is in public.trusted_proxies"
	}
	return refused
}

// useProxied has a proof be good never again. An application gives out no nonces of Deputy's, so that no single node knows
// its uses.
func (a *handlers) useProxied(c *api.Call, proof *proofs.Proof) error {
	use := proof.Use()
	use.Nonce, use.Issued = "", proof.IssuedAt
	switch a.OneTime.Use(use, c.Now()) {
	case proofs.Fresh:
		return nil
	case proofs.Used, proofs.Unknown:
		return identity.Errorf(identity.CodeProofInvalid, `the DPoP proof is not good: its "jti" has been used, or may have been; make a new one for each request`)
	case proofs.Full:
		return api.UsesFull()
	}
	return identity.Errorf(identity.CodeNotFresh, "too few nodes answer to determine whether the DPoP proof was used before").
		WithHint("try again in a second with a new proof")
}

// proxied returns the method and the URL of the agent's own request. What X-Forwarded-* say of it is believed from the
// configured proxies alone, as with the client's address: others may hand on what the agent has written there.
func (a *handlers) proxied(c *api.Call, want *proxyDemand) (method, url string) {
	header := &c.HTTP().Request.Header
	method, scheme, host, uri := string(header.Method()), "http", string(header.Host()), string(want.uri)
	if c.HTTP().IsTLS() {
		scheme = "https"
	}
	if a.TrustsProxy(api.PeerOf(c.HTTP())) {
		method, scheme = forwardedHeader(c, "X-Forwarded-Method", method), forwardedHeader(c, fasthttp.HeaderXForwardedProto, scheme)
		host = forwardedHeader(c, fasthttp.HeaderXForwardedHost, host)
		if uri == "" {
			uri = forwardedHeader(c, "X-Forwarded-Uri", uri)
		}
	}
	return method, scheme + "://" + host + uri
}

// forwardedHeader returns what a proxy's header says, or what else is known.
func forwardedHeader(c *api.Call, name, otherwise string) string {
	if values := c.HTTP().Request.Header.PeekAll(name); len(values) == 1 {
		return string(values[0])
	}
	return otherwise
}

// setIdentityHeaders tells the proxy whose request it is. Claims are visible ASCII, so that none of them can end its header. All
// headers are there, also the empty ones: a proxy that copies them to the request replaces whatever an agent has put there.
func setIdentityHeaders(c *api.Call, t *tokens.Claims) {
	api.NoStore(&c.HTTP().Response, fasthttp.StatusOK)
	h := &c.HTTP().Response.Header
	h.SetBytesK(api.HeaderApplication, c.Caller().Application.Name)
	h.SetBytesK(api.HeaderAgent, t.ClientID)
	h.SetBytesK(api.HeaderUser, t.Principal())
	h.SetBytesK(api.HeaderSession, t.SessionID)
	h.SetBytesK(api.HeaderScope, string(t.Scopes))
}

// refuseRequest answers what the proxy hands to the agent.
func refuseRequest(c *api.Call, want *proxyDemand, proven bool, r *proxyRefusal) error {
	challenge := "Bearer "
	if proven {
		challenge = `DPoP algs="` + strings.Join(api.Words(proofs.Algorithms()...), " ") + `", `
	}
	if r.name != "" {
		challenge += `error="` + r.name + `", error_description="` + api.OAuthText(r.detail) + `", `
	}
	if len(want.scope) > 0 {
		challenge += `scope="` + api.OAuthText(string(want.scope)) + `", `
	}
	if len(want.metadata) > 0 {
		challenge += paramMetadata + `="` + api.OAuthText(string(want.metadata)) + `", `
	}
	api.NoStore(&c.HTTP().Response, r.status)
	c.HTTP().Response.Header.Set(fasthttp.HeaderWWWAuthenticate, strings.TrimRight(challenge, ", "))
	if r.name == "" {
		r.name = "invalid_token"
	}
	c.HTTP().Response.SetBodyRaw(api.EncodeJSON(wire.OAuthError{Error: r.name, Description: api.OAuthText(r.detail)}))
	return nil
}
