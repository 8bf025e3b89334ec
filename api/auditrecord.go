package api

import (
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/tokens"
)

// What a record says of a request. When it is written, and what becomes of an answer whose record can't be, is in audit.go.

// NewRecord begins a record with what is known of every request. It lies in the call, and is good until the next one.
func (a *API) NewRecord(c *Call) *audit.Record {
	r := &c.Audit.record
	*r = audit.Record{
		Kind: c.Audit.Kind, Action: c.route.Name, Credential: c.caller.Credential,
		SourceIP: c.source, RequestID: TextOf(c.id), Tool: c.Audit.tool,
	}
	if c.caller.Token != nil {
		r.Person = c.caller.person
	}
	r.TraceID, r.SpanID = audit.ParseTraceparent(TextOf(c.ctx.Request.Header.PeekCanonical(headerTraceparent)))
	switch {
	case c.caller.Application != nil:
		r.Application = c.caller.Application.Name
	case c.caller.User != nil && (c.caller.Token == nil || len(c.route.Roles) == 0):
		r.Principal = c.caller.User.Principal
	}
	return r
}

// fillGrant fills in what was granted.
func (c *Call) fillGrant(r *audit.Record) {
	session := c.Session.Grant.Session()
	r.Agent, r.Principal, r.Session = session.Actor().Agent, session.Principal, session.ID
	r.Chain = c.Audit.Chain(session.Principal, session.Delegation, session.Chain)
	r.Scope, r.Delegation, r.AgentType = string(session.Scopes), session.Delegation, session.AgentType
	r.Audience, r.Expires, r.Detail = session.Audience, session.Expires, session.TriggerReason
	c.fillRequest(r)
	c.Audit.fillPolicies(r, c.Session.Grant.Diagnostics())
}

// fillRequest fills in what else is known of a session that was asked for.
func (c *Call) fillRequest(r *audit.Record) {
	if c.Session.Request.Parent != nil {
		r.Target = c.Session.Request.Parent.ID
	}
	if r.Target == "" && c.Audit.Claims != nil {
		r.Target = c.Audit.Claims.SessionID // of a parent that is not good any more
	}
	if c.Session.Request.Approval != nil {
		r.Approval = c.Session.Request.Approval.ID
	}
}

func (to *auditDraft) fillPolicies(r *audit.Record, d *policy.Diagnostics) {
	r.Policies = append(append(to.Policies[:0], d.Forbidding...), d.Approved...)
	r.Monitored = d.Monitored
}

// Chain lists the user and the agents in the order of delegation.
func (to *auditDraft) Chain(principal, delegation string, agents []identity.Actor) []audit.Link {
	links := to.links[:0]
	if principal != "" {
		links = append(links, audit.Link{User: principal})
	}
	for i := range agents {
		link := audit.Link{Agent: agents[i].Agent}
		if i == 0 {
			link.Delegation = delegation
		}
		links = append(links, link)
	}
	return links
}

// fillOutcome fills in what came of a request that is over.
func (c *Call) fillOutcome(r *audit.Record, code identity.Code) {
	r.Reason = string(code)
	r.Decision, r.Outcome = audit.Allowed, audit.Success
	if code != "" {
		r.Outcome = audit.Failure
	}
	switch r.Kind {
	case audit.KindMint, audit.KindExchange:
		c.fillRequested(r)
		if !c.Audit.queued { // else policy had granted it
			r.Decision = audit.Denied
		}
	case audit.KindIntrospect:
		c.fillIntrospection(r)
	default:
		if code != "" && denies(code) {
			r.Decision = audit.Denied
		}
		if c.route.Path == BackchannelPath {
			c.fillRequested(r)
			r.Approval = c.Audit.Approval
			return
		}
		c.fillChange(r)
		if c.route.Path == ConsentsPath {
			c.fillConsent(r)
		}
		if c.route.Path == LoginsPath {
			c.fillLogin(r)
		}
		if r.Kind == audit.KindApproval {
			c.fillApproval(r)
		}
	}
}

// denies reports whether the caller was refused, as opposed to an allowed action that failed.
func denies(code identity.Code) bool {
	status := Problems[code].Status
	return status == fasthttp.StatusForbidden || status == fasthttp.StatusUnauthorized
}

// fillRequested fills in what a session was asked for that was not started.
func (c *Call) fillRequested(r *audit.Record) {
	if c.Audit.queued && c.Session.Grant.Valid() {
		c.fillGrant(r)
		return
	}
	r.Agent, r.Principal, r.Scope = c.Audit.Agent, c.Audit.User, string(c.Audit.Scope)
	if c.caller.Agent != nil && r.Agent == "" {
		r.Agent = c.caller.Agent.Name
	}
	var delegation string
	var agents []identity.Actor
	if parent := c.Session.Request.Parent; parent != nil {
		r.Principal, delegation, agents = parent.Principal, parent.Delegation, parent.Chain
	}
	if agent := c.Session.Request.Agent; agent != nil {
		r.Agent, r.AgentType = agent.Name, agent.Type
	}
	if c.Session.Request.Principal != nil {
		r.Principal = c.Session.Request.Principal.ID
	}
	if c.Session.Request.Delegation != nil {
		delegation = c.Session.Request.Delegation.ID
	}
	if c.Session.Request.Requested != "" {
		r.Scope = string(c.Session.Request.Requested)
	}
	r.Chain, r.Delegation = c.Audit.Chain(r.Principal, delegation, agents), delegation
	if len(r.Chain) < len(c.Audit.links) {
		link := audit.Link{Agent: r.Agent}
		if len(agents) == 0 {
			link.Delegation = delegation
		}
		r.Chain = append(r.Chain, link)
	}
	r.Audience, r.Detail = c.Session.Request.Audience, c.Session.Request.TriggerReason
	if c.Session.Request.MaxSeconds > 0 { // as was asked for: nothing of it has begun
		r.Expires = c.now + identity.Instant(min(c.Session.Request.MaxSeconds, identity.MaxSessionSeconds)*1000)
	}
	c.fillRequest(r)
	c.Audit.fillPolicies(r, c.Session.Grant.Diagnostics())
}

// FillRefusal fills in the policy that refused, or agrees, and the approval that would help.
func (c *Call) FillRefusal(r *audit.Record, e *identity.Error) {
	if r.Approval == "" {
		r.Approval = e.Approval
	}
	if e.Policy == "" {
		return
	}
	for _, id := range r.Policies {
		if id == e.Policy {
			return
		}
	}
	r.Policies = append(r.Policies, e.Policy)
}

// FillClaims fills in whose token it is that the request is about.
func (to *auditDraft) FillClaims(r *audit.Record, t *tokens.Claims) {
	if t == nil {
		return
	}
	r.Agent, r.Principal, r.Session, r.AgentType = t.ClientID, t.Principal(), t.SessionID, t.AgentType
	if r.Scope == "" {
		r.Scope = string(t.Scopes)
	}
	for _, h := range t.Ancestry {
		if strings.HasPrefix(string(h), identity.PrefixDelegation) {
			r.Delegation = string(h)
			break
		}
	}
	links := to.links[:0]
	first := t.Subject
	if r.Principal != "" {
		links = append(links, audit.Link{User: r.Principal})
		first = ""
	}
	if first != "" {
		links = append(links, audit.Link{Agent: first})
	}
	for i := len(t.Actors) - 1; i >= 0 && len(links) < len(to.links); i-- {
		link := audit.Link{Agent: t.Actors[i]}
		if first == "" && i == len(t.Actors)-1 {
			link.Delegation = r.Delegation
		}
		links = append(links, link)
	}
	r.Chain, r.Audience, r.Expires = links, t.Audience, t.ExpiresAt()
}
