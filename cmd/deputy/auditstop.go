package main

import (
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// stopMargin covers a stop that was requested before the mint and committed after it.
const stopMargin = time.Minute

// ancestry is what a session depends on. Records name agents and users without their generations, so a stop of those counts
// only from the session's start.
type ancestry struct {
	ids        []string
	agents     []string
	principal  string
	start, end identity.Instant
}

// findStop returns the record of the first stop that ended the session, or nil. The session's records are sorted by time.
func (t *trailReader) findStop(records []wire.AuditRecord) (first *wire.AuditRecord, _ error) {
	if len(records) == 0 {
		return nil, nil
	}
	of, err := t.ancestryOf(records)
	if err != nil {
		return nil, err
	}
	stops := client.AuditFilter{
		Kind: "revoke", Outcome: "success", From: of.start.Add(-stopMargin).Time(), To: (of.end + 1).Time(), OldestFirst: true,
	}
	found, _, err := t.read(func(l client.List) (*client.AuditPage, error) {
		page, err := t.in.client.Audit(t.in.ctx, stops, l)
		if err == nil {
			page.Items = slices.DeleteFunc(page.Items, func(r wire.AuditRecord) bool { return !of.stoppedBy(&r) })
		}
		return page, err
	})
	if len(found) > 0 {
		first = &inOrder(found)[0]
	}
	return first, err
}

func (t *trailReader) ancestryOf(records []wire.AuditRecord) (*ancestry, error) {
	in := t.in
	r := records[max(slices.IndexFunc(records, startsSession), 0)]
	// A call can outlive its token, and a stop still ends it.
	of := &ancestry{ids: []string{in.id}, start: r.Time, end: max(r.Expires, records[len(records)-1].Time)}
	for _, link := range r.Chain {
		of.principal += link.User
		of.agents, of.ids = append(of.agents, link.Agent), append(of.ids, link.Delegation)
	}
	// No record names the signing key or the delegation's creator, but the nodes know them until the session expires.
	if state, err := in.client.Session(in.ctx, in.id); err == nil {
		of.ids = append(of.ids, string(state.RevokedBy))
	}
	for hop := 0; hop < identity.MaxChain && startsSession(r); hop++ {
		of.ids = append(of.ids, r.Credential, r.Target)
		if !strings.HasPrefix(r.Target, identity.PrefixSession) {
			break
		}
		parent := client.AuditFilter{Session: r.Target, Kind: "mint,exchange", Decision: "allowed"}
		found, _, err := t.read(func(l client.List) (*client.AuditPage, error) { return in.client.Audit(in.ctx, parent, l) })
		if err != nil || len(found) == 0 {
			return of, err
		}
		r = found[0]
	}
	return of, nil
}

func (of *ancestry) stoppedBy(r *wire.AuditRecord) bool {
	if strings.HasPrefix(r.Detail, "dry run, nothing was changed") || r.Action == "activateAgent" {
		return false
	}
	return slices.ContainsFunc(r.Handles, func(h identity.Handle) bool {
		if slices.Contains(of.ids, string(h)) {
			return true
		}
		kind, name, _ := strings.Cut(string(h[:max(strings.LastIndexByte(string(h), '#'), 0)]), "_")
		return r.Time >= of.start && (kind == "agt" && slices.Contains(of.agents, name) || kind == "usr" && name == of.principal)
	})
}
