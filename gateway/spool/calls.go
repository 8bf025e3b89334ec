package spool

import (
	"errors"
	"net/netip"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/callrecord"
)

// Decision describes a call that is about to start, or was refused.
type Decision struct {
	ID     string           // unique per call
	Time   identity.Instant // zero: now
	Claims *client.Claims   // nil: the caller has no valid token

	Application, Tool, RequiredScope, Traceparent string

	SourceIP netip.Addr
	Reason   string             // the code that refuses, or would refuse in report-only mode
	ByNode   bool               // a node has recorded the decision
	Record   *wire.AuditReceipt // that record
}

// Outcome describes the end of a call.
type Outcome struct {
	Time          identity.Instant // zero: now
	Reason        string           // "": success
	Status        int              // HTTP status; 0: none
	AskedToCancel bool
}

// Ticket identifies an open call.
type Ticket struct{ call *call }

// call is a call's latest record.
type call struct {
	callrecord.Record
	session  *session // may be nil
	segment  *segment // of its last frame
	reserved int
}

// session is an encoded session, and the place of its last frame. Each segment repeats the sessions that it needs.
type session struct {
	item     []byte
	segment  *segment
	position int
}

// maxSize bounds the bytes that any record of the call adds to a segment.
func (c *call) maxSize() int {
	size := frameHeader + c.MaxSize()
	if c.session != nil {
		size += frameHeader + len(c.session.item)
	}
	return size
}

// Refuse records a refusal, unless a node has recorded it.
func (s *Spool) Refuse(d *Decision) error {
	if d.ByNode {
		return nil
	}
	_, err := s.add(callrecord.TypeRefused, d)
	return err
}

// Start records a call, and reserves space for its outcome. Once it returns, the record survives kill -9.
// After an error, the call must not reach its tool.
func (s *Spool) Start(d *Decision) (Ticket, error) {
	if d.ByNode {
		return s.add(callrecord.TypeOpen, d)
	}
	return s.add(callrecord.TypeAllowed, d)
}

func (s *Spool) add(kind callrecord.Type, d *Decision) (Ticket, error) {
	c := &call{Record: callrecord.Record{
		Type: kind, Time: s.orNow(d.Time), ID: d.ID, Application: d.Application, Tool: withoutSecrets(d.Tool),
		RequiredScope: d.RequiredScope, Traceparent: withoutSecrets(d.Traceparent), Reason: d.Reason, SourceIP: string(d.SourceIP.AsSlice()),
	}}
	if d.Record != nil {
		c.Node, c.Sequence = d.Record.Node, d.Record.Sequence
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.refusal(); err != nil {
		return Ticket{}, err
	}
	c.session = s.sessionOf(d.Claims)
	size := c.maxSize()
	if size > maxCall {
		return Ticket{}, errors.New("the call's session is too large for the spool")
	}
	if s.full = s.allocate(2 * size); s.full != nil {
		return Ticket{}, s.full
	}
	s.queue = append(s.queue, c)
	if err := s.flush(); err != nil {
		s.queue = s.queue[:len(s.queue)-1]
		return Ticket{}, err
	}
	if kind != callrecord.TypeRefused {
		c.Type, c.reserved = callrecord.TypeOpen, size
		s.reserved += size
		s.held[c] = struct{}{}
	}
	return Ticket{c}, nil
}

// Finish records an outcome. It ignores the zero Ticket and a second outcome.
//
// A success shares the next write, which halves the system calls of a busy gateway.
// That write follows within 100 ms. A crash before it makes the outcome unknown.
func (s *Spool) Finish(t Ticket, o Outcome) {
	at := s.orNow(o.Time)
	s.mu.Lock()
	defer s.mu.Unlock()
	c := t.call
	if c == nil || c.Type != callrecord.TypeOpen || s.closed {
		return
	}
	delete(s.held, c)
	c.end(at, o.Reason)
	c.Status, c.AskedToCancel = uint64(max(o.Status, 0)), o.AskedToCancel
	s.queue = append(s.queue, c)
	// A receipt may count a failed call as ended, so a crash must not turn it into an orphan.
	if s.failed == nil && o.Reason != "" {
		_ = s.flush() // Err reports a failure, and the outcome stays queued
	}
}

// end turns the record into an outcome. The outcome never precedes the decision, even if the clock was set back.
func (c *call) end(at identity.Instant, reason string) {
	c.Type, c.Time, c.Reason = callrecord.TypeOutcome, max(at, c.Time), reason
	c.RequiredScope, c.SourceIP = "", ""
}

func (s *Spool) sessionOf(claims *client.Claims) *session {
	if claims == nil {
		return nil
	}
	if known := s.sessions[claims.SessionID]; known != nil {
		return known
	}
	from := claims.Session()
	facts := callrecord.Session{
		ID: from.ID, Principal: from.Principal, Delegation: from.Delegation, Scope: string(from.Scopes), Handles: claims.Handles(),
		Audience: from.Audience, Expires: from.Expires,
	}
	for _, actor := range from.Chain {
		facts.Agents = append(facts.Agents, actor.Agent)
	}
	encoded := &session{item: facts.Append(nil)}
	s.sessions[from.ID] = encoded
	return encoded
}

func (s *Spool) orNow(at identity.Instant) identity.Instant {
	if at.IsZero() {
		return identity.InstantOf(s.options.now())
	}
	return at
}

// withoutSecrets cleans a text that the agent chose.
func withoutSecrets(text string) string {
	const shortestSecret = 36
	if len(text) >= shortestSecret {
		text, _ = identity.Redact(text)
	}
	return text
}
