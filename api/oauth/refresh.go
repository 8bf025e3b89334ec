package oauth

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// tokenFromChain serves the grants authorization_code and refresh_token. The leader rotates the chain, and this node mints.
// A failed mint costs the client nothing, because its token works until the successor is used.
func (a *handlers) tokenFromChain(c *api.Call) error {
	if err := a.Authenticate(c, (*api.Call).IdentifyHolder); err != nil {
		return err
	}
	if c.Forwarded() {
		return a.AskLeader(c, a.rotate)
	}
	if chain, _ := heldChain(c); chain != nil {
		c.Audit.User = chain.Principal
	}
	if err := cmp.Or(checkChainForm(c), a.MayMint(c.View())); err != nil {
		return err
	}
	if err := a.bindToProof(c); err != nil {
		return err
	}
	if err := a.AskLeader(c, a.rotate); err != nil {
		return err
	}
	chain, token := heldChain(c)
	if err := underChain(c, chain); err != nil {
		return err
	}
	err := a.issue(c, fasthttp.StatusOK, func(b []byte, _ *identity.Session) []byte {
		return api.AppendJSONString(append(b, `,"refresh_token":`...), chain.Next(token).Text())
	})
	if api.Problems[identity.CodeOf(err)].OAuth == "invalid_grant" { // such as a deny that the log may never confirm
		return consentChanged()
	}
	return err
}

// consentChanged leaves the verdict to the leader, at the client's next attempt.
func consentChanged() error {
	return identity.Errorf(identity.CodeNotFresh, "the consent is being changed or stopped").WithHint("repeat the request")
}

// checkChainForm refuses what is wrong in any state.
func checkChainForm(c *api.Call) error {
	isCode := c.FormText(api.FormGrantType) == api.GrantCode
	token, ok := identity.ParseRefreshToken(c.HeldToken())
	switch {
	case isCode && (c.HeldToken() == "" || !c.Form().Has("code_verifier")):
		return identity.Errorf(identity.CodeInvalid, "the parameters code and code_verifier are required")
	case c.HeldToken() == "":
		return api.InvalidParameter("refresh_token", "is missing")
	case !ok || isCode != (token.Step == 0):
		return identity.UseInvalid.Refusal()
	}
	return nil
}

// heldChain returns the chain of the presented token, or nil if the token is not the caller's.
func heldChain(c *api.Call) (*identity.RefreshChain, identity.RefreshToken) {
	chain, token := c.ChainOf(c.HeldToken())
	if agent := c.Caller().Agent; chain == nil || agent == nil || agent.Name != chain.Agent {
		return nil, token
	}
	return chain, token
}

// rotate runs at the leader. Clients discard their tokens after invalid_grant, so a refusal needs the latest state.
func (a *handlers) rotate(c *api.Call) error {
	command, refusal := planRotation(c)
	if refusal != nil {
		if err := a.ReadLatest(c); err != nil {
			return err
		}
		if command, refusal = planRotation(c); refusal != nil {
			return refusal
		}
	}
	c.SetIndex(c.View().Index())
	if command != nil {
		result, err := a.Commit(c, fsm.Command{Time: a.Now(), By: c.Caller().ID(), Body: *command})
		if identity.CodeOf(err) == identity.CodeRevoked {
			a.recordReplay(c, result.Index)
		}
		if err != nil {
			return err
		}
	}
	return c.Answer(fasthttp.StatusOK, nil)
}

// planRotation returns no command for a repeat that changes nothing. Only a request with all proofs can count as a replay.
func planRotation(c *api.Call) (*fsm.UseRefreshToken, *identity.Error) {
	chain, token := heldChain(c)
	if chain == nil {
		return nil, identity.UseInvalid.Refusal()
	}
	if wrong := missingProof(c, chain, token); wrong != "" {
		return nil, identity.InvalidGrant(identity.CodeDelegationMissing, wrong)
	}
	lent, ended := c.View().CheckChain(chain, c.Now())
	if ended != nil {
		return nil, ended
	}
	use := chain.Classify(token.Step, max(c.Now(), c.View().Time()))
	if use == identity.UseInvalid || use == identity.UseRepeat || use == identity.UseTooFast {
		return nil, use.Refusal()
	}
	return &fsm.UseRefreshToken{
		Chain: chain.ID, Step: token.Step, Next: chain.Next(token).Hash(), Confirmation: c.Session.Request.Confirmation,
		Bind: !lent.Agent.Client.Confidential, // RFC 9449 section 5
	}, nil
}

func missingProof(c *api.Call, chain *identity.RefreshChain, token identity.RefreshToken) string {
	if chain.Confirmation != "" && chain.Confirmation != c.Session.Request.Confirmation {
		return "it needs a DPoP proof by the key that it is bound to"
	}
	if token.Step > 0 {
		return ""
	}
	verifier := c.Form().Value("code_verifier")
	switch sum := sha256.Sum256(verifier); {
	case len(verifier) < 43 || len(verifier) > 128:
		return "the code_verifier must have 43 to 128 characters"
	case base64.RawURLEncoding.EncodeToString(sum[:]) != chain.Challenge:
		return "the code_verifier does not match the code_challenge"
	case cmp.Or(c.FormText("redirect_uri"), chain.RedirectURI) != chain.RedirectURI: // with PKCE, OAuth 2.1 makes it optional
		return "the redirect_uri differs from the authorization request"
	}
	return ""
}

func (a *handlers) recordReplay(c *api.Call, index uint64) {
	chain, _ := heldChain(c)
	r := a.NewRecord(c)
	r.Kind, r.Action, r.Decision, r.Outcome = audit.KindRevoke, "refreshTokenReplay", audit.Allowed, audit.Success
	r.Agent, r.Principal, r.Delegation, r.Handles, r.Index = chain.Agent, chain.Principal, chain.Delegation, []string{chain.ID}, index
	r.Detail = "a code or refresh token was replayed, and may be stolen"
	_, _ = a.WriteRecord(c, r) // WriteRecord logs a failure, and the stop holds without a record
}

// underChain describes the session. It checks the chain again, or a stop since the rotation would yield a token of the next generation.
func underChain(c *api.Call, chain *identity.RefreshChain) error {
	var ended *identity.Error
	if chain != nil {
		c.Session.Lent, ended = c.View().CheckChain(chain, c.Now())
	}
	if chain == nil || ended != nil {
		return consentChanged()
	}
	if err := cmp.Or(readTerms(c), readPurpose(c)); err != nil {
		return err
	}
	r := &c.Session.Request
	r.Principal, r.Delegation = c.Session.Lent.Principal, &c.Session.Lent.Delegation
	r.Credential, r.ClientCredential = chain.ID, c.Caller().Credential
	left := int64(chain.Expires-c.Now()) / 1000
	r.MaxSeconds = min(cmp.Or(r.MaxSeconds, r.Agent.MaxSessionSeconds), left)

	application, ok := c.View().Application(chain.Application)
	if !ok || slices.ContainsFunc(r.Audience, func(wanted string) bool { return wanted != application.Name && !application.HasResource(wanted) }) {
		return identity.Errorf(identity.CodeUnknownAudience, "the consent covers only application %s, while it exists", chain.Application).
			WithHint("send the user to the authorization endpoint for another resource")
	}
	r.Audience = []string{application.Name}
	// Clients repeat their original request, which may be wider than the consent.
	allowed := chain.Scopes.Intersect(r.Agent.DefaultScopes).Intersect(application.Scopes)
	if r.Requested = allowed.Intersect(cmp.Or(withoutOfflineAccess(r.Requested), allowed)); r.Requested == "" {
		return identity.Errorf(identity.CodeScopeNotAllowed, "the consent and the client's registration cover none of the requested scopes").
			WithHint("leave scope out, or send the user to the authorization endpoint again")
	}
	return nil
}

// revokeChain ends a refresh token's chain and its access tokens (RFC 7009 section 2.1). The delegation remains.
func (a *handlers) revokeChain(c *api.Call) error {
	stop := new(api.Stop)
	if body := planChainRevocation(c); body != nil {
		stop.Handles, stop.Keep = body.Handles, *body
	}
	return a.WriteStop(c, stop, func(c *api.Call) error {
		if planChainRevocation(c) == nil {
			if err := a.ReadLatest(c); err != nil {
				return err
			}
		}
		if body := planChainRevocation(c); body != nil {
			if _, err := a.ProposeStop(c, *body); err != nil {
				return err
			}
			return c.AnswerStop(nil, body.Handles)
		}
		if chain, _ := c.ChainOf(c.HeldToken()); chain != nil && !chain.Revoked {
			return api.OAuthError("unauthorized_client", identity.Errorf(identity.CodeForbidden, "the refresh token was not issued to this client"))
		}
		return c.Answer(fasthttp.StatusOK, nil)
	})
}

// planChainRevocation returns nil if there is nothing to revoke. A code is not enough, because browser histories keep it.
func planChainRevocation(c *api.Call) *fsm.Revoke {
	chain, token := heldChain(c)
	if chain == nil || chain.Revoked || token.Step == 0 {
		return nil
	}
	c.Audit.Kind, c.Audit.User = audit.KindRevoke, chain.Principal
	return &fsm.Revoke{Handles: []identity.Handle{identity.CredentialHandle(chain.ID)}, Reason: "revoked at the token endpoint by " + chain.Agent}
}
