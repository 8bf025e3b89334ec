package admin

import (
	"context"
	"slices"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) signInRoutes() []api.Route {
	const mine = "/api/v1/me/sign-ins"
	theirs := principals.path + "/{id}/sign-ins"
	return []api.Route{
		{
			Method: "GET", Path: "/api/v1/sign-in/providers", Name: "listSignInProviders", Kind: api.KindPublic, Since: 2,
			Response: wire.SignInProviders{}, Status: 200, Summary: "List the ways to sign in", Handler: a.signInProviders,
		},
		{
			Method: "POST", Path: api.SignInsPath, Name: "signIn", Kind: api.KindWrite, Query: api.WriteQuery, Since: 2,
			Request: wire.SignInRequest{}, Response: wire.NewSignIn{}, Status: 201, Summary: "Sign in with a provider's code, an API token or another sign-in", Handler: a.signIn,
		},
		{
			Method: "GET", Path: "/api/v1/me", Name: "getMe", Kind: api.KindRead, People: true,
			Response: wire.Me{}, Status: 200, Summary: "Describe the caller", Handler: func(c *api.Call) error { return c.Answer(fasthttp.StatusOK, c.Caller().Me()) },
		},
		{
			Method: "DELETE", Path: "/api/v1/me/sign-in", Name: "signOut", Kind: api.KindWrite, Query: api.WriteQuery, Since: 2,
			Response: wire.Change{}, Status: 200, Summary: "Sign out; sessions and delegations remain", Handler: a.signOut, Stops: stopWithoutHandles,
		},
		{
			Method: "GET", Path: mine, Name: "listMySignIns", Kind: api.KindRead, User: true,
			Response: []wire.SignIn{}, Status: 200, Summary: "List my sign-ins", Handler: func(c *api.Call) error { return listSignIns(c, c.Caller().User.Principal) },
		},
		{
			Method: "DELETE", Path: mine + "/{id}", Name: "endMySignIn", Kind: api.KindWrite, User: true, Query: api.WriteQuery, Since: 2,
			Response: wire.Change{}, Status: 200, Summary: "End one of my sign-ins", Handler: a.endMySignIn, Stops: stopWithoutHandles,
		},
		{
			Method: "GET", Path: theirs, Name: "listSignIns", Kind: api.KindRead, Roles: api.Readers,
			Response: []wire.SignIn{}, Status: 200, Summary: "List a person's sign-ins",
			Handler: principals.with(func(c *api.Call, p *identity.Principal) error { return listSignIns(c, p.ID) }),
		},
		{
			Method: "DELETE", Path: theirs, Name: "endSignIns", Kind: api.KindWrite, Roles: api.Stoppers, Query: api.WriteQuery, Since: 2,
			Response: wire.Change{}, Status: 200, Summary: "End a person's sign-ins; sessions and delegations remain", Stops: stopWithoutHandles,
			Handler: principals.with(func(c *api.Call, p *identity.Principal) error {
				return a.endSignIns(c, fsm.EndSignIns{Principal: p.ID})
			}),
		},
		{
			Method: "POST", Path: principals.path + "/{id}/link", Name: "resolveLink", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery, Since: 2,
			Request: wire.LinkResolution{}, Response: wire.Principal{}, Status: 200, Summary: "Decide about another account that has claimed a person's address", Handler: principals.with(resolveLink),
		},
	}
}

// stopWithoutHandles marks a write as a stop, so that it succeeds even if the audit log is full.
func stopWithoutHandles(*api.Call) (*api.Stop, error) { return &api.Stop{}, nil }

func (a *handlers) signInProviders(c *api.Call) error {
	if err := c.RequireRouteFormat(); err != nil {
		return err
	}
	offered := slices.DeleteFunc(c.View().TrustedIssuers("", identity.MaxIssuers), func(t *identity.TrustedIssuer) bool { return t.SignIn == nil })
	answer := wire.SignInProviders{Providers: make([]wire.SignInProvider, len(offered)), PublicURLs: a.AcceptedURLs(c).Bases}
	var lookups sync.WaitGroup
	for i, t := range offered {
		lookups.Go(func() {
			at, err := a.RemoteKeys.Endpoints(context.Background(), t.Issuer) // waits three seconds at most
			answer.Providers[i] = wire.SignInProvider{
				ID: t.ID, Name: t.SignIn.Name, Issuer: t.Issuer, ClientID: t.SignIn.ClientID, Scopes: t.SignIn.Scopes,
				AuthorizationEndpoint: at.Authorization, IssRequired: at.IssRequired,
			}
			if err != nil {
				answer.Providers[i].Down = api.ProviderFault(err)
			}
		})
	}
	lookups.Wait()
	if c.OffersDemo() {
		for _, account := range api.DemoAccounts() {
			roles, _ := api.SignInSettings(c.View(), identity.DemoProvider).Rights(account.Groups)
			answer.DemoPeople = append(answer.DemoPeople, wire.DemoPerson{ID: account.Address, Roles: api.NonNil(roles)})
		}
	}
	return c.Answer(fasthttp.StatusOK, answer)
}

// signIn ignores an idempotency key, because a repeated response could not contain the secret.
func (a *handlers) signIn(c *api.Call) error {
	var request wire.SignInRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	if err := identity.ValidSignInLabel(request.Label); err != nil {
		return err
	}
	secret := c.NewSecret(api.PrefixSignIn)
	hash := identity.HashSecret(secret)
	command := fsm.StartSignIn{ID: c.NewID(identity.PrefixAPIToken), Hash: hash[:], Label: request.Label}
	switch caller := c.Caller(); {
	case caller.SignIn != nil:
		command.From = caller.SignIn.ID
	case caller.Token != nil:
		command.Token = caller.Token.ID
	default:
		needed, err := a.admitPerson(c, request.ForConsent)
		if err != nil {
			return err
		}
		if !needed {
			return c.Answer(fasthttp.StatusCreated, wire.NewSignIn{Index: a.FSM.Applied(), Me: caller.Me()})
		}
		command.Provider, command.Subject = caller.User.Issuer, caller.User.Account.Subject
	}
	result, err := a.ProposeStop(c.NextCommand(), command)
	if err != nil {
		return err
	}
	view := a.FSM.View()
	in, ok := view.SignInByHash(hash)
	if !ok {
		return fsm.SignInEnded()
	}
	return c.Created("/api/v1/me/sign-ins", in.ID, wire.NewSignIn{Secret: secret, Index: result.Index, Me: api.ShowSignIn(view, in, c.Now())})
}

// admitPerson updates the caller's link, and reports whether they need a sign-in. Any account at the provider gets this far,
// so an unknown person without roles must cause no write.
func (a *handlers) admitPerson(c *api.Call, forConsent bool) (needed bool, err error) {
	user := c.Caller().User
	account, settings := user.Account, api.SignInSettings(c.View(), user.Issuer)
	if settings == nil {
		return false, api.NotFound("sign-in provider", user.Issuer)
	}
	roles, _ := settings.Rights(account.Groups)
	needed = forConsent || len(roles) > 0
	p, known := c.View().Principal(account.Address)
	if _, linked := c.View().AccountHolder(account.Issuer, account.Subject); !known && !linked && !needed {
		return false, nil
	}
	if !known || !isRecorded(c.View(), p.Link, account) {
		if p, _, err = api.ProposeStop[*identity.Principal](c, fsm.LinkAccount{Account: *account}); err != nil {
			return false, err
		}
	}
	if !p.Link.Account.Is(account) {
		return false, api.AccountWaiting(p.ID)
	}
	// Apply refuses a stopped person, with the reason.
	return needed || p.Status != identity.StatusActive || len(a.FSM.View().Delegations(fsm.DelegationFilter{Principal: p.ID}, "", 1)) > 0, nil
}

// isRecorded reports whether LinkAccount would change nothing.
func isRecorded(v *fsm.View, l *identity.Link, account *identity.Account) bool {
	if l == nil {
		return false
	}
	_, trusted := v.TrustedIssuerByURL(l.Account.Issuer)
	return l.Account.Equal(account) || trusted && l.Waiting != nil && l.Waiting.Equal(account)
}

func listSignIns(c *api.Call, principal string) error {
	list, own := []wire.SignIn{}, c.Caller().SignIn
	for _, in := range c.View().SignIns(principal, c.Now()) {
		list = append(list, wire.SignIn{
			ID: in.ID, PrincipalID: in.Principal, Provider: in.Provider, Label: in.Label,
			Current: own != nil && own.ID == in.ID, CreatedAt: in.Created, ExpiresAt: in.Expires,
		})
	}
	return c.Answer(fasthttp.StatusOK, list)
}

func (a *handlers) signOut(c *api.Call) error {
	if c.Caller().SignIn == nil {
		return identity.Errorf(identity.CodeNotFound, "the request uses an API token, not a sign-in").
			WithHint("an admin ends an API token with `deputy api-token delete`")
	}
	return a.endSignIns(c, fsm.EndSignIns{ID: c.Caller().SignIn.ID})
}

func (a *handlers) endMySignIn(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	if in, ok := c.View().SignIn(id); !ok || !c.View().SamePerson(in.Principal, c.Caller().User.Principal) {
		return api.NotFound("sign-in", id)
	}
	return a.endSignIns(c, fsm.EndSignIns{ID: id})
}

func (a *handlers) endSignIns(c *api.Call, command fsm.EndSignIns) error {
	result, err := a.ProposeStop(c, command)
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, wire.Change{Index: result.Index})
}
