package admin

import (
	"cmp"
	"encoding/json"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

var issuers = resource[*identity.TrustedIssuer]{
	noun: "trusted issuer", path: "/api/v1/trusted-issuers", lookup: (*fsm.View).TrustedIssuer, page: (*fsm.View).TrustedIssuers,
	key:  func(x *identity.TrustedIssuer) (string, uint64) { return x.ID, x.Revision },
	show: func(_ *api.Call, x *identity.TrustedIssuer) any { return showIssuer(x) },
}

func (a *handlers) issuerRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: issuers.path, Name: "trustIssuer", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Request: wire.TrustedIssuerRequest{}, Response: wire.TrustedIssuer{}, Status: 201, Summary: "Trust an OpenID Connect issuer to identify users", Handler: a.trustIssuer,
		},
		{
			Method: "GET", Path: issuers.path, Name: "listTrustedIssuers", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.TrustedIssuer{}, Status: 200, Summary: "List trusted issuers by id", Handler: issuers.list,
		},
		{
			Method: "GET", Path: issuers.path + "/{id}", Name: "getTrustedIssuer", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.TrustedIssuer{}, Status: 200, Summary: "Get a trusted issuer", Handler: issuers.get,
		},
		{
			Method: "DELETE", Path: issuers.path + "/{id}", Name: "distrustIssuer", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Remove a trusted issuer; existing sessions and delegations remain", Handler: a.distrustIssuer,
		},
	}
}

func showIssuer(t *identity.TrustedIssuer) wire.TrustedIssuer {
	return wire.TrustedIssuer{
		ID: t.ID, Issuer: t.Issuer, ClientIDs: api.NonNil(t.Clients), PrincipalClaim: t.Principal, EmailDomains: t.Domains,
		MaxAgeSeconds: t.MaxAge, JWKS: json.RawMessage(t.Keys), JWKSURI: t.KeysURI, CreatedAt: t.Created, CreatedBy: t.By, IdentityGrants: t.IdentityGrants, Revision: t.Revision,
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
		Principal: cmp.Or(request.PrincipalClaim, identity.ClaimEmail), Domains: sortedSet(request.EmailDomains),
		MaxAge: cmp.Or(request.MaxAgeSeconds, identity.DefaultIDTokenAgeSeconds),
		Keys:   keys, KeysURI: request.JWKSURI, Created: c.Now(), IdentityGrants: request.IdentityGrants,
	}
	if err := issuer.Validate(); err != nil {
		return err
	}
	if issuer.Issuer == c.View().Settings().Issuer {
		return api.InvalidField("/issuer", "is this cluster, which issues no ID tokens")
	}
	return issuers.create(c, fsm.TrustIssuer{Issuer: issuer})
}

func (a *handlers) distrustIssuer(c *api.Call) error {
	return issuers.delete(c, func(id, _ string, ifRevision uint64) fsm.Body {
		return fsm.DistrustIssuer{ID: id, IfRevision: ifRevision}
	})
}
