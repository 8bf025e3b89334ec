package console

import (
	"net/url"
	"strings"
	"time"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

// auditField is a filter of the API, with its parameter name and its flag in 'deputy audit query'.
type auditField struct {
	Name, Label string
	flag        string
	value       *string
}

func auditFields(f *client.AuditFilter) []auditField {
	return []auditField{
		{"agent", "Agent", "agent", &f.Agent},
		{"principal", "Person", "principal", &f.Principal},
		{"decision", "Decision", "decision", &f.Decision},
		{"outcome", "Outcome", "outcome", &f.Outcome},
		{"kind", "Kind", "kind", &f.Kind},
		{"session", "Session", "session", &f.Session},
		{"tool", "Tool", "tool", &f.Tool},
		{"policy", "Policy", "policy", &f.Policy},
		{"application", "Calling application", "application", &f.Application},
		{"target", "Target", "target", &f.Target},
		{"delegation", "Delegation", "delegation", &f.Delegation},
		{"approval", "Approval", "approval", &f.Approval},
		{"credential", "Credential", "credential", &f.Credential},
		{"source_ip", "Source address", "source-ip", &f.SourceIP},
		{"request_id", "Request id", "request", &f.RequestID},
		{"trace_id", "Trace id", "trace", &f.TraceID},
	}
}

// readAuditFilter adds a page's parameters to a filter. They cannot replace the filter's texts.
func readAuditFilter(f client.AuditFilter, query url.Values, now time.Time) (client.AuditFilter, error) {
	for _, field := range auditFields(&f) {
		if *field.value == "" {
			*field.value = strings.TrimSpace(query.Get(field.Name))
		}
	}
	const timeHelp = "enter a UTC time such as 2026-04-17 08:00, or an age such as 2h"
	order := query.Get("order")
	f.OldestFirst = order == "oldest"
	switch {
	case !readAuditTime(&f.From, query.Get("from"), now):
		return f, web.Invalid("from", timeHelp)
	case !readAuditTime(&f.To, query.Get("to"), now):
		return f, web.Invalid("to", timeHelp)
	case !f.To.IsZero() && !f.To.After(f.From):
		return f, web.Invalid("to", "the end of the period must be after its start")
	case order != "" && order != "newest" && order != "oldest":
		return f, web.Invalid("order", "the order must be newest or oldest")
	}
	return f, nil
}

func readAuditTime(to *time.Time, text string, now time.Time) bool {
	text = strings.TrimSpace(text)
	if age, err := time.ParseDuration(text); err == nil && age >= 0 {
		*to = now.Add(-age).Truncate(time.Millisecond)
		return true
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil && at.Unix() >= 0 {
			*to = at
			return true
		}
	}
	return text == ""
}

// spellAuditFilter returns the parameters and the command for a filter.
func spellAuditFilter(f client.AuditFilter) (url.Values, string) {
	query, words := url.Values{}, []any{"audit", "query"}
	from, to := auditTimeText(f.From), auditTimeText(f.To)
	for _, field := range append(auditFields(&f), auditField{Name: "from", flag: "from", value: &from}, auditField{Name: "to", flag: "to", value: &to}) {
		if *field.value != "" {
			query.Set(field.Name, *field.value)
			words = append(words, "--"+field.flag, *field.value)
		}
	}
	if f.OldestFirst {
		query.Set("order", "oldest")
		words = append(words, "--oldest-first")
	}
	return query, web.Command(words...)
}

func auditTimeText(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339Nano)
}
