package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

func auditPages() []web.Page {
	auditors := roles(identity.RoleAuditor)
	return []web.Page{
		{Pattern: "GET /console/audit", Handler: searchAudit, Roles: readers(), Nav: "Audit"},
		{Pattern: "GET /console/audit/records/{node}/{sequence}", Handler: showAuditRecord, Roles: auditors},
		{Pattern: "GET /console/audit/export", Handler: exportAudit, Roles: auditors},
		{Pattern: "GET /console/audit/integrity", Handler: showAuditIntegrity, Roles: auditors},
		{Pattern: "GET /console/audit/sinks", Handler: listAuditSinks, Roles: roles(identity.RoleAuditor, identity.RoleOperator)},
		{Pattern: "GET /console/sessions/{id}", Handler: showTimeline, Roles: readers()},
	}
}

func searchAudit(r *web.Request) error {
	a, err := loadActivity(r, client.AuditFilter{})
	if err != nil {
		return err
	}
	// The template shows agent, person and decision at once, and has its own controls for outcome and kind.
	more := auditFields(&client.AuditFilter{})[3:]
	data := map[string]any{
		"Activity": a, "Fields": more[2:], "Kinds": strings.ReplaceAll(allAuditKinds(), ",", ", "),
		"Open": slices.ContainsFunc(more, func(f auditField) bool { return r.FormValue(f.Name) != "" }),
	}
	if a.Problem != nil {
		return r.Reject(a.Problem, "audit.html", data)
	}
	return r.Render("audit.html", data)
}

// allAuditKinds includes the log's own records, which a search without kinds partly omits.
func allAuditKinds() string {
	var names []string
	for _, kind := range append(audit.Kinds(),
		audit.KindSegment, audit.KindCheckpoint, audit.KindDropped, audit.KindResumed, audit.KindRecovered, audit.KindRetention) {
		names = append(names, string(kind))
	}
	return strings.Join(names, ",")
}

func listAuditSinks(r *web.Request) error {
	all, err := r.API.AuditSinks(r.Context())
	if err != nil {
		return err
	}
	rows := web.Arrange(r, all.Sinks, web.Columns[wire.AuditSink]{
		"name":   func(s wire.AuditSink) string { return s.Name },
		"node":   func(s wire.AuditSink) string { return s.Node },
		"behind": func(s wire.AuditSink) string { return strconv.FormatUint(s.Behind, 10) },
		"error":  func(s wire.AuditSink) string { return s.Error },
	})
	missing := slices.DeleteFunc(all.Nodes, func(n wire.AuditNode) bool { return n.Replied })
	return r.Render("audit-sinks.html", map[string]any{"Items": rows.Items, "Next": rows.Next, "Missing": missing, "Total": len(all.Sinks)})
}
