package console

import (
	"cmp"
	"html"
	"strings"
	"unicode"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/internal/auditview"
	"github.com/deputy-id/deputy/web"
)

// auditRow is a record in words. Its texts are separate, so that a right-to-left value cannot reorder the others.
type auditRow struct {
	*wire.AuditRecord
	Who, Did, What, For             string
	Why, Forbidders, Monitors, Note string
	Status, Tone                    string
}

// auditRows names the API tokens that still exist. Other callers keep their ids.
func auditRows(r *web.Request, records ...wire.AuditRecord) (rows []auditRow) {
	names := map[string]string{}
	if tokens, err := r.API.APITokens(r.Context(), client.List{Limit: trailPageLimit}); err == nil {
		for _, token := range tokens.Items {
			names[token.ID] = "API token " + clipAuditText(token.Name, 200)
		}
	}
	for i := range records {
		row := describeRecord(&records[i])
		if row.Who == row.Credential {
			row.Who = cmp.Or(names[row.Credential], row.Who)
		}
		rows = append(rows, row)
	}
	return rows
}

func describeRecord(r *wire.AuditRecord) auditRow {
	row := auditRow{
		AuditRecord: r, Why: r.Reason, Note: r.Detail, Forbidders: strings.Join(r.Policies, ", "), Monitors: strings.Join(r.Monitored, ", "),
		Who: cmp.Or(r.Person, r.Application, r.Credential, r.SourceIP, "Node "+r.Node),
	}
	switch r.Kind {
	case "mint", "exchange", "introspect", "evaluate", "proxy", "tool": // in other kinds, the agent is the object
		row.Who = cmp.Or(r.Agent, row.Who)
		if r.Principal != "autonomous" {
			row.For = r.Principal
		}
	}
	row.Did, row.What = recordDeed(r)
	row.Status, row.Tone = recordStatus(r)
	for _, text := range []*string{&row.Who, &row.Did, &row.What, &row.For, &row.Why, &row.Note, &row.Forbidders, &row.Monitors} {
		*text = clipAuditText(*text, 200)
	}
	return row
}

func recordDeed(r *wire.AuditRecord) (did, what string) {
	either := func(done, tried string) string {
		if r.Decision == "allowed" && r.Outcome == "success" && !auditview.IsDryRun(r) {
			return done
		}
		return tried
	}
	switch r.Kind {
	case "mint":
		return either("started a session with", "asked for a session"), r.Scope
	case "exchange":
		return either("exchanged a token", "asked to exchange a token"), r.Scope
	case "introspect":
		return "had a token checked", r.Tool
	case "evaluate":
		return "had a request evaluated", cmp.Or(r.Tool, r.Scope)
	case "proxy":
		return "asked the gateway to call", cmp.Or(r.Tool, r.Target)
	case "tool":
		return either("called", "tried to call"), cmp.Or(r.Tool, r.Target)
	case "alert":
		return "raised an alert", r.Target
	case "segment":
		return "began a log file", ""
	case "checkpoint":
		return "signed its log", ""
	case "dropped":
		return "dropped records because its queue was full", ""
	case "resumed":
		return "could write its log again", ""
	case "recovered":
		return "continued its log after a crash or a lost head", ""
	case "retention":
		return "removed old records", ""
	}
	what = cmp.Or(r.Target, r.Approval, r.Session, r.Agent)
	if r.Kind == "revoke" && r.Action != "activateAgent" && len(r.Handles) > 0 {
		return either("stopped", "asked to stop"), stoppedObjects(r)
	}
	return either("ran", "requested") + " “" + actionWords(cmp.Or(r.Action, r.Kind)) + "”", what
}

// stoppedObjects reads the handles if the target is only a collection, such as "revocations".
func stoppedObjects(r *wire.AuditRecord) string {
	if strings.Contains(r.Target, "/") {
		return r.Target
	}
	var names []string
	for _, handle := range r.Handles {
		name := string(handle)
		kind, id, _ := strings.Cut(name[:max(strings.LastIndexByte(name, '#'), 0)], "_")
		if collection, ok := map[string]string{"agt": "agents/", "usr": "principals/"}[kind]; ok {
			name = collection + id
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

func recordStatus(r *wire.AuditRecord) (status, tone string) {
	switch {
	case r.Decision == "denied":
		return "refused", "bad"
	case r.Reason == "outcome-unknown" || auditview.IsGatewayOutcome(r) && r.Reason == "unknown":
		return "unknown", "warn"
	case r.Outcome == "failure":
		return "failed", "warn"
	case auditview.IsDryRun(r):
		return "preview", ""
	case r.Kind == "revoke" && r.Action != "activateAgent":
		return "stop", "info"
	case r.Decision == "":
		return "log", ""
	}
	return "allowed", "good"
}

// actionWords turns an operation such as createAPIToken into "create API token".
func actionWords(action string) string {
	var b strings.Builder
	letters := []rune(action)
	for i, letter := range letters {
		startsWord := i+1 < len(letters) && unicode.IsLower(letters[i+1])
		if i > 0 && unicode.IsUpper(letter) && (startsWord || unicode.IsLower(letters[i-1])) {
			b.WriteByte(' ')
		}
		if startsWord {
			letter = unicode.ToLower(letter)
		}
		b.WriteRune(letter)
	}
	return b.String()
}

// clipAuditText limits the bytes that a text takes in HTML, where a hidden character becomes an element.
func clipAuditText(text string, budget int) string {
	const markBytes = 45
	for i, letter := range text {
		budget -= len(html.EscapeString(string(letter)))
		if unicode.IsMark(letter) || web.HasHidden(string(letter)) {
			budget -= markBytes
		}
		if budget < 0 {
			return text[:i] + "…"
		}
	}
	return text
}
