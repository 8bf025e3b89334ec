package oauth

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

const (
	grantCIBA = "urn:openid:params:grant-type:ciba"
	// scopeOpenID is in every request of CIBA (section 7.1), and asks for nothing that there is here.
	scopeOpenID = "openid"

	// pollInterval is what a client has to leave between two polls (CIBA section 7.3), and by how much more each time that
	// it does not (section 11).
	pollInterval    = 5 * time.Second
	longestInterval = 60 * time.Second
	// maxPaces bounds the approvals whose polls are remembered: all that can be pending for a hundred agents.
	maxPaces = identity.MaxApprovals
)

// Parameters of CIBA.
const (
	formAuthRequestID  = "auth_req_id"
	formLoginHint      = "login_hint"
	formBindingMessage = "binding_message"
	formExpiry         = "requested_expiry"
	formApprovalID     = "approval_id"
)

// backchannel is POST /oauth2/bc-authorize (OpenID Connect CIBA section 7): an agent asks a human for an approval of a
// session ahead of it. What no approval could make possible is refused here, so that no approver is asked in vain.
func (a *handlers) backchannel(c *api.Call) error {
	if err := c.ReadForm(); err != nil {
		return err
	}
	c.Audit.Kind = audit.KindApproval
	if err := a.Authenticate(c, (*api.Call).IdentifyAgent); err != nil {
		return err
	}
	form := c.Form()
	for _, name := range []string{"login_hint_token", "id_token_hint", "request"} {
		if form.Has(name) {
			return identity.Errorf(identity.CodeInvalid, "the parameter %s is not supported", name).
				WithHint("name the principal with login_hint, or leave it out for an autonomous run")
		}
	}
	if err := readTerms(c); err != nil {
		return err
	}
	c.Session.Request.Requested = c.Session.Request.Requested.Without(scopeOpenID)
	expiry, err := c.FormSeconds(formExpiry)
	if err != nil {
		return err
	}
	c.Session.Request.TriggerReason = c.FormText(formBindingMessage)
	if len(c.Session.Request.TriggerReason) > identity.MaxReasonLength {
		return api.OAuthError("invalid_binding_message",
			identity.Errorf(identity.CodeInvalid, "the parameter binding_message has %d bytes; at most %d are allowed", len(c.Session.Request.TriggerReason), identity.MaxReasonLength))
	}
	if principal := strings.ReplaceAll(c.FormText(formLoginHint), " ", "+"); principal != "" { // a plus that was not escaped
		c.Audit.User = principal
		if err := c.UnderDelegation(principal); err != nil {
			return err
		}
	}
	needs := a.decide(c)
	if needs != nil && identity.CodeOf(needs) != identity.CodeApprovalRequired {
		return needs
	}
	policyID := ""
	if needs != nil {
		policyID = api.AsError(needs).Policy
	}
	wanted := wantedFor(c, policy.SessionBinding(&c.Session.Request), policyID)
	if expiry > 0 {
		wanted.Expires = c.Now() + identity.Instant(min(max(expiry, identity.MinApprovalSeconds), identity.MaxApprovalSeconds)*1000)
	}
	asked, err := a.RequireApproval(c, wanted)
	if err != nil {
		return err
	}
	c.Audit.Approval = asked.ID
	if asked.Status == identity.ApprovalDenied {
		return api.ApprovalDenied(asked)
	}
	return c.Answer(fasthttp.StatusOK, wire.Backchannel{
		AuthRequestID: asked.ID, ExpiresIn: max(int64(asked.Expires-c.Now())/1000, 1), Interval: int64(pollInterval / time.Second),
	})
}

// tokenForApproval is the grant by which a client polls for the session that a person has approved.
func (a *handlers) tokenForApproval(c *api.Call) error {
	if err := a.redeem(c); err != nil {
		return err
	}
	if err := a.bindToProof(c); err != nil {
		return err
	}
	err := a.decide(c)
	if identity.CodeOf(err) == identity.CodeApprovalRequired {
		return badGrant("what the session would get has changed since it was approved").Hint("ask again")
	}
	if err != nil {
		return err
	}
	err = a.mintApproved(c, fasthttp.StatusOK, nil)
	if identity.CodeOf(err) == identity.CodeConflict {
		return badGrant(api.AsError(err).Message)
	}
	return err
}

// redeem fills in the request for a session from the approval that the client polls for, once it is approved (CIBA
// section 10.1). The mint uses the approval up.
func (a *handlers) redeem(c *api.Call) error {
	id := c.FormText(formAuthRequestID)
	if id == "" {
		return identity.Errorf(identity.CodeInvalid, "the parameter auth_req_id is missing")
	}
	approval, ok := c.View().Approval(id)
	if !ok && mayBeYoung(c, id) {
		return awaited("authorization_pending", "this node has not received the request yet")
	}
	if !ok || approval.Agent != c.Caller().Agent.Name {
		return badGrant("there is no such auth_req_id of this client")
	}
	switch {
	case approval.Kind != identity.ApprovalSession || approval.Parent != "":
		return badGrant("the approval is not for a session of the client's own").
			Hint("repeat the request that was refused; it finds its approval by itself")
	case approval.Status == identity.ApprovalConsumed:
		return badGrant("the auth_req_id was used; it is good for one token")
	case approval.Generation != c.Caller().Agent.Generation:
		return badGrant("the agent was stopped since it asked").Hint("ask again")
	case approval.Status == identity.ApprovalDenied:
		return api.ApprovalDenied(approval)
	case approval.Stopped != "":
		return badGrant("the approval was stopped because " + approval.Stopped).Hint("ask again")
	case c.Now() >= approval.Expires:
		return api.OAuthError("expired_token", identity.Errorf(identity.CodeConflict, "the auth_req_id has expired").WithHint("ask again").WithApproval(id))
	case approval.Status == identity.ApprovalPending:
		if wait := a.paces.poll(id, a.Clock()); wait > 0 {
			return awaited("slow_down", "the approval is pending, and the last poll was too short a time ago; leave "+
				strconv.Itoa(int(wait/time.Second))+" seconds between two of them")
		}
		return awaited("authorization_pending", "the approval is pending")
	}
	c.Session.Request.Agent, c.Session.Request.Credential = c.Caller().Agent, c.Caller().Credential
	c.Session.Request.Requested, c.Session.Request.Audience = approval.Scopes, approval.Audience
	if slices.Equal(approval.Audience, []string{c.View().Settings().Issuer}) {
		c.Session.Request.Audience = nil // a session for no application, which no client requests by name
	}
	c.Session.Request.TriggerReason, c.Session.Request.MaxSeconds = approval.Reason, approval.Seconds
	if approval.Principal != "" {
		if err := c.UnderDelegation(approval.Principal); err != nil {
			return err
		}
	}
	c.Session.Request.AsAsked = c.View().Format() < 2
	if err := outgrown(c, approval); err != nil {
		return badGrant(err.Message).Hint(err.Hint)
	}
	c.Session.Request.Approval = approval
	return nil
}

// mayBeYoung reports whether an id that this node does not know was made so lately that it may only not have heard of it.
func mayBeYoung(c *api.Call, id string) bool {
	made, err := api.IDTime(identity.PrefixApproval, id)
	return err == nil && c.Now() < made.Add(c.View().LeaseBound()) && made < c.Now().Add(c.View().LeaseBound())
}

// awaited is the answer to a poll that comes to nothing yet (CIBA section 11).
func awaited(name, text string) error {
	return api.OAuthError(name, identity.Errorf(identity.CodeApprovalRequired, "%s", text))
}

func badGrant(text string) *api.OAuthRefusal {
	return api.OAuthError("invalid_grant", identity.Errorf(identity.CodeConflict, "%s", text))
}

// paces remembers how often clients poll this node for what is pending. Another node does not know of it: the pace
// protects a node, and no decision rests on it.
type paces struct {
	mu    sync.Mutex
	last  map[string]pace
	swept time.Time // when all that had not polled for a while were last forgotten
}

type pace struct {
	at       time.Time
	interval time.Duration
}

// poll notes a poll. Where it came too early it returns the interval that the client has to keep from now on.
func (p *paces) poll(id string, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, ok := p.last[id]
	if !ok {
		p.makeRoom(now)
		p.last[id] = pace{now, pollInterval}
		return 0
	}
	early := now.Sub(known.at) < known.interval
	if early {
		known.interval = min(known.interval+pollInterval, longestInterval)
	}
	p.last[id] = pace{now, known.interval}
	if early {
		return known.interval
	}
	return 0
}

// makeRoom forgets those that have not polled for a while, at most once in that while, or any where all have.
func (p *paces) makeRoom(now time.Time) {
	if p.last == nil {
		p.last = make(map[string]pace)
	}
	if len(p.last) < maxPaces {
		return
	}
	if now.Sub(p.swept) >= longestInterval {
		p.swept = now
		for id, known := range p.last {
			if now.Sub(known.at) >= longestInterval {
				delete(p.last, id)
			}
		}
	}
	for id := range p.last {
		if len(p.last) < maxPaces {
			return
		}
		delete(p.last, id)
	}
}
