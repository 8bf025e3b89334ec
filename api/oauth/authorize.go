package oauth

import (
	"bytes"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
)

const (
	authorizePath = "/oauth2/authorize"
)

// signInPage is for people whose program has sent them here.
const signInPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>You can't sign in here</title>
<style>body{font:16px/1.5 system-ui,sans-serif;max-width:36em;margin:4em auto;padding:0 1em}</style>
<h1>You can't sign in here</h1>
<p>A program has sent you to Deputy to sign in, so that it may act for you. That works once an admin has finished the upgrade of this cluster. Nothing has
changed, and you can close this page.</p>
<p>If you run the program, give it an agent's credentials (<code>deputy agent credential create NAME</code>) and set it to the
grant <code>client_credentials</code>. The error is <code>unsupported_response_type</code>.</p>
</html>
`

// authorizationEndpoint serves GET /oauth2/authorize until the upgrade is finished; then package login takes over. It never redirects, as no
// redirect URI is registered (RFC 6749 section 4.1.2.1).
func (a *handlers) authorizationEndpoint(c *api.Call) error {
	wantsPage := bytes.Contains(c.HTTP().Request.Header.Peek(fasthttp.HeaderAccept), []byte(api.MediaHTML))
	if c.Query("response_type") != "" && !wantsPage {
		return api.OAuthError("unsupported_response_type", identity.Errorf(identity.CodeInvalid, "people can't sign in here, so no response type is supported").
			WithHint("use grant_type=%s with the credentials of an agent at %s", grantClientCredentials, api.TokenPath))
	}
	h := &c.HTTP().Response.Header
	h.SetContentType(api.MediaHTML + "; charset=utf-8")
	h.Set(fasthttp.HeaderCacheControl, "no-store")
	h.Set(fasthttp.HeaderContentSecurityPolicy, "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")
	c.HTTP().Response.SetBodyString(signInPage)
	return nil
}
