package oauth

import (
	"bytes"
	"errors"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

const (
	grantClientCredentials = "client_credentials"
)

// token is POST /oauth2/token. A new grant type gets a case here, a file like exchange.go, and an entry in discovery.go.
func (a *handlers) token(c *api.Call) error {
	if err := c.ReadForm(); err != nil {
		return err
	}
	if string(c.Form().Value(api.FormGrantType)) == wire.GrantDevice && c.View().Format() >= 2 {
		return a.tokenForDevice(c)
	}
	c.Audit.Kind = audit.KindMint
	if grant := api.TextOf(c.Form().Value(api.FormGrantType)); grant == api.GrantCode || grant == api.GrantRefresh || grant == wire.GrantDevice {
		if c.View().Format() >= 2 {
			return a.tokenFromChain(c)
		}
		if err := a.RequireLease(c); err != nil { // a restarted node has format 1 until it replays its log
			return err
		}
	}
	if err := a.Authenticate(c, (*api.Call).IdentifyAgent); err != nil {
		return err
	}
	switch grant := c.Form().Value(api.FormGrantType); string(grant) {
	case grantClientCredentials:
		return a.grantToken(c, nil, nil)
	case grantExchange:
		return a.grantToken(c, a.exchange, appendExchangeFields)
	case grantJWTBearer:
		return a.grantToken(c, a.redeemGrant, nil)
	case grantCIBA:
		return a.tokenForApproval(c)
	case "":
		return identity.Errorf(identity.CodeInvalid, "the parameter grant_type is missing").
			WithHint("send grant_type=%s, %s, %s or %s", grantClientCredentials, grantExchange, grantJWTBearer, grantCIBA)
	default:
		return api.OAuthError("unsupported_grant_type", identity.Errorf(identity.CodeInvalid, "the grant type %.64q is not supported", grant).
			WithHint("the metadata lists those that are"))
	}
}

// grantToken serves a grant. findSubject adds what the session rests on, such as a user's delegation; it is nil if the
// agent acts for itself.
func (a *handlers) grantToken(c *api.Call, findSubject func(*api.Call) error, fields extraFields) error {
	if findSubject != nil {
		c.Audit.Kind = audit.KindExchange
	}
	if err := readTerms(c); err != nil {
		return err
	}
	if err := readPurpose(c); err != nil {
		return err
	}
	if err := a.bindToProof(c); err != nil {
		return err
	}
	if findSubject != nil {
		if err := findSubject(c); err != nil {
			return err
		}
	}
	return a.issue(c, fasthttp.StatusOK, fields)
}

// readPurpose reads the reason for the session, and the approval that the client names.
func readPurpose(c *api.Call) error {
	c.Session.Request.TriggerReason, c.Session.ApprovalID = c.FormText(api.FormTriggerReason), c.FormText(formApprovalID)
	if n := len(c.Session.Request.TriggerReason); n > identity.MaxReasonLength {
		return api.InvalidParameter(api.FormTriggerReason, "has %d bytes; at most %d are allowed", n, identity.MaxReasonLength)
	}
	return nil
}

// readTerms reads the scopes, audience and duration that the calling agent requests.
func readTerms(c *api.Call) error {
	scopes, err := identity.ParseScopes(c.FormText(api.FormScope))
	if err != nil {
		return api.OAuthError("invalid_scope", identity.Errorf(identity.CodeInvalid, "the parameter scope %v", err))
	}
	if err := readAudience(c); err != nil {
		return err
	}
	r := &c.Session.Request
	r.Agent, r.Credential, r.Requested, r.Audience = c.Caller().Agent, c.Caller().Credential, scopes, c.Session.Audience
	r.MaxSeconds, err = c.FormSeconds(api.FormMaxDuration)
	return err
}

// issue mints the session that the call describes. If a policy requires an approval, approval.go takes over.
func (a *handlers) issue(c *api.Call, status int, fields extraFields) error {
	err := a.decide(c)
	if err == nil && c.Session.Request.Approval == nil {
		return a.mint(c, status, fields)
	}
	return a.issueApproved(c, err, status, fields)
}

// bindToProof binds the session that is asked for to the key of the request's DPoP proof, if it has one (RFC 9449 section
// 5). A proof is good once, at whichever node.
func (a *handlers) bindToProof(c *api.Call) error {
	headers := c.HTTP().Request.Header.PeekAll(wire.HeaderDPoP)
	if len(headers) == 0 {
		return nil
	}
	if len(headers) > 1 {
		return identity.Errorf(identity.CodeProofInvalid, "the request has %d DPoP headers; there must be one (RFC 9449 section 4.3)", len(headers))
	}
	c.HTTP().Response.Header.Set(wire.HeaderDPoPNonce, a.OneTime.Nonce(c.Now()))
	rules := proofs.ProofRules{Method: c.Route().Method, URLs: api.URLsAt(a.AcceptedURLs(c).Bases, c.Route().Path)}
	proof, err := rules.Verify(headers[0], c.Now())
	if err != nil {
		return badProof(err)
	}
	switch a.OneTime.Use(proof.Use(), c.Now()) {
	case proofs.Fresh:
		c.Session.Request.Confirmation = proof.Thumbprint
		return nil
	case proofs.Used:
		return identity.Errorf(identity.CodeProofInvalid, `the DPoP proof is not good: its "jti" has been used; make a new one for each request`)
	case proofs.Full:
		return api.UsesFull()
	}
	// Or the node that gave it out has ended or doesn't answer. The nonce that comes with this answer is of one that does.
	return identity.Errorf(identity.CodeProofNonce, "the DPoP proof has no nonce of this cluster, or one that has ended").
		WithHint("sign another proof, with the nonce that is in the header %s of this answer", wire.HeaderDPoPNonce)
}

func badProof(err error) error {
	var refused *proofs.Error
	if !errors.As(err, &refused) {
		return err
	}
	return identity.Errorf(identity.CodeProofInvalid, "the DPoP proof is not good: %s", refused.Detail)
}

// readAudience takes audience (RFC 8693 section 2.1), the name or URI of an application, and resource (RFC 8707 section
// 2), which is a URI. Both may come several times.
func readAudience(c *api.Call) error {
	for name, value := range c.Form().All() {
		resource := name == api.FormResource
		if !resource && name != api.FormAudience || len(value) == 0 {
			continue
		}
		if resource && bytes.IndexByte(value, ':') < 0 {
			return identity.Errorf(identity.CodeUnknownAudience, "the parameter resource is %.100q; it must be an absolute URI (RFC 8707 section 2)", value).
				WithHint("send the audience URI of an application, or its name as audience")
		}
		if len(c.Session.Audience) >= identity.MaxApplications {
			return identity.Errorf(identity.CodeInvalid, "more than %d audiences were asked for", identity.MaxApplications)
		}
		c.Session.Audience = append(c.Session.Audience, string(value))
	}
	return nil
}

// tokenType says how a token is to be used: as a bearer token, or with proofs of a key (RFC 9449 section 5).
func tokenType(confirmation string) string {
	if confirmation == "" {
		return "Bearer"
	}
	return "DPoP"
}
