// Package oauth serves agents and services: it mints, introspects and revokes tokens, and publishes keys and metadata.
//
// A mint runs from token.go (or session.go) through the file of its grant type to mint.go. approval.go wraps it if a policy
// requires a person's approval.
package oauth

import (
	"slices"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
)

type handlers struct {
	*api.API
	paces     paces
	documents clientDocuments
}

// Routes is this package's api.Module.
func Routes(frame *api.API) ([]api.Route, error) {
	a := &handlers{API: frame}
	return slices.Concat(a.routes(), a.consentRoutes(), a.loginRoutes()), nil
}

func (a *handlers) routes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: "/api/v1/sessions", Name: "createSession", Kind: api.KindMint, Roles: api.Runtimes, Request: wire.SessionRequest{}, Response: wire.Session{}, Status: 201,
			Summary: "Start a session: by an API token with role runtime, or with the agent's own credentials (HTTP Basic)", Handler: a.createSession,
		},
		{
			Method: "POST", Path: "/oauth2/token", Name: "token", Kind: api.KindOAuth, Media: api.MediaForm, Request: wire.TokenRequest{}, Response: wire.Token{}, Status: 200,
			Summary: "Mint a token (RFC 6749: client_credentials, authorization_code, refresh_token; RFC 8693: token exchange; OpenID Connect CIBA)", Handler: a.token,
		},
		{
			Method: "POST", Path: "/oauth2/introspect", Name: "introspect", Kind: api.KindOAuth, Media: api.MediaForm, Request: wire.IntrospectionForm{}, Response: wire.Introspection{}, Status: 200, Signed: wire.ContentTypeIntrospection,
			Summary: "Introspect a token for the calling application (RFC 7662; signed: RFC 9701)", Handler: a.introspect,
		},
		{
			Method: "POST", Path: "/oauth2/introspect/batch", Name: "introspectBatch", Kind: api.KindOAuth, Request: wire.IntrospectionBatch{}, Response: wire.IntrospectionResults{}, Status: 200,
			Summary: "Introspect up to 100 tokens in one request, with HTTP Basic", Handler: a.introspectBatch,
		},
		{
			Method: "GET", Path: "/oauth2/check", Name: "checkRequest", Kind: api.KindOAuth, Proxied: true, Status: 200,
			Query: []api.Param{
				{Name: api.FormScope, Doc: "scopes that the token must have, separated by spaces", Type: "string"},
				{Name: api.FormTool, Doc: "the tool that is called; it is kept in the audit trail", Type: "string"},
				{Name: paramMetadata, Doc: "URL of the application's metadata (RFC 9728), for the challenge", Type: "string"},
				{Name: "uri", Doc: "path and query of the proxied request, not escaped; all that follows belongs to it", Type: "string"},
			},
			Summary: "Check the token of a proxied request", Handler: a.checkRequest,
		},
		{
			Method: "POST", Path: "/oauth2/revoke", Name: "revokeToken", Kind: api.KindOAuth, Media: api.MediaForm, Request: wire.TokenForm{}, Status: 200,
			Summary: "Revoke a token's session, or a refresh token's chain (RFC 7009)", Handler: a.revokeToken,
		},
		{
			Method: "POST", Path: api.BackchannelPath, Name: "backchannelAuthentication", Kind: api.KindOAuth, Media: api.MediaForm, Request: wire.BackchannelRequest{}, Response: wire.Backchannel{}, Status: 200,
			Summary: "Ask a human to approve a session, and poll for the answer at the token endpoint (OpenID Connect CIBA)", Handler: a.backchannel,
		},
		{
			Method: "GET", Path: authorizePath, Name: "authorize", Kind: api.KindPublic, Produces: api.MediaHTML, Status: 200,
			Query:   authorizationParams(),
			Summary: "Ask the user for consent in a browser (RFC 6749 section 4.1, with PKCE)", Handler: a.authorizationEndpoint,
		},
		{
			Method: "GET", Path: "/.well-known/jwks.json", Name: "jwks", Kind: api.KindPublic, Response: wire.JWKS{}, Status: 200, Unchanged: true, Open: true,
			Query:   []api.Param{{Name: "alg", Doc: "only the keys for EdDSA or for ES256: some verifiers reject a set for one key of another kind", Type: "string"}},
			Summary: "Get the public keys of all nodes (RFC 7517)", Handler: a.jwks,
		},
		{
			Method: "GET", Path: "/.well-known/oauth-authorization-server", Name: "metadata", Kind: api.KindPublic, Response: wire.Metadata{}, Status: 200, Open: true,
			Summary: "Get the authorization server's metadata (RFC 8414)", Handler: a.metadata,
		},
		{
			Method: "GET", Path: "/.well-known/openid-configuration", Name: "openidConfiguration", Kind: api.KindPublic, Response: wire.Metadata{}, Status: 200, Open: true,
			Summary: "Get the same metadata at the OpenID Connect path", Handler: a.metadata,
		},
	}
}
