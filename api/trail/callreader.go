package trail

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/callrecord"
)

// callReader converts the items of one batch to audit records.
type callReader struct {
	token    *identity.APIToken
	request  *audit.Record // describes the upload itself
	gateway  string        // "gateway NAME", for the detail
	sessions map[uint64]callSession
	targets  map[string]string // by application
	record   audit.Record
}

type callSession struct {
	id, agent, principal, scope string

	chain    []audit.Link
	audience []string
	expires  identity.Instant
}

func newCallReader(gateway string, token *identity.APIToken, request *audit.Record) *callReader {
	return &callReader{token: token, request: request, gateway: "gateway " + gateway, sessions: map[uint64]callSession{}, targets: map[string]string{}}
}

// addSession ignores a malformed session. Its records then state that it was lost.
func (cr *callReader) addSession(item callrecord.Item) {
	var from callrecord.Session
	if from.Parse(item.Data) != nil || len(from.Agents) > identity.MaxChain {
		return
	}
	s := callSession{id: from.ID, principal: from.Principal, scope: from.Scope, audience: from.Audience, expires: from.Expires}
	if from.Principal != "" {
		s.chain = append(s.chain, audit.Link{User: from.Principal})
	}
	for _, s.agent = range from.Agents {
		s.chain = append(s.chain, audit.Link{Agent: s.agent, Delegation: from.Delegation})
		from.Delegation = "" // only the first agent has it
	}
	cr.sessions[item.Position] = s
}

// read returns a record that is valid until the next call, or nil if the node refuses the item.
// The application may have been deleted since, because its calls still took place.
func (cr *callReader) read(item string) *audit.Record {
	var from callrecord.Record
	if from.Parse(item) != nil {
		return nil
	}
	if from.Type == callrecord.TypeDamage {
		return cr.loss(audit.KindAlert, "spool-damaged", fmt.Sprintf("%d bytes of its spool were unreadable, so records may be missing", from.Status))
	}
	if from.Type > callrecord.TypeOutcome || !cr.token.MayGuard(from.Application) {
		return nil
	}
	s, known := cr.sessions[from.Session]
	cr.record = audit.Record{
		Time: from.Time, Kind: audit.KindProxy, Decision: audit.Allowed, Action: "CallTool", Target: cr.target(from.Application),
		Agent: s.agent, Principal: s.principal, Session: s.id, Chain: s.chain, Scope: s.scope, Audience: s.audience, Expires: s.expires,
		Credential: cr.request.Credential, Tool: from.Tool, RequiredScope: from.RequiredScope,
		Reason: from.Reason, RequestID: from.ID, Detail: cr.gateway,
	}
	r := &cr.record
	r.SourceIP, _ = netip.AddrFromSlice([]byte(from.SourceIP))
	r.TraceID, r.SpanID = audit.ParseTraceparent(from.Traceparent)
	switch {
	case from.Type == callrecord.TypeRefused:
		r.Decision = audit.Denied
	case from.Type == callrecord.TypeOutcome:
		fillOutcome(r, &from)
	case from.Reason != "":
		r.Detail = "report-only; " + r.Detail
	}
	if !known && from.Session != 0 {
		r.Detail += "; the spool lost the session"
	}
	return r
}

func fillOutcome(r *audit.Record, from *callrecord.Record) {
	r.Kind, r.Audience, r.Expires = audit.KindTool, nil, 0 // the decision has them
	if from.Reason != "" {
		r.Outcome = audit.Failure
	}
	detail := append(make([]byte, 0, 128), r.Detail...)
	if from.Status != 0 {
		detail = strconv.AppendUint(append(detail, "; status "...), from.Status, 10)
	}
	if from.AskedToCancel {
		detail = append(detail, "; asked to cancel"...)
	}
	if from.Node != "" {
		detail = strconv.AppendUint(append(detail, "; decision "+from.Node+":"...), from.Sequence, 10)
	}
	r.Detail = string(detail)
}

func (cr *callReader) target(application string) string {
	target, ok := cr.targets[application]
	if !ok {
		target = "applications/" + application
		cr.targets[application] = target
	}
	return target
}

// refusal is the trace that refused records leave in the audit trail.
func (cr *callReader) refusal(records int) *audit.Record {
	return cr.loss(audit.KindRefuse, string(identity.CodeForbidden),
		fmt.Sprintf("%d records were malformed or named an application that its API token does not list; its log has them", records))
}

func (cr *callReader) loss(kind audit.Kind, reason, detail string) *audit.Record {
	r := *cr.request
	r.Kind, r.Decision, r.Reason, r.Detail = kind, audit.Denied, reason, cr.gateway+"; "+detail
	return &r
}
