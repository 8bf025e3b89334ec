package main

import (
	"cmp"
	"slices"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/auditview"
)

func (a *app) auditSession(in *input) (any, error) {
	in.all, in.page.Limit = true, 1000
	trail := &trailReader{in: in}
	records, _, err := trail.read(func(l client.List) (*client.AuditPage, error) { return in.client.SessionAudit(in.ctx, in.id, l) })
	if err != nil {
		return nil, err
	}
	var revokedBy identity.Handle
	if state, err := in.client.Session(in.ctx, in.id); err == nil {
		revokedBy = state.RevokedBy
	}
	stop, err := auditview.FindStop(trail.search, auditview.InOrder(records), revokedBy)
	if err != nil {
		return nil, err
	}
	if stop != nil && stop.Session != in.id {
		records = append(records, *stop)
	}
	defer a.noteSilent(trail.nodes)
	if err := a.printAudit(auditview.WithoutRepeats(auditview.InOrder(records)), ""); err != nil || a.output != formatTable {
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
		if hop := &hops.Items[i]; auditview.StartsSession(*hop) {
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

// search implements auditview.Search.
func (t *trailReader) search(f client.AuditFilter, keep func(*wire.AuditRecord) bool) ([]wire.AuditRecord, error) {
	found, _, err := t.read(func(l client.List) (*client.AuditPage, error) {
		page, err := t.in.client.Audit(t.in.ctx, f, l)
		if err == nil {
			page.Items = slices.DeleteFunc(page.Items, func(r wire.AuditRecord) bool { return !keep(&r) })
		}
		return page, err
	})
	return found, err
}
