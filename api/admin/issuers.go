package admin

import (
	"encoding/json"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

func (a *handlers) issuerRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: issuersPath, Name: "trustIssuer", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Request: wire.TrustedIssuerRequest{}, Response: wire.TrustedIssuer{}, Status: 201, Summary: "Take an OpenID Connect issuer's word for who a user is", Handler: a.trustIssuer,
		},
		{
			Method: "GET", Path: issuersPath, Name: "listTrustedIssuers", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.TrustedIssuer{}, Status: 200, Summary: "List trusted issuers by id", Handler: a.listIssuers,
		},
		{
			Method: "GET", Path: issuersPath + "/{id}", Name: "getTrustedIssuer", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.TrustedIssuer{}, Status: 200, Summary: "Get a trusted issuer", Handler: a.getIssuer,
		},
		{
			Method: "DELETE", Path: issuersPath + "/{id}", Name: "distrustIssuer", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Take an issuer's word no longer; what it has begun goes on", Handler: a.distrustIssuer,
		},
	}
}

const issuersPath = "/api/v1/trusted-issuers"

func showIssuer(t *identity.TrustedIssuer) wire.TrustedIssuer {
	return wire.TrustedIssuer{
		ID: t.ID, Issuer: t.Issuer, ClientIDs: api.NonNil(t.Clients), PrincipalClaim: t.Principal, EmailDomains: t.Domains,
		MaxAgeSeconds: t.MaxAge, JWKS: rawKeys(t.Keys), JWKSURI: t.KeysURI, CreatedAt: t.Created, CreatedBy: t.By, IdentityGrants: t.IdentityGrants, Revision: t.Revision,
	}
}

// publicKeys reads a JWKS, or one JWK, of a request, and spells it for the log.
func publicKeys(c *api.Call, pointer string, given json.RawMessage) (string, error) {
	if len(given) == 0 {
		return "", nil
	}
	keys, err := proofs.ParseKeys(given)
	if err != nil {
		return "", api.InvalidField(pointer, "%v", err)
	}
	for _, alg := range keys.Algorithms() {
		// Nodes of the first release could not read what is stored.
		if have := c.View().Format(); have < 2 && (alg == proofs.ES384 || alg == proofs.PS256) {
			return "", fsm.UpgradeUnderWay(have, 2)
		}
	}
	return string(keys.Canonical()), nil
}

func (a *handlers) trustIssuer(c *api.Call) error {
	var request wire.TrustedIssuerRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	keys, err := publicKeys(c, "/jwks", request.JWKS)
	if err != nil {
		return err
	}
	issuer := identity.TrustedIssuer{
		ID: c.NewID(identity.PrefixIssuer), Issuer: request.Issuer, Clients: sortedSet(request.ClientIDs),
		Principal: request.PrincipalClaim, Domains: sortedSet(request.EmailDomains), MaxAge: request.MaxAgeSeconds,
		Keys: keys, KeysURI: request.JWKSURI, Created: c.Now(), IdentityGrants: request.IdentityGrants,
	}
	if issuer.Principal == "" {
		issuer.Principal = identity.ClaimEmail
	}
	if issuer.MaxAge == 0 {
		issuer.MaxAge = identity.DefaultIDTokenAgeSeconds
	}
	if err := issuer.Validate(); err != nil {
		return err
	}
	if issuer.Issuer == c.View().Settings().Issuer {
		return api.InvalidField("/issuer", "is this cluster itself, whose tokens are no ID tokens")
	}
	trusted, _, err := api.Propose[*identity.TrustedIssuer](c, fsm.TrustIssuer{Issuer: issuer})
	if err != nil {
		return err
	}
	c.SetETag(trusted.Revision)
	return c.Created(issuersPath, trusted.ID, showIssuer(trusted))
}

func (a *handlers) listIssuers(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	list := c.View().TrustedIssuers(c.QueryID("after"), limit+1)
	return api.AnswerList(c, list, limit, showIssuer, func(t *identity.TrustedIssuer) string { return t.ID })
}

func (a *handlers) getIssuer(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	issuer, ok := c.View().TrustedIssuer(id)
	if !ok {
		return api.NotFound("trusted issuer", id)
	}
	c.SetETag(issuer.Revision)
	return c.Answer(fasthttp.StatusOK, showIssuer(issuer))
}

func (a *handlers) distrustIssuer(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	var current uint64
	if issuer, ok := c.View().TrustedIssuer(id); ok {
		current = issuer.Revision
	}
	revision, err := c.IfRevision(current)
	if err != nil {
		return err
	}
	gone, result, err := api.ProposeStop[*identity.TrustedIssuer](c, fsm.DistrustIssuer{ID: id, IfRevision: revision})
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: gone.ID, Known: true, Index: result.Index}, nil)
}
