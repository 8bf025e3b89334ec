package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/auditview"
	"github.com/deputy-id/deputy/web"
)

// timelineRecords bounds each search of a timeline.
const timelineRecords = 5000

// timeline is one session, from the nodes' memory and from the audit trail, which lasts longer.
type timeline struct {
	wire.SessionState
	Stop    *auditRow
	Expired bool
	Rows    []auditRow
	Next    string

	Cut     bool // a search reached a limit, so records or the stop may be missing
	Missing []wire.AuditNode
	Problem *web.Problem
}

func showTimeline(r *web.Request) error {
	trail := newTrailReader(r)
	t := &timeline{SessionState: wire.SessionState{SessionID: r.PathValue("id")}}
	state, err := r.API.Session(r.Context(), t.SessionID)
	_, malformed := identity.ParseID(identity.PrefixSession, t.SessionID)
	switch {
	case err == nil:
		t.SessionState = *state
	case malformed != nil || !r.Can(identity.RoleAuditor):
		return err
	case identity.CodeOf(err) != identity.CodeNotFound:
		t.Problem = r.Explain(err)
	}
	if r.Can(identity.RoleAuditor) {
		if err := t.read(r, trail); err != nil {
			t.Problem = r.Explain(err)
		}
	}
	end := cmp.Or(t.ExpiresAt, t.EndsBy)
	t.Missing, t.Expired = trail.missing, !end.IsZero() && !end.Time().After(r.Now())
	return r.Render("timeline.html", t)
}

func (t *timeline) read(r *web.Request, trail *trailReader) error {
	search := func(f client.AuditFilter, keep func(*wire.AuditRecord) bool) ([]wire.AuditRecord, error) {
		if trail.late() {
			t.Cut = true
			return nil, nil
		}
		page, err := trail.read(r.Context(), f, client.List{Limit: timelineRecords})
		t.Cut = t.Cut || page.Next != ""
		return slices.DeleteFunc(page.Items, func(record wire.AuditRecord) bool { return !keep(&record) }), err
	}
	records, err := search(client.AuditFilter{Session: t.SessionID, OldestFirst: true}, func(*wire.AuditRecord) bool { return true })
	if err != nil {
		return err
	}
	stop, stopErr := auditview.FindStop(search, auditview.InOrder(records), t.RevokedBy)
	if i := slices.IndexFunc(records, auditview.StartsSession); i >= 0 && !t.Known {
		t.recall(&records[i])
	}
	if stop != nil {
		t.Stop = &auditRows(r, *stop)[0]
		if stop.Session != t.SessionID {
			records = append(records, *stop)
		}
	}
	hops, err := search(client.AuditFilter{Target: t.SessionID, Kind: "exchange", OldestFirst: true},
		func(hop *wire.AuditRecord) bool { return hop.Session != t.SessionID })
	t.arrange(r, auditview.WithoutRepeats(auditview.InOrder(append(records, hops...))))
	return cmp.Or(stopErr, err)
}

// recall describes a session that the nodes have forgotten.
func (t *timeline) recall(mint *wire.AuditRecord) {
	t.AgentID, t.Scopes, t.Audience, t.DelegationID = mint.Agent, strings.Fields(mint.Scope), mint.Audience, mint.Delegation
	t.StartedAt, t.ExpiresAt, t.TriggerReason = mint.Time, mint.Expires, mint.Detail
	if mint.Principal != "autonomous" {
		t.PrincipalUserID = mint.Principal
	}
	if strings.HasPrefix(mint.Target, identity.PrefixSession) {
		t.ParentSessionID = mint.Target
	}
}

func (t *timeline) arrange(r *web.Request, records []wire.AuditRecord) {
	page := web.Arrange(r, records, web.Columns[wire.AuditRecord]{
		"time": func(record wire.AuditRecord) string { return record.Time.String() },
		"words": func(record wire.AuditRecord) string {
			status, _ := recordStatus(&record)
			did, what := recordDeed(&record)
			return strings.Join([]string{status, did, what, record.Agent, record.Kind, record.Reason, record.Detail}, " ")
		},
	})
	t.Rows, t.Next = auditRows(r, page.Items...), page.Next
	for i := range t.Rows {
		if t.Rows[i].Session == t.SessionID {
			t.Rows[i].Session = "" // only other sessions get a link
		}
	}
}
