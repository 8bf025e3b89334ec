package api

import (
	"github.com/deputy-id/deputy/identity"
)

// Grant types that rest on a refresh chain.
const (
	GrantCode    = "authorization_code"
	GrantRefresh = "refresh_token"
)

// schemeHolder carries a public client's code or refresh token in a subrequest. Nodes accept it only from each other.
const schemeHolder = "holder"

// HeldToken returns the form's code or refresh token, or the token to revoke.
func (c *Call) HeldToken() string {
	switch {
	case c.route.Path != TokenPath:
		return c.FormText(FormToken)
	case string(c.form.Value(FormGrantType)) == GrantCode:
		return c.FormText("code")
	}
	return c.FormText("refresh_token")
}

// ChainOf returns the chain that has issued a code or refresh token, or nil. The chain may have ended.
func (c *Call) ChainOf(text string) (*identity.RefreshChain, identity.RefreshToken) {
	token, ok := identity.ParseRefreshToken(text)
	if chain, known := c.view.RefreshChain(token.Chain()); ok && known && chain.Issued(token) {
		return chain, token
	}
	return nil, token
}

// isPublicClient reports whether the request names a client without any credential.
func (c *Call) isPublicClient() bool {
	scheme, _ := Authorization(c.ctx)
	return len(scheme) == 0 && c.form.Has(formClientID) && !c.form.Has(formClientSecret) && !c.form.Has(formAssertion) && !c.form.Has(formAssertionType)
}

// IdentifyHolder finds the client that presents a code or token. Anyone can claim a public client's id, so the caller stays
// anonymous unless the token is that client's. Guesses then use up neither its rate limit nor the audit log.
func (c *Call) IdentifyHolder() error {
	if !c.isPublicClient() {
		return c.IdentifyAgent()
	}
	c.consulted = true
	agent, ok := c.view.OAuthClient(c.FormText(formClientID))
	if !ok || agent.Client.Confidential {
		return unknownClient("the request has no client credentials, and client_id names no public client")
	}
	if chain, _ := c.ChainOf(c.HeldToken()); chain != nil && chain.Agent == agent.Name {
		c.admitHolder(agent, chain.Principal, chain.ID)
		return nil
	}
	if c.route.Path == TokenPath {
		return nil
	}
	claims, err := c.api.VerifyToken(c, c.form.Value(FormToken))
	if claims != nil && claims.ClientID == agent.Name {
		c.admitHolder(agent, claims.Principal(), "")
	}
	return err
}

// admitHolder gives each user of a public client separate limits.
func (c *Call) admitHolder(agent *identity.Agent, principal, chain string) {
	c.caller, c.payer = caller{Agent: agent, Credential: chain}, "agent "+agent.Name+" for "+principal
}

// identifyInnerHolder finds the public client of a subrequest, such as the request for a session's approval.
func (c *Call) identifyInnerHolder() error {
	_, text := Authorization(c.ctx)
	c.consulted = true
	chain, _ := c.ChainOf(string(text))
	if chain == nil {
		return identity.UseInvalid.Refusal()
	}
	lent, refusal := c.view.CheckChain(chain, c.now)
	if refusal != nil {
		return refusal
	}
	c.admitHolder(lent.Agent, chain.Principal, chain.ID)
	return nil
}
