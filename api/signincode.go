package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/proofs"
)

const (
	// SignInsPath is where a sign-in starts.
	SignInsPath = "/api/v1/sign-ins"

	// headerAccount carries a verified account to the leader, because a provider accepts a code only once. Clients cannot set
	// it: it is read only from an envelope, and forwardedHeaders omits it.
	headerAccount = "X-Deputy-Account"

	providerWait = 8 * time.Second // for the metadata, the code and userinfo together
	maxRedeeming = 256             // anonymous requests that wait for a provider
	maxCodeField = 8 << 10         // the longest codes have about 2 KiB
)

// ProviderClient calls the endpoints of identity providers. See outbound.Client.
type ProviderClient interface {
	RedeemCode(ctx context.Context, at outbound.Endpoints, g outbound.CodeGrant) (outbound.ProviderTokens, error)
	UserInfo(ctx context.Context, at outbound.Endpoints, accessToken string) (*outbound.Response, error)
}

// RedirectURIs lists the callbacks under the cluster's public URLs.
func (c *Call) RedirectURIs() (uris []string) {
	for _, base := range c.api.AcceptedURLs(c).Bases {
		uris = append(uris, base+wire.SignInCallbackPath)
	}
	return uris
}

// authenticateSignIn finds the caller of POST /api/v1/sign-ins.
func (a *API) authenticateSignIn(c *Call) error {
	if len(c.ctx.PostBody()) == 0 { // without a code, a missing credential is the first fault
		return a.Authenticate(c, (*Call).identifyToken)
	}
	var r wire.SignInRequest
	if err := cmp.Or(c.RequireRouteFormat(), c.Body(&r)); err != nil {
		return cmp.Or(a.admit(c), err)
	}
	if r == (wire.SignInRequest{Label: r.Label, ForConsent: r.ForConsent}) {
		return a.Authenticate(c, (*Call).identifyToken)
	}
	if err := a.admit(c); err != nil {
		return err
	}
	c.consulted = true
	if _, err := a.reachIndex(c); err != nil {
		return err
	}
	account, err := a.verifyAccount(c, &r)
	if err != nil {
		return err
	}
	c.account = account
	c.identify = func(c *Call) error {
		user := &User{Principal: account.Address, Issuer: cmp.Or(r.Provider, identity.DemoProvider), Account: account}
		c.caller = user.caller()
		return nil
	}
	a.ReadState(c) // the provider may have taken longer than a lease
	return c.identify(c)
}

func (a *API) verifyAccount(c *Call, r *wire.SignInRequest) (account *identity.Account, _ error) {
	switch {
	case r.DemoPerson != "" && r.Provider+r.Code != "":
		return nil, InvalidField("/demo_person", "excludes provider and code")
	case r.DemoPerson != "":
		return c.demoAccount(r.DemoPerson)
	case c.origin != nil:
		account = new(identity.Account)
		return account, json.Unmarshal(c.ctx.Request.Header.Peek(headerAccount), account)
	}
	for _, field := range []header{{"/provider", r.Provider}, {"/code", r.Code}, {"/verifier", r.Verifier}, {"/nonce", r.Nonce}} {
		if field.value == "" || len(field.value) > maxCodeField {
			return nil, InvalidField(field.name, "must have 1 to %d bytes", maxCodeField)
		}
	}
	if uris := c.RedirectURIs(); !slices.Contains(uris, r.RedirectURI) {
		return nil, InvalidField("/redirect_uri", "must be one of %q; an admin can add external URLs to the cluster's settings", uris)
	}
	issuer, ok := c.view.TrustedIssuer(r.Provider)
	if !ok || issuer.SignIn == nil {
		return nil, NotFound("sign-in provider", r.Provider)
	}
	who := c.QuotaKey()
	if !a.Quotas.redeeming.Enter(who, maxRedeeming) {
		return nil, identity.Errorf(identity.CodeOverloaded, "too many sign-ins wait for the identity provider").WithHint("try again in a moment")
	}
	defer a.Quotas.redeeming.Leave(who)
	account, err := a.redeemCode(c, issuer, r)
	if err != nil {
		refusal := signInFailure(issuer, err)
		if identity.CodeOf(refusal) == identity.CodeProviderUnavailable {
			a.Logger.Warn("a sign-in failed at the identity provider", "request", string(c.id), "issuer", issuer.ID, "error", err)
		}
		return nil, refusal
	}
	return account, nil
}

func (a *API) redeemCode(c *Call, issuer *identity.TrustedIssuer, r *wire.SignInRequest) (*identity.Account, error) {
	ctx, cancel := context.WithTimeout(context.Background(), providerWait)
	defer cancel()
	settings := issuer.SignIn
	at, err := a.RemoteKeys.Endpoints(ctx, issuer.Issuer)
	if err != nil {
		return nil, err
	}
	issued, err := a.Providers.RedeemCode(ctx, at, outbound.CodeGrant{
		ClientID: settings.ClientID, ClientSecret: settings.ClientSecret, Code: r.Code, Verifier: r.Verifier, RedirectURI: r.RedirectURI,
	})
	if err != nil {
		return nil, err
	}
	a.ReadState(c)
	token, err := a.verifyIDToken(c, issuer, []byte(issued.IDToken), proofs.IDTokenRules{Audiences: []string{settings.ClientID}, Nonce: r.Nonce})
	if err != nil {
		return nil, err
	}
	profile, err := token.Profile()
	if err != nil {
		return nil, err
	}
	address, noAddress := token.Subject, error(nil)
	if issuer.Principal == identity.ClaimEmail {
		address, noAddress = token.VerifiedEmail()
	}
	groups, state := profile.Groups(settings.GroupsClaim)

	// In the code flow, a provider may keep these claims out of the ID token (OpenID Connect Core section 5.4).
	if at.UserInfo != "" && (noAddress != nil || state != proofs.GroupsListed) {
		response, err := a.Providers.UserInfo(ctx, at, issued.AccessToken)
		if err != nil {
			return nil, fmt.Errorf("reading userinfo: %w", err)
		}
		if profile, err = proofs.ParseProfile(response.Body, token.Subject); err != nil {
			return nil, err
		}
		if noAddress != nil {
			address, noAddress = profile.VerifiedEmail()
		}
		if listed, found := profile.Groups(settings.GroupsClaim); state != proofs.GroupsListed && found != proofs.GroupsAbsent {
			groups, state = listed, found
		}
	}
	account := &identity.Account{Issuer: issuer.Issuer, Subject: token.Subject, Address: address, Groups: groups, GroupsUnknown: state == proofs.GroupsUnknown}
	return account, cmp.Or(noAddress, mayName(issuer, address))
}

// signInFailure separates a refused sign-in from a provider that could not decide.
func signInFailure(issuer *identity.TrustedIssuer, err error) error {
	if refusal, ok := errors.AsType[*identity.Error](badIDToken(err)); ok {
		return unauthenticated(refusal)
	}
	unavailable := identity.Errorf(identity.CodeProviderUnavailable, "signing in with %s failed: %s", issuer.SignIn.Name, ProviderFault(err))
	switch failure, ok := errors.AsType[*outbound.Error](err); {
	case !ok || failure.OAuth == "":
		return unavailable.WithHint("try again, or sign in with an API token")
	case failure.OAuth == "invalid_grant":
		return identity.Errorf(identity.CodeUnauthenticated, "%s refused the code, which may be expired or used", issuer.SignIn.Name).WithHint("sign in again")
	default:
		return unavailable.WithHint("the provider reports %s; an admin can correct the client id and secret: deputy trusted-issuer update %s", failure.OAuth, issuer.ID)
	}
}

// ProviderFault describes a failure to anonymous callers. It omits the text of network errors, which names internal addresses.
func ProviderFault(err error) string {
	if failure, ok := errors.AsType[*outbound.Error](err); ok {
		return fmt.Sprintf("the request to the provider failed (%s)", failure.Kind)
	}
	return err.Error()
}
