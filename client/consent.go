package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

const oauthClientsPath = "/api/v1/clients"

// PutOAuthClient registers an agent as an OAuth client, or replaces its registration.
func (c *Client) PutOAuthClient(ctx context.Context, agent string, r wire.OAuthClientRequest, options ...Option) (*wire.OAuthClient, error) {
	return write[wire.OAuthClient](ctx, c, http.MethodPut, at(oauthClientsPath, agent), nil, r, options...)
}

// OAuthClient reads an agent's registration.
func (c *Client) OAuthClient(ctx context.Context, agent string) (*wire.OAuthClient, error) {
	return get[wire.OAuthClient](ctx, c, at(oauthClientsPath, agent))
}

// OAuthClients lists the clients by agent.
func (c *Client) OAuthClients(ctx context.Context, l List) (*Page[wire.OAuthClient], error) {
	return page[wire.OAuthClient](ctx, c, oauthClientsPath, l.query())
}

// DeleteOAuthClient removes a registration, and ends the agent's sessions and refresh tokens. The agent remains.
func (c *Client) DeleteOAuthClient(ctx context.Context, agent, reason string, options ...Option) (*wire.Deleted, error) {
	return write[wire.Deleted](ctx, c, http.MethodDelete, at(oauthClientsPath, agent), reasonQuery(reason), nil, options...)
}

// AuthorizationRequest checks the raw query of /oauth2/authorize, and needs no credential. After an error, the browser must
// not be sent to the redirect URI.
func (c *Client) AuthorizationRequest(ctx context.Context, rawQuery string) (*wire.AuthorizationRequest, error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return nil, &Error{
			Status: http.StatusBadRequest, Code: identity.CodeInvalid,
			Detail: "the authorization request is not a valid query", Hint: "start again in the program that sent you here",
		}
	}
	out := new(wire.AuthorizationRequest)
	_, err = c.Do(ctx, &Request{Method: http.MethodGet, Path: "/api/v1/authorization-requests", Query: query}, out)
	return orNil(out, err)
}

// DecideConsent allows or cancels an authorization request. The client's token must be the user's sign-in. It is safe to repeat.
func (c *Client) DecideConsent(ctx context.Context, d wire.ConsentDecision) (*wire.ConsentResult, error) {
	return repeat[wire.ConsentResult](ctx, c, "/api/v1/me/consents", nil, d)
}

// AuthorizationCode is a code with the values of the request that it answers.
type AuthorizationCode struct {
	Code, Verifier, RedirectURI string
	TokenOptions
}

// RedeemCode exchanges a code for an access token and a refresh token. A public client's credentials have only the ID.
func (c *Client) RedeemCode(ctx context.Context, who Credentials, code AuthorizationCode) (*wire.Token, error) {
	form := url.Values{"grant_type": {"authorization_code"}, "code": {code.Code}, "code_verifier": {code.Verifier}, "redirect_uri": {code.RedirectURI}}
	form.Set("client_id", who.ID)
	return c.grant(ctx, who, form, code.TokenOptions)
}

// RefreshToken returns a new access token and the next refresh token. Keep the old one after any error except invalid_grant.
func (c *Client) RefreshToken(ctx context.Context, who Credentials, token string, o TokenOptions) (*wire.Token, error) {
	return c.grant(ctx, who, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {token}, "client_id": {who.ID}}, o)
}
