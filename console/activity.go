package console

import (
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// activity is a part of the audit trail, for the component "activity".
type activity struct {
	NeedsRole bool
	Problem   *web.Problem
	Missing   []wire.AuditNode

	Periods, Decisions, Orders []web.Link
	From, To                   string
	Chart                      *activityChart
	Rows                       []auditRow

	First, Next    string // paths of other pages of the list
	Search, Export string
	Command        string
}

// loadActivity reads the records that match the filter and the page's parameters, which are those of the API.
// The component shows a failure itself, so that the rest of the page works. Only a lost sign-in is an error.
func loadActivity(r *web.Request, f client.AuditFilter) (*activity, error) {
	f, err := readAuditFilter(f, r.URL.Query(), r.Now())
	query, command := spellAuditFilter(f)
	night := r.Now().UTC().Truncate(24 * time.Hour).Add(-6 * time.Hour)
	a := &activity{
		NeedsRole: !r.Can(identity.RoleAuditor), Command: command, From: auditTimeText(f.From), To: auditTimeText(f.To),
		Export: "/console/audit/export?" + query.Encode(),
		Periods: []web.Link{
			activityLink(r, "Any time", "from", "", "to", ""),
			activityLink(r, "Last hour", "from", "1h", "to", ""),
			activityLink(r, "Last night", "from", auditTimeText(night), "to", auditTimeText(night.Add(14*time.Hour))),
			activityLink(r, "Last 24 hours", "from", "24h", "to", ""),
			activityLink(r, "Last 7 days", "from", "168h", "to", ""),
		},
		Orders: []web.Link{activityLink(r, "Newest first", "order", ""), activityLink(r, "Oldest first", "order", "oldest")},
	}
	if r.URL.Path != "/console/audit" {
		a.Search = "/console/audit?" + query.Encode()
		a.Decisions = []web.Link{activityLink(r, "All records", "decision", ""), activityLink(r, "Only refusals", "decision", "denied")}
	}
	if err == nil && !a.NeedsRole {
		err = a.read(r, f)
	}
	if r.Unauthenticated(err) {
		return nil, err
	}
	if err != nil {
		a.Problem = r.Explain(err)
	}
	return a, nil
}

func (a *activity) read(r *web.Request, f client.AuditFilter) error {
	trail := newTrailReader(r)
	defer func() { a.Missing = trail.missing }()
	page, err := trail.read(r.Context(), f, r.List())
	if err != nil {
		return err
	}
	a.Rows = auditRows(r, page.Items...)
	if page.Next != "" {
		a.Next = activityLink(r, "", "after", page.Next).Path
	}
	if r.List().After != "" {
		a.First = activityLink(r, "").Path
		return nil
	}
	if page.Next != "" && !trail.late() {
		// After a failure, the chart covers a shorter period and states that.
		more, _ := trail.read(r.Context(), f, client.List{After: page.Next, Limit: chartRecords - len(page.Items)})
		page.Items, page.Next = append(page.Items, more.Items...), more.Next
	}
	a.Chart = drawActivity(page, f, r.Now())
	return nil
}

// activityLink leads to the start of this page's list, with pairs of a parameter and its new value.
func activityLink(r *web.Request, label string, pairs ...string) web.Link {
	link, query := web.Link{Label: label, Current: true}, r.URL.Query()
	query.Del("after")
	for pair := range slices.Chunk(pairs, 2) {
		link.Current = link.Current && query.Get(pair[0]) == pair[1]
		query.Set(pair[0], pair[1])
	}
	for name := range query {
		if query.Get(name) == "" {
			query.Del(name)
		}
	}
	link.Path = r.URL.EscapedPath() + "?" + query.Encode()
	return link
}
