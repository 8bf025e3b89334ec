package api

import (
	"context"
	"strings"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/sessions"
	"github.com/deputy-id/deputy/tokens"
)

// Auditor takes the record of a decision. An *audit.Log is behind it, whose Patience bounds how long a request waits for it.
type Auditor interface {
	Queue(ctx context.Context, r *audit.Record) (audit.Ticket, error)
	// Failing says why no record of this kind can be written at present.
	Failing(kind audit.Kind) error
	// Sync returns once all written records are on disk.
	Sync() error
}

// Introspections says which introspections are recorded.
type Introspections string

// Which introspections are recorded.
const (
	IntrospectionsAll   Introspections = "all"
	IntrospectionsTools Introspections = "tools" // those that name the tool for whose call they are asked
	IntrospectionsNone  Introspections = "none"
)

// auditDraft is what a request leaves to be recorded. Handlers only mark what the request itself does not say.
type auditDraft struct {
	Kind   audit.Kind // "": that of the route
	Agent  string     // asked for, where it is not the caller
	User   string     // asked for
	Scope  identity.Scopes
	tool   string
	Reason string // why a token is not good
	// Approval that was asked for ahead
	Approval string
	Claims   *tokens.Claims // of the token that the request is about
	handles  []identity.Handle
	stopped  identity.Instant // when a stop began
	Recorded bool             // the handler has written the record

	statement string // the reason that the body gives, where the handler has read it
	stated    bool
	pairUser  string // the agent in the path is stopped only for this principal

	ticket audit.Ticket
	queued bool // the record of a grant is on its way

	record   audit.Record
	links    [identity.MaxChain + 1]audit.Link
	Policies [8]string
	trail    [16]string // of handles
}

// SetReason takes over the reason that a body gives for a change, which need not be looked for in it again.
func (to *auditDraft) SetReason(reason string) { to.statement, to.stated = reason, true }

// SetPair records that the request stops the agent in its path only for one principal.
func (to *auditDraft) SetPair(principal string) { to.pairUser = principal }

// mayChange refuses a change whose record could not be written. What stops something is made in any case.
func (a *API) mayChange(c *Call) error {
	if c.route.Stops != nil || c.origin != nil || a.UnrecordedAnswers {
		return nil
	}
	if err := a.Audit.Failing(audit.KindAdmin); err != nil {
		return a.Unrecorded(c, err)
	}
	return nil
}

// QueueGrantRecord sets the record of what was granted on its way, before the token is made: while this one is signed, others may write
// it with theirs.
func (a *API) QueueGrantRecord(c *Call) error {
	r := a.NewRecord(c)
	c.fillGrant(r)
	r.Decision = audit.Allowed
	var err error
	if c.Audit.ticket, err = a.Audit.Queue(context.Background(), r); err != nil {
		return a.Unrecorded(c, err)
	}
	c.Audit.queued = true
	return nil
}

// AwaitGrantRecord waits for the record of what was granted: without it there is no token.
func (a *API) AwaitGrantRecord(c *Call) error {
	if _, err := c.Audit.ticket.Wait(context.Background()); err != nil {
		return a.Unrecorded(c, err)
	}
	c.Audit.Recorded = true
	return nil
}

// WriteRecord records a decision that is complete, and waits.
func (a *API) WriteRecord(c *Call, r *audit.Record) (sequence uint64, err error) {
	ticket, err := a.Audit.Queue(context.Background(), r)
	if err == nil {
		sequence, err = ticket.Wait(context.Background())
	}
	if err != nil {
		return 0, a.Unrecorded(c, err)
	}
	return sequence, nil
}

// Unrecorded is what becomes of an answer whose record can't be written: by default there is none.
func (a *API) Unrecorded(c *Call, err error) error {
	a.NoteUnrecorded(c, err)
	if a.UnrecordedAnswers {
		return nil
	}
	return withoutAudit(err)
}

func (a *API) NoteUnrecorded(c *Call, err error) {
	a.metrics.unrecorded.Inc()
	a.Logger.Error("a decision can't be recorded", "request", string(c.id), "route", c.route.pattern(), "error", err)
}

// withoutAudit is the refusal of what can't be recorded.
func withoutAudit(err error) error {
	return identity.Errorf(identity.CodeAuditUnavailable, "this node can't write its audit log, and answers nothing that it can't record").
		WithHint("ask another node; this node's log has the cause").WithCause(err)
}

// recordOutcome records what came of a request, if that was a decision, and returns what to answer.
func (a *API) recordOutcome(c *Call, refusal error) error {
	if c.origin != nil || c.route.Kind == KindPublic {
		return refusal // the node that was asked records it; a public read decides nothing
	}
	code := c.outcome.refusal()
	if refusal != nil {
		code = AsError(refusal).Code
	}
	switch {
	case c.caller.ID() == "":
		if code == identity.CodeUnauthenticated || code == identity.CodeProofInvalid || code == identity.CodeDelegationMissing {
			a.anonymous.note(c, code)
		}
		return refusal
	case code == identity.CodeAuditUnavailable || code == identity.CodeRateLimited:
		return refusal
	case c.Audit.Recorded && refusal == nil:
		return nil
	}
	kind := c.kindOfRecord(code)
	if kind == "" {
		return refusal
	}
	r := a.NewRecord(c)
	r.Kind = kind
	c.fillOutcome(r, code)
	if refusal != nil {
		c.FillRefusal(r, AsError(refusal))
	}
	if _, err := a.WriteRecord(c, r); err != nil {
		return c.withoutRecord(err, refusal)
	}
	return refusal
}

// withoutRecord answers a request that was served and could not be recorded. A stop holds all the same, and is not to be
// taken for one that failed. A change that was made is said to be so.
func (c *Call) withoutRecord(err, refusal error) error {
	switch {
	case c.route.Stops != nil || c.Audit.Kind == audit.KindRevoke:
		return refusal
	case refusal == nil && c.route.Kind == KindWrite && c.outcome.succeeded():
		return identity.Errorf(identity.CodeAuditUnavailable, "the change was made, but this node could not record it in its audit log").
			WithHint("the index in this answer is that of the change; the node's log has the cause").WithCause(err)
	}
	return err
}

// kindOfRecord says what kind of record a request leaves, or "" for none.
func (c *Call) kindOfRecord(code identity.Code) audit.Kind {
	switch {
	case c.Audit.Kind != "":
		return c.Audit.Kind
	case c.route.Kind == KindRead && c.route.Produces != MediaBinary: // a backup is more than a read
		if code == identity.CodeForbidden {
			return audit.KindRefuse
		}
		return ""
	case code == identity.CodeForbidden:
		return audit.KindRefuse
	case c.route.Kind == KindOAuth || c.route.Kind == KindMint:
		return ""
	case len(c.Audit.handles) > 0 || c.route.Kept:
		return audit.KindRevoke
	}
	for _, of := range kindsOfPaths {
		if strings.HasPrefix(c.route.Path, of.path) {
			return of.kind
		}
	}
	return audit.KindAdmin
}

var kindsOfPaths = []struct {
	path string
	kind audit.Kind
}{
	{"/api/v1/cluster/", audit.KindCluster},
	{"/api/v1/policies", audit.KindPolicy},
	{"/api/v1/approvals", audit.KindApproval},
}

// FillSession fills in what the nodes remember of a session.
func (to *auditDraft) FillSession(r *audit.Record, e *sessions.Entry) {
	r.Agent, r.Principal, r.Delegation, r.Audience, r.Expires = e.Agent(), e.Principal, e.Delegation, e.Audience, e.Expires
	links := to.links[:0]
	if e.Principal != "" {
		links = append(links, audit.Link{User: e.Principal})
	}
	for i, agent := range e.Chain {
		link := audit.Link{Agent: agent}
		if i == 0 {
			link.Delegation = e.Delegation
		}
		if len(links) < len(to.links) {
			links = append(links, link)
		}
	}
	r.Chain = links
}
