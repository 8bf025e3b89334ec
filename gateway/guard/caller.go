package guard

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

// maxTraceparent is the length of the header in version 00 of W3C Trace Context.
const maxTraceparent = 55

// Caller is an agent with a token that was valid when its request arrived.
type Caller struct {
	Claims   *client.Claims
	SourceIP netip.Addr // zero: unknown

	token       string
	traceparent string
}

func (c *Caller) pair() pair { return pair{c.Claims.ClientID, c.Claims.Subject} }

// Exposes reports whether text contains the caller's token.
func (c *Caller) Exposes(text string) bool { return strings.Contains(text, c.token) }

// Authenticate checks the token of an HTTP request. Call it before ReadBody, so that anonymous callers occupy no buffers.
func (r *Route) Authenticate(request *http.Request) (*Caller, *Refusal) {
	headers := request.Header["Authorization"]
	shown := client.Shown{Method: request.Method}
	if len(headers) == 1 {
		shown.Scheme, shown.Token, _ = strings.Cut(headers[0], " ")
		shown.Token = strings.Trim(shown.Token, " ")
	}
	switch query := request.URL.RawQuery; {
	case query != "" && request.URL.Query().Has("access_token"), strings.Count(shown.Token, ".") == 2 && strings.Contains(request.RequestURI, shown.Token):
		return nil, r.Count(Invalid("the address contains a token; send it only in the Authorization header"))
	case len(headers) > 1:
		return nil, r.Count(Invalid("the request has several Authorization headers; send one"))
	case len(headers) == 0:
		refusal := Refuse(http.StatusUnauthorized, identity.CodeUnauthenticated, "the request has no token; send a session token as Authorization: Bearer")
		refusal.Challenge = r.challenge("", r.InitialScopes...)
		return nil, r.Count(refusal)
	}
	if shown.Scheme != "Bearer" {
		shown.Proofs, shown.URLs = request.Header.Values(wire.HeaderDPoP), []string{r.Origin + request.URL.EscapedPath()}
	}
	caller := &Caller{SourceIP: r.Proxies.ClientOf(request)}
	if header := request.Header.Get("Traceparent"); len(header) <= maxTraceparent {
		caller.traceparent = strings.ToValidUTF8(header, "")
	}
	return r.authenticate(request.Context(), caller, shown)
}

// AuthenticateToken checks a bearer token that came without a network connection.
func (r *Route) AuthenticateToken(ctx context.Context, token string) (*Caller, *Refusal) {
	return r.authenticate(ctx, &Caller{}, client.Shown{Scheme: "Bearer", Token: token})
}

func (r *Route) authenticate(ctx context.Context, caller *Caller, shown client.Shown) (*Caller, *Refusal) {
	application, refusal := r.Settings()
	if refusal != nil {
		return nil, r.Count(refusal)
	}
	claims, err := r.guard.uplink.Validate(ctx, application.Audience, shown)
	if err == nil {
		caller.Claims, caller.token = claims, shown.Token
		return caller, nil
	}
	invalid, ok := errors.AsType[*client.TokenError](err)
	switch {
	case !ok:
		return nil, r.Count(noLease())
	case invalid.Reason == tokens.ReasonRevoked && invalid.Claims != nil && invalid.Claims.HasAudience(application.Audience):
		// The audit trail shows that a stopped agent kept trying.
		caller.Claims = invalid.Claims
		return nil, r.refuse(r.newDecision(&Request{Caller: caller, Tool: r.label}), r.revoked())
	case invalid.Reason == tokens.ReasonExpired:
		return nil, r.Count(r.expired())
	case invalid.Reason == client.ReasonAudience:
		return nil, r.Count(r.invalidToken(identity.CodeUnauthenticated, "the token is for another application; request one for "+r.Application))
	case invalid.Reason == client.ReasonProof:
		refusal = r.invalidToken(identity.CodeProofInvalid, "the token is not usable: "+invalid.Detail)
		refusal.Challenge += `, DPoP error="invalid_dpop_proof"`
		return nil, r.Count(refusal)
	}
	return nil, r.Count(r.invalidToken(identity.CodeUnauthenticated, "the token is not valid; request a new one"))
}

func (r *Route) revoked() *Refusal {
	return r.invalidToken(identity.CodeRevoked, "the token was revoked; ask the agent's owner")
}

func (r *Route) expired() *Refusal {
	return r.invalidToken(CodeExpired, "the token has expired; request a new one")
}
