package oauth

import (
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

const (
	grantExchange = "urn:ietf:params:oauth:grant-type:token-exchange"

	typeAccessToken = "urn:ietf:params:oauth:token-type:access_token"
	typeJWT         = "urn:ietf:params:oauth:token-type:jwt"
	typeIDToken     = "urn:ietf:params:oauth:token-type:id_token"
	typeDelegation  = "urn:deputy:params:oauth:token-type:delegation"
)

// exchange fills in what the session rests on from the subject of a token exchange (RFC 8693): a user, proven by an ID
// token; a delegation; or a parent session, from which the calling agent is one more hop. Policy decides on the rest.
func (a *handlers) exchange(c *api.Call) error {
	form := c.Form()
	switch requested := form.Value(api.FormRequestedType); api.TextOf(requested) {
	case "", typeAccessToken, typeJWT:
	default:
		return identity.Errorf(identity.CodeInvalid, "the parameter requested_token_type is %.100q; only access tokens are issued", requested).
			WithHint("leave it out, or send %s", typeAccessToken)
	}
	subject := form.Value(api.FormSubjectToken)
	if len(subject) == 0 {
		return identity.Errorf(identity.CodeInvalid, "the parameter subject_token is missing")
	}
	if err := a.checkActor(c); err != nil {
		return err
	}
	switch kind := form.Value(api.FormSubjectType); api.TextOf(kind) {
	case typeIDToken:
		return a.actForUser(c, subject)
	case typeDelegation:
		return a.actUnder(c, string(subject))
	case typeAccessToken, typeJWT:
		return a.hop(c, subject)
	case "":
		return identity.Errorf(identity.CodeInvalid, "the parameter subject_token_type is missing")
	default:
		return identity.Errorf(identity.CodeInvalid, "the parameter subject_token_type is %.100q, which is not supported", kind).
			WithHint("it may be %s, %s, %s or %s", typeIDToken, typeDelegation, typeAccessToken, typeJWT)
	}
}

// checkActor holds an actor_token, which need not be there, to be a session token of the client's own: it is the client
// that acts.
func (a *handlers) checkActor(c *api.Call) error {
	form := c.Form()
	token, kind := form.Value(api.FormActorToken), form.Value(api.FormActorType)
	switch {
	case len(token) == 0 && len(kind) == 0:
		return nil
	case len(token) == 0 || len(kind) == 0:
		return identity.Errorf(identity.CodeInvalid, "the parameters actor_token and actor_token_type come together or not at all")
	case api.TextOf(kind) != typeAccessToken && api.TextOf(kind) != typeJWT:
		return identity.Errorf(identity.CodeInvalid, "the parameter actor_token_type is %.100q, which is not supported", kind).
			WithHint("it may be %s or %s; or leave both out: the client acts", typeAccessToken, typeJWT)
	}
	claims, err := a.presentedSession(c, token, "actor_token")
	if err != nil {
		return err
	}
	if claims.ClientID != c.Caller().Agent.Name {
		return api.UnacceptableToken("actor_token", "it is another agent's; the client that asks is the one that acts")
	}
	return nil
}

// presentedSession returns the claims of a session token that was sent in a parameter.
func (a *handlers) presentedSession(c *api.Call, token []byte, parameter string) (*tokens.Claims, error) {
	claims, err := a.VerifyToken(c, token)
	if err != nil {
		return nil, err
	}
	if claims == nil {
		return nil, api.UnacceptableToken(parameter, "it is no token of this server, has ended or was revoked").
			WithHint("POST /api/v1/tokens/explain shows an auditor the cause")
	}
	if err := mayShow(c, claims.Confirmation, parameter); err != nil {
		return nil, err
	}
	return claims, nil
}

// actForUser has the agent act for the user that an ID token names, under a delegation of theirs.
func (a *handlers) actForUser(c *api.Call, token []byte) error {
	user, err := a.ProveUser(c, token, c.FormText(api.FormNonce))
	if err != nil {
		return err
	}
	if !user.Allows(c.View().Settings().Issuer, c.Caller().Agent.Name) {
		return api.UnacceptableToken("subject_token", "its may_act names another agent")
	}
	return c.UnderDelegation(user.Principal)
}

// actUnder has the agent act under a delegation that it names. One that was lent to another agent is none to it.
func (a *handlers) actUnder(c *api.Call, id string) error {
	delegation, ok := c.View().Delegation(id)
	if !ok || delegation.Agent != c.Caller().Agent.Name {
		return api.UnacceptableToken("subject_token", "there is no such delegation to this agent")
	}
	if strings.HasPrefix(delegation.Origin, identity.PrefixIssuer) {
		return api.UnacceptableToken("subject_token", "an identity provider has lent this, and must confirm it for each session").
			WithHint("send a new identity assertion grant: grant_type=%s", grantJWTBearer)
	}
	principal, ok := c.View().Principal(delegation.Principal)
	if !ok {
		return api.UnacceptableToken("subject_token", "the principal of the delegation is not there any more")
	}
	c.Session.Request.Principal, c.Session.Request.Delegation = principal, delegation
	return nil
}

// hop has the agent act as the sub-agent of a parent session: never with more scope, time or reach than that has.
func (a *handlers) hop(c *api.Call, token []byte) error {
	claims, err := a.presentedSession(c, token, "subject_token")
	if err != nil {
		return err
	}
	c.UnderParent(claims.Session(), claims.Handles())
	return nil
}

func appendExchangeFields(b []byte, _ *identity.Session) []byte {
	return append(b, `,"issued_token_type":"`+typeAccessToken+`"`...)
}

// mayShow checks that the request proves possession of a bound token's key: a stolen one is worth nothing
// here either.
func mayShow(c *api.Call, confirmation, parameter string) error {
	if confirmation == "" || confirmation == c.Session.Request.Confirmation {
		return nil
	}
	return identity.Errorf(identity.CodeProofInvalid, "the %s is bound to a key, and the request does not prove to have it", parameter).
		WithHint("send a DPoP proof by that key; the new token is bound to it, too")
}
