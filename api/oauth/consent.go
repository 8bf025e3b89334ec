package oauth

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) consentRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: "/api/v1/authorization-requests", Name: "checkAuthorizationRequest", Kind: api.KindPublic, Since: 2, Query: authorizationParams(),
			Response: wire.AuthorizationRequest{}, Status: 200, Summary: "Check a query of /oauth2/authorize, and get the content of its consent page", Handler: a.checkAuthorization,
		},
		{
			Method: "POST", Path: api.ConsentsPath, Name: "decideConsent", Kind: api.KindWrite, User: true, Since: 2, Query: api.WriteQuery, Request: wire.ConsentDecision{},
			Response: wire.ConsentResult{}, Status: 200, Summary: "Allow or cancel an authorization request (requires a sign-in)", Handler: a.decideConsent,
		},
	}
}

func authorizationParams() []api.Param {
	return []api.Param{
		{Name: "response_type", Doc: "code", Type: "string"},
		{Name: "client_id", Doc: "the client's URL or its agent's name", Type: "string"},
		{Name: "redirect_uri", Doc: "optional if the client has only one", Type: "string"},
		{Name: "code_challenge", Doc: "RFC 7636", Type: "string"},
		{Name: "code_challenge_method", Doc: "S256", Type: "string"},
		{Name: "resource", Doc: "an application's audience or address (RFC 8707); default: the owner of the scopes", Type: "string"},
		{Name: "scope", Doc: "separated by spaces; default: all of the client's scopes at the application", Type: "string"},
		{Name: "state", Doc: "returned unchanged", Type: "string"},
		{Name: "dpop_jkt", Doc: "binds the code to a DPoP key (RFC 9449 section 10)", Type: "string"},
	}
}

func (a *handlers) checkAuthorization(c *api.Call) error {
	if err := cmp.Or(a.RequireLease(c), c.RequireRouteFormat()); err != nil {
		return err
	}
	r, err := a.readAuthorization(c, string(c.HTTP().URI().QueryString()))
	if err != nil {
		return err
	}
	if err := r.check(c.View()); err != nil {
		return c.Answer(fasthttp.StatusOK, wire.AuthorizationRequest{Redirect: r.errorRedirect(err), Error: api.AsError(err).Message})
	}
	return c.Answer(fasthttp.StatusOK, wire.AuthorizationRequest{Prompt: r.prompt()})
}

func (r *authorization) prompt() *wire.ConsentPrompt {
	const hour, day = 3600, 86400
	longest := r.client.MaxConsentSeconds
	shorter := slices.DeleteFunc([]int64{hour, 8 * hour, day, 7 * day, 30 * day, 90 * day}, func(s int64) bool { return s >= longest })
	p := &wire.ConsentPrompt{
		AgentID: r.agent.Name, ClientName: cmp.Or(r.client.DisplayName, r.agent.Name),
		Application: r.application.Name, ApplicationDescription: r.application.Description, Durations: append(shorter, longest),
	}
	p.RedirectHost, p.Loopback = identity.RedirectTarget(r.redirectURI)
	if u, err := url.Parse(r.client.URL); err == nil {
		p.ClientHost = u.Host
	}
	for scope := range r.scopes.All() {
		p.Scopes = append(p.Scopes, wire.ConsentScope{Name: scope, Description: r.application.DescribeScope(scope)})
	}
	return p
}

func (a *handlers) decideConsent(c *api.Call) error {
	if c.Caller().User == nil || c.Caller().SignIn == nil { // agents see their users' ID tokens
		return identity.Errorf(identity.CodeForbidden, "only a person's sign-in can give consent").WithHint("sign in through your identity provider")
	}
	var decision wire.ConsentDecision
	if err := c.Body(&decision); err != nil {
		return err
	}
	if n := len(decision.FormID); n < 16 || n > 128 {
		return api.InvalidField("/form_id", "has %d characters; it needs 16 to 128", n)
	}
	r, err := a.readAuthorization(c, decision.Query)
	if err != nil {
		return err
	}
	if err := r.check(c.View()); err != nil {
		return c.Answer(fasthttp.StatusOK, wire.ConsentResult{Redirect: r.errorRedirect(err)})
	}
	if decision.Allow {
		return a.allow(c, r, &decision)
	}
	return c.Answer(fasthttp.StatusOK, wire.ConsentResult{Redirect: r.errorRedirect(identity.Errorf(identity.CodeForbidden, "the user cancelled the request"))})
}

// allow responds with the code of the form's chain, and starts the chain if this is the first click.
func (a *handlers) allow(c *api.Call, r *authorization, decision *wire.ConsentDecision) error {
	longest := r.client.MaxConsentSeconds
	if decision.Duration = cmp.Or(decision.Duration, longest); decision.Duration > longest || decision.Duration < identity.MinDelegationSeconds {
		return api.InvalidField("/duration_seconds", "is %d; it must be between %d and %d", decision.Duration, identity.MinDelegationSeconds, longest)
	}
	// The seed includes the sign-in's secret, so a repeat gets the same code although no node stores it.
	_, signIn := api.Authorization(c.HTTP())
	seed := fmt.Appendf(nil, "%q %q %q %d", signIn, decision.FormID, decision.Query, decision.Duration)
	user := c.Caller().User.Principal
	if c.View().ChainOfForm(user, formOf(seed)) == nil {
		if err := a.startChain(c, r, seed, decision.Duration); err != nil {
			return err
		}
	}
	view := a.FSM.View()
	if chain := view.ChainOfForm(user, formOf(seed)); chain != nil && c.Now().Sub(chain.Created) <= identity.CodeLifetime {
		if _, ended := view.CheckChain(chain, c.Now()); ended == nil {
			c.SetIndex(view.Index())
			return c.Answer(fasthttp.StatusOK, wire.ConsentResult{Redirect: r.redirect(url.Values{"code": {chain.Code(seed).Text()}}), DelegationID: chain.Delegation})
		}
	}
	return identity.Errorf(identity.CodeConflict, "you have already answered this request, and its code has ended").WithHint(hintStartAgain)
}

func formOf(seed []byte) []byte {
	sum := sha256.Sum256(seed)
	return sum[:]
}

func (a *handlers) startChain(c *api.Call, r *authorization, seed []byte, seconds int64) error {
	user := c.Caller().User.Principal
	delegation, err := c.DelegationOf(&wire.DelegationRequest{
		PrincipalID: user, AgentID: r.agent.Name, Scopes: r.scopes, Duration: seconds, Origin: fsm.ConsentOrigin(r.application.Name),
	})
	if err != nil {
		return err
	}
	if err := a.DecideDelegation(c, &delegation, api.Newcomers{}); err != nil {
		return err
	}
	if err := a.storeDocument(c, r); err != nil {
		return err
	}
	chain := identity.RefreshChain{
		ID: c.NewID(identity.PrefixCredential), Principal: user, Agent: r.agent.Name, AgentGeneration: r.agent.Generation,
		Application: r.application.Name, Delegation: delegation.ID, Scopes: r.scopes, Form: formOf(seed), Secret: []byte(c.NewSecret("")),
		Challenge: r.query.Get("code_challenge"), RedirectURI: r.redirectURI, Confirmation: r.query.Get("dpop_jkt"),
	}
	chain.Hash = chain.Code(seed).Hash()
	if principal, ok := c.View().Principal(user); ok {
		chain.PrincipalGeneration = principal.Generation
	}
	// The user is the creator, so the delegation outlives the sign-in. The form replaces a command id.
	_, err = a.Commit(c, fsm.Command{Time: a.Now(), By: user, Body: fsm.GrantConsent{Chain: chain, Seconds: seconds}})
	return err
}
