package client

import (
	"context"
	"net/http"

	"github.com/deputy-id/deputy/api/wire"
)

const mySignInsPath = "/api/v1/me/sign-ins"

// SignInProviders lists the ways to sign in. It needs no credential.
func (c *Client) SignInProviders(ctx context.Context) (*wire.SignInProviders, error) {
	return get[wire.SignInProviders](ctx, c, "/api/v1/sign-in/providers")
}

// SignIn starts a sign-in. Without a code or a demo person, it derives from the client's token and never outlasts its expiry.
// A provider accepts a code once, so a lost response requires a new code.
func (c *Client) SignIn(ctx context.Context, r wire.SignInRequest) (*wire.NewSignIn, error) {
	out := new(wire.NewSignIn)
	_, err := c.Do(ctx, &Request{Method: http.MethodPost, Path: "/api/v1/sign-ins", Body: r, Repeatable: r.Code == ""}, out)
	return orNil(out, err)
}

// Me describes the client's token: an API token, a sign-in or an ID token.
func (c *Client) Me(ctx context.Context) (*wire.Me, error) {
	return get[wire.Me](ctx, c, "/api/v1/me")
}

// SignOut ends the sign-in that is the client's token. Sessions that it started continue.
func (c *Client) SignOut(ctx context.Context, options ...Option) (*wire.Change, error) {
	return write[wire.Change](ctx, c, http.MethodDelete, "/api/v1/me/sign-in", nil, nil, options...)
}

// MySignIns lists the user's own sign-ins.
func (c *Client) MySignIns(ctx context.Context) (*Page[wire.SignIn], error) {
	return page[wire.SignIn](ctx, c, mySignInsPath, nil)
}

// EndMySignIn ends one of the user's own sign-ins.
func (c *Client) EndMySignIn(ctx context.Context, id string, options ...Option) (*wire.Change, error) {
	return write[wire.Change](ctx, c, http.MethodDelete, at(mySignInsPath, id), nil, nil, options...)
}

// SignIns lists a person's sign-ins.
func (c *Client) SignIns(ctx context.Context, principal string) (*Page[wire.SignIn], error) {
	return page[wire.SignIn](ctx, c, at(principalsPath, principal, "sign-ins"), nil)
}

// EndSignIns ends all sign-ins of a person. Their sessions and delegations continue.
func (c *Client) EndSignIns(ctx context.Context, principal string, options ...Option) (*wire.Change, error) {
	return write[wire.Change](ctx, c, http.MethodDelete, at(principalsPath, principal, "sign-ins"), nil, nil, options...)
}

// ResolveLink decides about another account that has claimed the principal's address.
func (c *Client) ResolveLink(ctx context.Context, principal string, r wire.LinkResolution, options ...Option) (*wire.Principal, error) {
	return write[wire.Principal](ctx, c, http.MethodPost, at(principalsPath, principal, "link"), nil, r, options...)
}

// PatchTrustedIssuer applies a JSON merge patch (RFC 7396) in the form of a wire.TrustedIssuerUpdate.
func (c *Client) PatchTrustedIssuer(ctx context.Context, id string, patch any) (*wire.TrustedIssuer, error) {
	return write[wire.TrustedIssuer](ctx, c, http.MethodPatch, at(issuersPath, id), nil, patch)
}
