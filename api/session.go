package api

import (
	"fmt"
	"io"
	"sync/atomic"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/policy/cedar"
)

// Session is a session on its way from the request to policy's decision. A grant type fills in Request, PrepareSession completes
// it, and policy fills in Grant. The audit record reads both.
type Session struct {
	Request    policy.Request
	Grant      policy.Grant
	ApprovalID string // the approval that the client names

	// Request points into these, so that a mint does not allocate them.
	Lent     fsm.Lent
	Audience []string
	entropy  [10]byte
}

// mintStatus is whether a node may mint, as one state of the cluster has it. It is worked out once for each state,
// since to look a member up makes garbage, which no mint shall.
type mintStatus struct {
	view   *fsm.View
	node   error // why this node mints nothing
	closed error // why no node does
}

// mintGate keeps the latest mintStatus.
type mintGate struct{ latest atomic.Pointer[mintStatus] }

// MayMint refuses where this node mints nothing for now, or the whole cluster, which is identity.CodeMintingClosed. Each mint
// asks it, and so does readiness: a balancer must not send agents to a node that refuses them all. Checking tokens goes on in
// either case.
func (a *API) MayMint(view *fsm.View) error {
	known := a.mintGate.latest.Load()
	if known == nil || known.view != view {
		known = &mintStatus{view: view, node: whyNotHere(view, a.NodeID), closed: whyClosed(view)}
		a.mintGate.latest.Store(known)
	}
	if known.node != nil {
		return known.node
	}
	if !a.UnrecordedAnswers {
		if err := a.Audit.Failing(audit.KindMint); err != nil {
			return withoutAudit(err)
		}
	}
	return known.closed
}

func whyNotHere(view *fsm.View, node string) error {
	member, known := view.Member(node)
	switch {
	case known && (!member.Barred.IsZero() || !member.Removed.IsZero()):
		return identity.Errorf(identity.CodeNotFresh, "this node is being removed from the cluster").WithHint("ask another node")
	case known && !member.Draining.IsZero():
		return identity.Errorf(identity.CodeDraining, "this node is draining and mints nothing").WithHint("ask another node")
	}
	return nil
}

func whyClosed(view *fsm.View) error {
	if reason := view.Closed(); reason != "" {
		return identity.Errorf(identity.CodeMintingClosed, "no tokens are minted: %s", reason).
			WithHint("replay what was revoked since, then run `deputy cluster open`")
	}
	return nil
}

// MayNotRun refuses a runtime whose API token does not list the agent.
func MayNotRun(token *identity.APIToken, agent string) *identity.Error {
	return identity.Errorf(identity.CodeForbidden, "API token %s may not run agent %q: its role runtime does not list it", token.ID, agent).
		WithHint("an admin can make a token for it: deputy api-token create --role runtime --agent %s", agent)
}

// PoliciesOf are the policies of the state that a call reads, compiled.
func (a *API) PoliciesOf(c *Call) *cedar.Set {
	return a.policies.At(c.view.PoliciesRevision(), c.view.AllPolicies)
}

// noteHits counts what policies said of the session that the request was about, where that became known: a node that
// has no lease has decided nothing. Of several decisions in one request the last one counts, which is the
// one that it was answered by.
func (a *API) noteHits(c *Call) {
	found := c.Session.Grant.Diagnostics()
	if len(found.Forbidding)+len(found.Monitored) == 0 || c.ctx.Response.StatusCode() == fasthttp.StatusServiceUnavailable {
		return
	}
	scopes := c.Session.Request.Requested
	if scopes == "" {
		scopes = c.Session.Request.Agent.DefaultScopes
	}
	a.Hits.Note(found, Hit{Agent: c.Session.Request.Agent.Name, Scopes: scopes, Now: c.now})
}

// PrepareSession adds what every request to policy has in common, also a simulated one.
func (a *API) PrepareSession(c *Call) error {
	if _, err := io.ReadFull(a.Entropy, c.Session.entropy[:]); err != nil {
		return fmt.Errorf("drawing a session id: %w", err)
	}
	r, settings := &c.Session.Request, c.view.Settings()
	r.Now, r.SessionID, r.SourceIP = c.now, identity.NewID(identity.PrefixSession, c.now, c.Session.entropy), c.source
	r.Applications, r.Issuer, r.OfflineTTLSeconds = c.view, settings.Issuer, settings.OfflineTTLSeconds
	r.Policies, r.AsAsked = a.PoliciesOf(c), c.view.Format() < 2
	return nil
}

// MayRun checks that the caller is the agent, or may run it.
func (c *Call) MayRun(agent string) error {
	if c.caller.Agent != nil {
		if c.caller.Agent.Name == agent {
			return nil
		}
		return identity.Errorf(identity.CodeForbidden, "agent %q can't start sessions of agent %q", c.caller.Agent.Name, agent)
	}
	if c.caller.Token.MayRun(agent) {
		return nil
	}
	return MayNotRun(c.caller.Token, agent)
}

// UnacceptableToken is a subject or actor token that is not good (RFC 8693 section 2.2.2).
func UnacceptableToken(parameter, why string) *identity.Error {
	return identity.Errorf(identity.CodeSubjectInvalid, "the %s can't be accepted: %s", parameter, why)
}

// UnderParent has the request be a hop from a parent session, for its principal and under its delegation. Where either of
// these is gone, policy says so.
func (c *Call) UnderParent(parent *identity.Session, handles []identity.Handle) {
	c.Session.Request.Parent, c.Session.Request.ParentHandles = parent, handles
	if parent.Principal == "" {
		return
	}
	if principal, ok := c.view.Principal(parent.Principal); ok {
		c.Session.Request.Principal = principal
		if delegation, ok := c.view.Delegation(parent.Delegation); ok {
			c.Session.Request.Delegation = delegation
		}
	}
}

// UnderDelegation has the request be on behalf of a principal.
func (c *Call) UnderDelegation(principal string) error {
	lent, refusal := c.view.ActiveDelegation(c.Session.Request.Agent.Name, principal, c.Session.Request.Requested, c.now)
	if refusal != nil {
		return refusal
	}
	c.Session.Lent = lent
	c.Session.Request.Principal, c.Session.Request.Delegation = lent.Principal, &c.Session.Lent.Delegation
	return nil
}
