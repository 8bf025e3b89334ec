package oauth

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

// createSession is POST /api/v1/sessions. Only where it has to make a delegation does it write anything.
func (a *handlers) createSession(c *api.Call) error {
	c.Audit.Kind = audit.KindMint
	if err := a.authenticateRunner(c); err != nil {
		return err
	}
	if err := c.WantMedia(api.ContentTypeJSON); err != nil {
		return err
	}
	s, err := api.ReadSessionRequest(c.HTTP().PostBody())
	if err != nil {
		return err
	}
	c.Audit.Agent, c.Audit.User, c.Audit.Scope = s.Agent, s.Principal, s.Scopes
	if err := c.MayRun(s.Agent); err != nil {
		return err
	}
	var refusal *identity.Error
	if s.Principal == "" {
		c.Session.Lent.Agent, _ = c.View().Agent(s.Agent)
	} else {
		c.Session.Lent, refusal = c.View().ActiveDelegation(s.Agent, s.Principal, s.Scopes, c.Now())
		if c.Session.Lent.Principal != nil {
			s.Principal = c.Session.Lent.Principal.ID // as it is stored
			c.Audit.User = s.Principal
		}
	}
	if c.Session.Lent.Agent == nil {
		return api.NotFound("agent", s.Agent)
	}
	c.Session.Request.Agent, c.Session.Request.Credential = c.Session.Lent.Agent, c.Caller().Credential
	c.Session.Request.Requested, c.Session.Request.Audience = s.Scopes, s.Audience
	c.Session.Request.TriggerReason, c.Session.Request.MaxSeconds = s.Reason, s.Seconds
	c.Session.ApprovalID = s.Approval
	if err := a.bindToProof(c); err != nil {
		return err
	}
	if s.Principal != "" {
		if err := a.findDelegation(c, &s, refusal); err != nil {
			return err
		}
	}
	return a.issue(c, fasthttp.StatusCreated, appendSessionFields)
}

// authenticateRunner finds out who wants a session: a runtime by its API token, or an agent by HTTP Basic.
func (a *handlers) authenticateRunner(c *api.Call) error {
	if scheme, _ := api.Authorization(c.HTTP()); api.EqualFold(scheme, "basic") {
		return a.Authenticate(c, (*api.Call).IdentifyRunner)
	}
	return a.Authorize(c)
}

// findDelegation settles what the session rests on: the active delegation that the call has, unless there was a
// refusal, or, where the caller may lend in the principal's name, a new one.
func (a *handlers) findDelegation(c *api.Call, s *api.SessionRequest, refusal *identity.Error) error {
	delegation, principal := &c.Session.Lent.Delegation, c.Session.Lent.Principal
	request := s.Delegation(c.Session.Lent.Agent)
	if refusal == nil {
		if c.MayRenew(s, delegation) {
			s.NarrowTo(&request, delegation)
			if a.lendFor(c, &request, principal, nil) == nil {
				return nil
			}
			// A short session is better than none.
		}
		c.Session.Request.Principal, c.Session.Request.Delegation = principal, delegation
		return nil
	}
	switch {
	case c.Caller().Token == nil:
		return refusal
	case refusal.Code == identity.CodeDelegationMissing, refusal.Code == identity.CodeDelegationExpired:
	case refusal.Code == identity.CodeDelegationWithdrawn && c.Caller().Token.Has(identity.RoleAdmin):
	default:
		return refusal
	}
	if principal == nil {
		principal = &identity.Principal{ID: s.Principal, Status: identity.StatusActive}
	}
	return a.lendFor(c, &request, principal, nil)
}

// lendFor makes the delegation that a session is to rest on, unless policy would refuse the session: then nothing is
// written.
func (a *handlers) lendFor(c *api.Call, request *wire.DelegationRequest, principal *identity.Principal, grantor *api.User) error {
	provisional, err := c.ProvisionalDelegation(request)
	if err != nil {
		return err
	}
	c.Session.Request.Principal, c.Session.Request.Delegation = principal, &provisional
	if err := a.decideApproved(c, a.decide(c)); err != nil {
		return err
	}
	id, err := a.Lend(c, request, grantor)
	if err != nil {
		return err
	}
	agent, alive := c.View().Agent(request.AgentID)
	delegation, found := c.View().Delegation(id)
	principal, known := c.View().Principal(request.PrincipalID)
	if !found || !known || !alive {
		return identity.Errorf(identity.CodeConflict, "the delegation, its principal or its agent went away while the session was being made").
			WithHint("try again")
	}
	c.Session.Request.Agent, c.Session.Request.Principal, c.Session.Request.Delegation = agent, principal, delegation
	return nil
}

// appendSessionFields completes a wire.Session.
func appendSessionFields(b []byte, session *identity.Session) []byte {
	b = append(b, `,"expires_at":"`...)
	b = identity.Instant(session.Expires.Unix()*1000).Time().AppendFormat(b, api.InstantLayout)
	b = append(b, `","agent_id":`...)
	b = api.AppendJSONString(b, session.Actor().Agent)
	b = append(b, `,"principal_user_id":`...)
	if session.Principal == "" {
		b = append(b, `null`...)
	} else {
		b = api.AppendJSONString(b, session.Principal)
	}
	if session.Delegation != "" {
		b = append(b, `,"delegation_id":`...)
		b = api.AppendJSONString(b, session.Delegation)
	}
	return b
}
