package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// integrityRecords is how many of the cluster's newest records a page view checks.
const integrityRecords = 5000

// integrityEvidence is what the API returned for the checks.
type integrityEvidence struct {
	trail   *trailReader
	held    *wire.AuditCheckpoints
	records []wire.AuditRecord
}

func showAuditIntegrity(r *web.Request) (err error) {
	e := integrityEvidence{trail: newTrailReader(r)}
	// Checkpoints come first. In the other order, a growing log would look truncated.
	if e.held, err = r.API.AuditCheckpoints(r.Context()); err != nil {
		return err
	}
	e.trail.note(e.held.Nodes)
	if !e.trail.late() {
		page, err := e.trail.read(r.Context(), client.AuditFilter{Kind: allAuditKinds()}, client.List{Limit: integrityRecords})
		if err != nil {
			return err
		}
		e.records = page.Items
	}
	var checks []*chainCheck
	for _, node := range e.held.Nodes {
		c := &chainCheck{Node: node.ID, key: auditKey(e.held, node.ID)}
		c.Fault = e.check(r, c)
		checks = append(checks, c)
	}
	return r.Render("audit-integrity.html", map[string]any{"Checks": checks, "Missing": e.trail.missing, "Limit": integrityRecords})
}

// check returns only evidence of damage. Missing evidence goes into c.Unknown or c.Notes.
func (e *integrityEvidence) check(r *web.Request, c *chainCheck) error {
	if e.trail.misses(c.Node) || c.key == nil {
		c.Unknown = "Its records or its key could not be read."
		return nil
	}
	fault := c.checkRecords(e.records)
	if fault == nil && c.Signatures == 0 && !e.trail.late() {
		c.bounded = true
		fault = c.checkRecords(e.beforeCheckpoint(r.Context(), c.Node))
	}
	if fault != nil {
		return fault
	}
	if c.Signatures == 0 {
		c.Unknown = "No signed record was read within this page's limits. Reload, or use the command below."
		return nil
	}
	oldest, fault := c.checkWitnesses(e.held.Checkpoints)
	if oldest == nil || e.trail.late() {
		return fault
	}
	proof, err := r.API.AuditProof(r.Context(), c.Node, oldest.Through)
	switch {
	case err == nil:
		return c.checkProof(proof, oldest)
	case identity.CodeOf(err) == identity.CodeNotFound:
		c.note(fmt.Sprintf("Record %d was witnessed and is no longer in the log. The command below checks that retention removed it.", oldest.Through))
	default:
		c.note(fmt.Sprintf("The node failed to prove record %d. Verify its log with the command below.", oldest.Through))
	}
	return nil
}

// beforeCheckpoint reads backwards from a node's newest checkpoint. A quiet node has none among the cluster's newest records.
func (e *integrityEvidence) beforeCheckpoint(ctx context.Context, node string) []wire.AuditRecord {
	var newest wire.AuditCheckpoint
	for _, k := range e.held.Checkpoints {
		if k.Node == node && (k.Time > newest.Time || k.Time == newest.Time && k.Through > newest.Through) {
			newest = k
		}
	}
	f := client.AuditFilter{Kind: allAuditKinds(), To: (newest.Time + 1).Time()}
	page, _ := e.trail.read(ctx, f, client.List{Limit: trailPageLimit}) // without records, the verdict is unknown
	return slices.DeleteFunc(page.Items, func(r wire.AuditRecord) bool { return r.Sequence > newest.Through+1 })
}
