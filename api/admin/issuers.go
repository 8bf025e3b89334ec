package admin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

var issuers = resource[*identity.TrustedIssuer]{
	noun: "trusted issuer", path: "/api/v1/trusted-issuers", lookup: (*fsm.View).TrustedIssuer, page: (*fsm.View).TrustedIssuers,
	key:  func(x *identity.TrustedIssuer) (string, uint64) { return x.ID, x.Revision },
	show: func(c *api.Call, x *identity.TrustedIssuer) any { return showIssuer(c, x) },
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
			Method: "PATCH", Path: issuers.path + "/{id}", Name: "patchTrustedIssuer", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision), Media: api.MediaMergePatch, Since: 2,
			Request: wire.TrustedIssuerUpdate{}, Response: wire.TrustedIssuer{}, Status: 200, Summary: "Update an issuer's sign-in settings (RFC 7396)", Handler: issuers.with(patchIssuer),
		},
		{
			Method: "DELETE", Path: issuers.path + "/{id}", Name: "distrustIssuer", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Remove a trusted issuer and end its sign-ins; sessions and delegations remain", Handler: a.distrustIssuer,
		},
	}
}

func showIssuer(c *api.Call, t *identity.TrustedIssuer) wire.TrustedIssuer {
	answer := wire.TrustedIssuer{
		ID: t.ID, Issuer: t.Issuer, ClientIDs: api.NonNil(t.Clients), PrincipalClaim: t.Principal, EmailDomains: t.Domains,
		MaxAgeSeconds: t.MaxAge, JWKS: json.RawMessage(t.Keys), JWKSURI: t.KeysURI, CreatedAt: t.Created, CreatedBy: t.By, IdentityGrants: t.IdentityGrants, Revision: t.Revision,
	}
	if answer.SignIn = signInRequestOf(t.SignIn); answer.SignIn != nil {
		answer.SignIn.ClientSecret, answer.HasClientSecret, answer.RedirectURIs = "", t.SignIn.ClientSecret != "", c.RedirectURIs()
	}
	return answer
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
	if err := setSignIn(c, &issuer, request.SignIn); err != nil {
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

func patchIssuer(c *api.Call, current *identity.TrustedIssuer) error {
	request, ifRevision, err := readUpdate(c, wire.TrustedIssuerUpdate{SignIn: signInRequestOf(current.SignIn)}, current.Revision)
	if err != nil {
		return err
	}
	issuer := *current
	if err := setSignIn(c, &issuer, request.SignIn); err != nil {
		return err
	}
	return issuers.update(c, fsm.ConfigureSignIn{Issuer: issuer.ID, Settings: issuer.SignIn, IfRevision: ifRevision})
}

// setSignIn replaces the sign-in settings and validates the whole issuer.
func setSignIn(c *api.Call, issuer *identity.TrustedIssuer, r *wire.SignInSettings) error {
	issuer.SignIn = nil
	address, err := url.Parse(issuer.Issuer)
	if r == nil || err != nil {
		return issuer.Validate()
	}
	issuer.SignIn = &identity.SignInSettings{
		Name: cmp.Or(r.Name, address.Hostname()), ClientID: r.ClientID, ClientSecret: r.ClientSecret,
		Scopes: cmp.Or(r.Scopes, "email openid profile"), GroupsClaim: cmp.Or(r.GroupsClaim, "groups"), By: c.Caller().ID(),
	}
	for i, row := range r.Roles {
		limit, err := approverLimitOf(fmt.Sprintf("/sign_in/roles/%d/approves", i), row.Approves)
		if err != nil {
			return err
		}
		issuer.SignIn.Roles = append(issuer.SignIn.Roles, identity.GroupRoles{Group: row.Group, Roles: row.Roles, Approves: limit})
	}
	return issuer.Validate()
}

// signInRequestOf includes the client secret, so that a merge patch keeps it.
func signInRequestOf(s *identity.SignInSettings) *wire.SignInSettings {
	if s == nil {
		return nil
	}
	r := &wire.SignInSettings{Name: s.Name, ClientID: s.ClientID, ClientSecret: s.ClientSecret, Scopes: s.Scopes, GroupsClaim: s.GroupsClaim}
	for i, row := range s.Roles {
		r.Roles = append(r.Roles, wire.GroupRoles{Group: row.Group, Roles: row.Roles})
		if !row.Approves.IsZero() {
			r.Roles[i].Approves = new(wire.ApproverLimit(row.Approves))
		}
	}
	return r
}
