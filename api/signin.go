package api

import (
	"bytes"
	"slices"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// PrefixSignIn begins the secret of a sign-in.
const PrefixSignIn = "dpu_"

func (c *Call) presentsSignIn() bool {
	_, secret := Authorization(c.ctx)
	return bytes.HasPrefix(secret, []byte(PrefixSignIn))
}

// identifySignIn makes the owner of a sign-in the caller.
func (c *Call) identifySignIn(hash [32]byte) error {
	in, ok := c.view.SignInByHash(hash)
	if !ok || in.Provider == identity.DemoProvider && !c.OffersDemo() {
		return fsm.SignInEnded()
	}
	found, ok := signedIn(c.view, in, c.now)
	if !ok || c.stopPending(in) {
		return fsm.SignInEnded()
	}
	if found.User == nil && c.route.User {
		return identity.Errorf(identity.CodeForbidden, "this sign-in belongs to an API token, and the request needs a person").
			WithHint("sign in with your identity provider")
	}
	if found.User != nil {
		c.payer = "user " + found.person // further sign-ins add no quota
	}
	found.personal = c.route.User
	c.caller = found
	return nil
}

// stopPending reports whether a stop of the person has reached this node ahead of the log. It ignores the request's own
// stop, or people could not stop themselves.
func (c *Call) stopPending(in *identity.SignIn) bool {
	return c.origin == nil && len(c.Audit.handles) == 0 && c.api.Revocations.Revoked(c.view.PersonHandles(in.Principal)...)
}

// signedIn returns the caller behind a valid sign-in, with the roles that the provider's table gives now.
func signedIn(v *fsm.View, in *identity.SignIn, now identity.Instant) (caller, bool) {
	if now >= in.Expires {
		return caller{}, false
	}
	if in.Token != "" {
		token, ok := v.APIToken(in.Token)
		if !ok || v.APITokenSuspended(token) {
			return caller{}, false
		}
		return caller{Token: token, SignIn: in, Credential: token.ID, person: v.PersonOf(token.Person)}, true
	}
	p, ok := v.Principal(in.Principal)
	settings := SignInSettings(v, in.Provider)
	if !ok || p.Link == nil || settings == nil {
		return caller{}, false
	}
	account := &p.Link.Account
	user := &User{Principal: v.Spellings(account.Address)[0], Issuer: in.Provider, Account: account, person: v.PersonOf(p.ID)}
	token := &identity.APIToken{ID: in.ID, Name: user.Principal, Created: in.Created, Expires: in.Expires, Person: user.person}
	roles, limits := settings.Rights(account.Groups)
	for _, role := range roles {
		if now < in.RoleEnds(role) {
			token.Roles = append(token.Roles, role)
		} else {
			user.lapsed = append(user.lapsed, role)
		}
	}
	token.Approves = limits
	return caller{Token: token, User: user, SignIn: in, Credential: in.ID, person: user.person}, true
}

// SignInHolds reports whether a sign-in is still valid and has all the roles. A stream checks it while it runs.
func (a *API) SignInHolds(id string, roles []identity.Role) bool {
	view := a.FSM.View()
	in, ok := view.SignIn(id)
	if !ok {
		return false
	}
	found, ok := signedIn(view, in, a.Now())
	return ok && !slices.ContainsFunc(roles, func(role identity.Role) bool { return !found.Token.Has(role) })
}

// SignInSettings returns the settings of a provider, or nil if people cannot sign in with it.
func SignInSettings(v *fsm.View, provider string) *identity.SignInSettings {
	if provider == identity.DemoProvider {
		return demoSettings()
	}
	if issuer, ok := v.TrustedIssuer(provider); ok {
		return issuer.SignIn
	}
	return nil
}

// Person returns the stable key of the human behind the caller, or "". An API token counts as the person who created it.
func (c caller) Person() string { return c.person }

// MayApprove reports whether the caller's roles cover approvals for an agent of the owner group at the application.
func (c caller) MayApprove(ownerGroup, application string) bool {
	return c.Token != nil && c.Token.MayApprove(ownerGroup, application)
}

// ShowSignIn describes the owner of a valid sign-in.
func ShowSignIn(v *fsm.View, in *identity.SignIn, now identity.Instant) wire.Me {
	found, _ := signedIn(v, in, now)
	return found.Me()
}

// Me describes a caller that is a person or has an API token.
func (c caller) Me() wire.Me {
	me := wire.Me{Person: c.person, Roles: []wire.HeldRole{}, Groups: []string{}}
	if t := c.Token; t != nil {
		me.Name, me.APITokenID, me.ExpiresAt = t.Name, t.ID, t.Expires
		for _, role := range t.Roles {
			me.Roles = append(me.Roles, wire.HeldRole{Role: role, ExpiresAt: t.Expires})
		}
		for _, limit := range t.Approves {
			me.Approves = append(me.Approves, wire.ApproverLimit(limit))
		}
	}
	if u := c.User; u != nil {
		me.Name, me.PrincipalID, me.Provider, me.LapsedRoles, me.APITokenID = u.Principal, u.Principal, u.Issuer, u.lapsed, ""
		if u.Account != nil {
			me.Groups, me.GroupsUnknown = NonNil(u.Account.Groups), u.Account.GroupsUnknown
		}
		if u.token != nil {
			me.ExpiresAt = u.token.Expires
		}
	}
	if in := c.SignIn; in != nil {
		me.SignInID, me.ExpiresAt = in.ID, in.Expires
		for i := range me.Roles {
			me.Roles[i].ExpiresAt = in.RoleEnds(me.Roles[i].Role)
		}
	}
	return me
}
