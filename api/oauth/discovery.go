package oauth

import (
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

// jwksCache is how long a validator may use the keys without asking again. A node's key is published well
// before its first use, so that a minute's delay is never seen.
const jwksCache = "public, max-age=60"

func (a *handlers) jwks(c *api.Call) error {
	ring := a.Keys()
	keys := ring.JWKS()
	if alg := c.Query("alg"); alg != "" {
		if !slices.Contains(identity.SigningAlgs(), identity.SigningAlg(alg)) {
			return api.InvalidParameter("alg", "is %.32q; tokens are signed with %s or %s", alg, identity.EdDSA, identity.ES256)
		}
		keys = ring.JWKSOf(identity.SigningAlg(alg))
	}
	if ring.Empty() {
		// Not that there are none, but that this node has heard of none yet.
		if err := a.RequireLease(c); err != nil {
			return err
		}
	}
	c.HTTP().Response.Header.Set(fasthttp.HeaderCacheControl, jwksCache)
	if a.RequireLease(c) != nil { // keys that came since may be missing
		c.HTTP().Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
		c.HTTP().Response.Header.Set(wire.HeaderFresh, "false")
	}
	if c.NotModified(keys.ETag) {
		return nil
	}
	c.HTTP().Response.Header.SetContentType(api.ContentTypeJSON)
	c.HTTP().Response.SetBody(keys.JSON)
	return nil
}

// metadata lists what works (RFC 8414), and what libraries do not go on without. What OpenID Connect Discovery has of ID tokens
// is that of access tokens: libraries that verify them take no algorithm that is not listed, and RS256 alone without a list.
func (a *handlers) metadata(c *api.Call) error {
	issuer := c.View().Settings().Issuer
	if issuer == "" {
		if err := a.RequireLease(c); err != nil {
			return err
		}
	}
	base := strings.TrimRight(issuer, "/")
	methods := []string{"client_secret_basic", "client_secret_post", "private_key_jwt"}
	algorithms := api.Words(proofs.Algorithms()...)
	c.HTTP().Response.SetStatusCode(fasthttp.StatusOK)
	c.HTTP().Response.Header.SetContentType(api.ContentTypeJSON)
	c.HTTP().Response.Header.Set(fasthttp.HeaderCacheControl, "public, max-age=300")
	if a.RequireLease(c) != nil { // grants may be missing until the node has replayed its log
		c.HTTP().Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
		c.HTTP().Response.Header.Set(wire.HeaderFresh, "false")
	}
	metadata := wire.Metadata{
		Issuer:                issuer,
		AuthorizationEndpoint: base + authorizePath,
		TokenEndpoint:         base + api.TokenPath,
		JWKSURI:               base + "/.well-known/jwks.json",
		IntrospectionEndpoint: base + "/oauth2/introspect",
		RevocationEndpoint:    base + "/oauth2/revoke",
		// Libraries refuse metadata without it, even if they use another grant.
		ResponseTypesSupported:           []string{"code"},
		GrantTypesSupported:              []string{grantClientCredentials, grantExchange, grantJWTBearer, grantCIBA},
		TokenEndpointAuthMethods:         methods,
		IntrospectionEndpointAuthMethods: methods,
		RevocationEndpointAuthMethods:    methods,

		TokenEndpointAuthAlgorithms:         algorithms,
		IntrospectionEndpointAuthAlgorithms: algorithms,
		RevocationEndpointAuthAlgorithms:    algorithms,
		BackchannelEndpoint:                 base + api.BackchannelPath,
		BackchannelModes:                    []string{"poll"},

		GlobalRevocationEndpoint: base + api.GlobalRevocationPath,

		GrantProfiles: []string{profileIDJAG},

		DPoPAlgorithms: algorithms,

		CodeChallengeMethods:           []string{"S256"},
		SubjectTypes:                   []string{"public"},
		IDTokenAlgorithms:              api.Words(identity.SigningAlgs()...),
		IntrospectionSigningAlgorithms: api.Words(identity.SigningAlgs()...),
	}
	offerConsent(c, &metadata)
	offerDeviceGrant(c, &metadata)
	c.HTTP().Response.SetBodyRaw(api.EncodeJSON(metadata))
	return nil
}

// offerConsent lists the authorization code flow once a client can use it.
func offerConsent(c *api.Call, m *wire.Metadata) {
	if len(c.View().OAuthClients("", 1)) == 0 {
		return
	}
	m.GrantTypesSupported = append(m.GrantTypesSupported, api.GrantCode, api.GrantRefresh)
	m.RevocationEndpointAuthMethods = slices.Concat(m.RevocationEndpointAuthMethods, []string{"none"})
	m.TokenEndpointAuthMethods = m.RevocationEndpointAuthMethods
	m.ResponseModes, m.IssuerInResponse, m.ClientDocuments = []string{"query"}, true, true
}
