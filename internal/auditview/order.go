// Package auditview interprets audit records, so that the command line and the console show the same history.
package auditview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
)

// IsDryRun reports whether a stop or change was only a preview.
func IsDryRun(r *wire.AuditRecord) bool {
	return slices.Contains([]string{"revoke", "admin", "policy", "cluster"}, r.Kind) && strings.HasPrefix(r.Detail, "dry run, nothing was changed")
}

// StartsSession reports whether the record is a granted mint or exchange.
func StartsSession(r wire.AuditRecord) bool {
	return (r.Kind == "mint" || r.Kind == "exchange") && r.Decision == "allowed" && r.Session != ""
}

// IsGatewayOutcome excludes the tool calls that applications report, whose request ids may repeat.
func IsGatewayOutcome(r *wire.AuditRecord) bool {
	return r.Kind == "tool" && r.Action == "CallTool" && strings.HasPrefix(r.Detail, "gateway ")
}

// InOrder sorts by the time of the event, because gateways upload late. Within one millisecond, a cause precedes its effect.
func InOrder(records []wire.AuditRecord) []wire.AuditRecord {
	stage := func(r *wire.AuditRecord) int {
		switch {
		case StartsSession(*r):
			return 0
		case r.Kind == "revoke":
			return 3
		case r.Reason == "stopped" || r.Reason == "revoked":
			return 4
		case r.Kind == "tool":
			return 2
		}
		return 1
	}
	slices.SortStableFunc(records, func(x, y wire.AuditRecord) int { return cmp.Or(cmp.Compare(x.Time, y.Time), stage(&x)-stage(&y)) })
	return records
}

// WithoutRepeats removes the copies that a gateway's retry left at a second node.
func WithoutRepeats(records []wire.AuditRecord) []wire.AuditRecord {
	seen := map[[6]string]bool{}
	return slices.DeleteFunc(records, func(r wire.AuditRecord) bool {
		if r.Kind != "proxy" && !IsGatewayOutcome(&r) {
			return false
		}
		key := [...]string{r.Kind, r.RequestID, r.Target, r.Tool, r.Decision, r.Reason}
		repeated := seen[key]
		seen[key] = true
		return repeated
	})
}
