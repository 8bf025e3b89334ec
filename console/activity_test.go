package console

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func TestAuditSearchKeepsTheCursorOfEmptyPages(t *testing.T) {
	trail := trailReader{
		late: func() bool { return false },
		get: func(_ context.Context, _ client.AuditFilter, l client.List) (*client.AuditPage, error) {
			page := &client.AuditPage{Nodes: []wire.AuditNode{{ID: "n2", Replied: l.After != "x"}}}
			if page.Next = l.After + "x"; len(l.After) > trailFetches {
				page.Items, page.Next = []wire.AuditRecord{{Line: []byte(`{"detail":"<"}`)}}, ""
			}
			return page, nil
		},
	}
	page, err := trail.read(t.Context(), client.AuditFilter{}, client.List{Limit: 5})
	require.NoError(t, err)
	lines, err := auditLines(page, trail.missing)
	require.NoError(t, err)
	require.JSONEq(t, `{"complete":false,"continue_after":"xxxxxxxxxx","missing_nodes":[{"id":"n2","replied":false}]}`, string(lines))

	page, err = trail.read(t.Context(), client.AuditFilter{}, client.List{Limit: 5, After: page.Next})
	require.NoError(t, err)
	lines, err = auditLines(page, nil)
	require.NoError(t, err)
	require.Equal(t, "{\"detail\":\"<\"}\n", string(lines))
}

func TestAuditChartCoversOnlyWhatWasRead(t *testing.T) {
	now := identity.InstantOf(time.Date(2026, 4, 17, 8, 0, 0, 0, time.UTC))
	mint := wire.AuditRecord{Kind: "mint", Decision: "allowed", Outcome: "success", Session: "s", Time: now.Add(-time.Hour)}
	refusal := wire.AuditRecord{Kind: "mint", Decision: "denied", Time: now.Add(-2 * time.Hour)}
	f := client.AuditFilter{From: now.Add(-24 * time.Hour).Time()}

	c := drawActivity(client.Page[wire.AuditRecord]{Items: []wire.AuditRecord{mint, mint, mint, refusal}, Next: "more"}, f, now.Time())
	require.Equal(t, []any{true, refusal.Time, now, 3, 1}, []any{c.Cut, c.From, c.To, c.Mints, c.Refusals})
	require.Equal(t, []int{25, 75}, []int{c.Bars[0].Down, c.Bars[1].Up})

	f.OldestFirst = true
	c = drawActivity(client.Page[wire.AuditRecord]{Items: []wire.AuditRecord{refusal, mint}, Next: "more"}, f, now.Time())
	require.Equal(t, mint.Time, c.To)

	refusal.Time = 1
	c = drawActivity(client.Page[wire.AuditRecord]{Items: []wire.AuditRecord{refusal, mint}}, client.AuditFilter{}, now.Time())
	require.LessOrEqual(t, c.Width, chartBars*chartPitch)
}

func TestAuditFilterBecomesACommand(t *testing.T) {
	now := time.Date(2026, 4, 17, 8, 0, 0, 0, time.UTC)
	f, err := readAuditFilter(client.AuditFilter{Agent: "a"}, url.Values{"agent": {"b"}, "request_id": {"r 1"}, "from": {"2h"}, "order": {"oldest"}}, now)
	require.NoError(t, err)
	_, command := spellAuditFilter(f)
	require.Equal(t, "deputy audit query --agent a --request 'r 1' --from 2026-04-17T06:00:00Z --oldest-first", command)
	for _, bad := range []url.Values{{"from": {"soon"}}, {"to": {"0001-01-01"}}, {"from": {"1h"}, "to": {"2h"}}, {"order": {"up"}}} {
		_, err := readAuditFilter(client.AuditFilter{}, bad, now)
		require.Error(t, err, bad)
	}
}

func TestAuditWords(t *testing.T) {
	require.Equal(t, "create API token", actionWords("createAPIToken"))
	require.Equal(t, "\u202e\u202e…", clipAuditText(strings.Repeat("\u202e", 30), 100))
	row := describeRecord(&wire.AuditRecord{
		Kind: "revoke", Decision: "allowed", Outcome: "success", Handles: []identity.Handle{"h"}, Detail: "dry run, nothing was changed;",
	})
	require.Equal(t, "preview: asked to stop", row.Status+": "+row.Did)
}
