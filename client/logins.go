package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/deputy-id/deputy/api/wire"
)

// AuthorizeDevice starts a login with a code that the user types into a browser (RFC 8628). It needs no credential.
func (c *Client) AuthorizeDevice(ctx context.Context) (*wire.DeviceAuthorization, error) {
	return asCommandLine[wire.DeviceAuthorization](ctx, c, wire.DeviceAuthorizationPath, url.Values{})
}

// DeviceToken polls once for the secret of the new sign-in. Until the user decides, it returns an *Error whose OAuth is
// authorization_pending or slow_down.
func (c *Client) DeviceToken(ctx context.Context, deviceCode string) (*wire.Token, error) {
	return asCommandLine[wire.Token](ctx, c, "/oauth2/token", url.Values{"grant_type": {wire.GrantDevice}, "device_code": {deviceCode}})
}

// DecideLogin allows or denies a login of the command line. The client's token must be a browser's sign-in. It is safe to repeat.
func (c *Client) DecideLogin(ctx context.Context, d wire.LoginDecision) (*wire.Login, error) {
	return repeat[wire.Login](ctx, c, "/api/v1/me/logins", nil, d)
}

// RedeemLogin exchanges the code from DecideLogin for the secret of a new sign-in. Pass the login's index to Observe first.
// A repetition within two minutes returns the same secret.
func (c *Client) RedeemLogin(ctx context.Context, r wire.LoginRedemption) (*wire.Token, error) {
	return repeat[wire.Token](ctx, c, "/api/v1/logins/token", nil, r)
}

func asCommandLine[T any](ctx context.Context, c *Client, path string, form url.Values) (*T, error) {
	out := new(T)
	form.Set("client_id", wire.LoginClientID)
	_, err := c.Do(ctx, &Request{Method: http.MethodPost, Path: path, Form: form, Repeatable: true}, out)
	return orNil(out, err)
}
