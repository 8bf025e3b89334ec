package auditview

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

// Search returns the records that match a filter and that keep accepts.
type Search func(f client.AuditFilter, keep func(*wire.AuditRecord) bool) ([]wire.AuditRecord, error)

// FindStop returns the record of the first stop that ended the session, or nil. The session's records are sorted by time.
// revokedBy comes from the session's state, and may be empty. No record names the signing key or the delegation's creator,
// but the nodes know them until the session expires.
func FindStop(search Search, records []wire.AuditRecord, revokedBy identity.Handle) (first *wire.AuditRecord, _ error) {
	if len(records) == 0 {
		return nil, nil
	}
	of, err := ancestryOf(search, records)
	if err != nil {
		return nil, err
	}
	of.ids = append(of.ids, string(revokedBy))
	stops := client.AuditFilter{
		Kind: "revoke", Outcome: "success", From: of.start.Add(-stopMargin).Time(), To: (of.end + 1).Time(), OldestFirst: true,
	}
	found, err := search(stops, of.stoppedBy)
	if len(found) > 0 {
		first = &InOrder(found)[0]
	}
	return first, err
}

func ancestryOf(search Search, records []wire.AuditRecord) (*ancestry, error) {
	r := records[max(slices.IndexFunc(records, StartsSession), 0)]
	// A call can outlive its token, and a stop still ends it.
	of := &ancestry{ids: []string{r.Session}, start: r.Time, end: max(r.Expires, records[len(records)-1].Time)}
	for _, link := range r.Chain {
		of.principal += link.User
		of.agents, of.ids = append(of.agents, link.Agent), append(of.ids, link.Delegation)
	}
	for hop := 0; hop < identity.MaxChain && StartsSession(r); hop++ {
		of.ids = append(of.ids, r.Credential, r.Target)
		if !strings.HasPrefix(r.Target, identity.PrefixSession) {
			break
		}
		parent := client.AuditFilter{Session: r.Target, Kind: "mint,exchange", Decision: "allowed"}
		found, err := search(parent, func(*wire.AuditRecord) bool { return true })
		if err != nil || len(found) == 0 {
			return of, err
		}
		r = found[0]
	}
	return of, nil
}

func (of *ancestry) stoppedBy(r *wire.AuditRecord) bool {
	if IsDryRun(r) || r.Action == "activateAgent" {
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
