package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

func (a *app) auditSession(in *input) (any, error) {
	in.all, in.page.Limit = true, 1000
	trail := &trailReader{in: in}
	records, _, err := trail.read(func(l client.List) (*client.AuditPage, error) { return in.client.SessionAudit(in.ctx, in.id, l) })
	if err != nil {
		return nil, err
	}
	stop, err := trail.findStop(inOrder(records))
	if err != nil {
		return nil, err
	}
	if stop != nil && stop.Session != in.id {
		records = append(records, *stop)
	}
	defer a.noteSilent(trail.nodes)
	if err := a.printAudit(withoutRepeats(inOrder(records)), ""); err != nil || a.output != formatTable {
		return nil, err
	}
	if stop != nil {
		a.note("%s", printable("stopped by "+stopperText(in, stop)+": "+cmp.Or(stop.Detail, "no reason was given")))
	}
	hops, err := in.client.Audit(in.ctx, client.AuditFilter{Target: in.id, Kind: "exchange", OldestFirst: true}, in.page)
	if err != nil {
		return nil, err
	}
	for i := range hops.Items {
		if hop := &hops.Items[i]; startsSession(*hop) {
			a.note("a sub-agent continued this session (%s); 'deputy audit session %s' shows its records", chainText(hop), hop.Session)
		}
	}
	return nil, nil
}

// stopperText names the caller of a stop. It adds an API token's name if the reader may list API tokens.
func stopperText(in *input, stop *wire.AuditRecord) string {
	if tokens, err := in.client.APITokens(in.ctx, in.page); err == nil {
		for _, token := range tokens.Items {
			if token.ID == stop.Credential {
				return token.Name + " (" + token.ID + ")"
			}
		}
	}
	return cmp.Or(stop.Person, stop.Credential, chainText(stop))
}

func startsSession(r wire.AuditRecord) bool {
	return (r.Kind == "mint" || r.Kind == "exchange") && r.Decision == "allowed" && r.Session != ""
}

// isGatewayOutcome excludes the tool calls that applications report, whose request ids may repeat.
func isGatewayOutcome(r *wire.AuditRecord) bool {
	return r.Kind == "tool" && r.Action == "CallTool" && strings.HasPrefix(r.Detail, "gateway ")
}

// inOrder sorts by the time of the event, because gateways upload late. Within one millisecond, a cause precedes its effect.
func inOrder(records []wire.AuditRecord) []wire.AuditRecord {
	stage := func(r *wire.AuditRecord) int {
		switch {
		case startsSession(*r):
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

// withoutRepeats removes the copies that a gateway's retry left at a second node.
func withoutRepeats(records []wire.AuditRecord) []wire.AuditRecord {
	seen := map[[6]string]bool{}
	return slices.DeleteFunc(records, func(r wire.AuditRecord) bool {
		if r.Kind != "proxy" && !isGatewayOutcome(&r) {
			return false
		}
		key := [...]string{r.Kind, r.RequestID, r.Target, r.Tool, r.Decision, r.Reason}
		repeated := seen[key]
		seen[key] = true
		return repeated
	})
}
