package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

type auditRecordPage struct {
	Row   auditRow
	Facts []auditFact
	Line  string

	Proof    *wire.AuditProof // it was verified
	Invalid  error            // it failed verification
	Unproven *web.Problem     // it was not available
}

type auditFact struct{ Label, Text, Path string }

func showAuditRecord(r *web.Request) error {
	node := r.PathValue("node")
	sequence, err := strconv.ParseUint(r.PathValue("sequence"), 10, 64)
	if err != nil {
		return &web.Problem{Status: http.StatusNotFound, Title: "Not found", Hint: "The address of a record ends with its node and its number."}
	}
	trail := newTrailReader(r)
	var record *wire.AuditRecord
	var held *wire.AuditCheckpoints
	proof, err := r.API.AuditProof(r.Context(), node, sequence)
	if err == nil {
		if err := json.Unmarshal([]byte(proof.Record), &record); err != nil {
			return err
		}
		held, err = r.API.AuditCheckpoints(r.Context())
	} else if record, err = findUnprovenRecord(r, trail, sequence, err); record == nil {
		return err
	}
	page := auditRecordPage{Row: auditRows(r, *record)[0], Facts: auditFacts(record), Line: clipAuditText(string(record.Line), 16<<10)}
	if err != nil {
		page.Unproven = r.Explain(err)
	} else if _, page.Invalid = verifyAuditProof(proof, auditKey(held, node)); page.Invalid == nil {
		page.Proof = proof
	}
	return r.Render("audit-record.html", page)
}

// findUnprovenRecord searches by the time in the link. Checkpoints and the records of the last second have no proof.
// The error explains why the record or its proof is missing.
func findUnprovenRecord(r *web.Request, trail *trailReader, sequence uint64, unproven error) (*wire.AuditRecord, error) {
	node := r.PathValue("node")
	silent := &web.Problem{
		Status: http.StatusServiceUnavailable, Title: "Node " + node + " did not answer",
		Hint: "Only that node and its sinks have this record. Try again when it is back.",
	}
	if trail.late() {
		return nil, silent
	}
	at, err := time.Parse(time.RFC3339, r.FormValue("time"))
	if err != nil {
		return nil, unproven
	}
	f := client.AuditFilter{Kind: allAuditKinds(), From: at, To: at.Add(time.Millisecond)}
	page, err := trail.read(r.Context(), f, client.List{Limit: trailPageLimit})
	if err != nil {
		return nil, err
	}
	for _, record := range page.Items {
		if record.Node == node && record.Sequence == sequence {
			return &record, unproven
		}
	}
	if trail.misses(node) {
		return nil, silent
	}
	return nil, unproven
}

func auditFacts(r *wire.AuditRecord) (facts []auditFact) {
	add := func(label, text, path string) {
		clipped := clipAuditText(text, 1500)
		if clipped != text || len(path) > 1000 {
			path = ""
		}
		if text != "" {
			facts = append(facts, auditFact{label, clipped, path})
		}
	}
	search := func(label, name, text string) { add(label, text, "/console/audit?"+name+"="+url.QueryEscape(text)) }
	var chain, handles []string
	for _, link := range r.Chain {
		chain = append(chain, link.User+link.Agent)
	}
	for _, handle := range r.Handles {
		handles = append(handles, string(handle))
	}
	search("Kind", "kind", r.Kind)
	add("Agent", r.Agent, web.Path("/console/agents", r.Agent))
	search("On behalf of", "principal", r.Principal)
	add("Chain", strings.Join(chain, " → "), "")
	add("Session", r.Session, web.Path("/console/sessions", r.Session))
	search("Tool", "tool", r.Tool)
	add("Action", r.Action, "")
	search("Target", "target", r.Target)
	add("Scopes", r.Scope, "")
	add("Required scope", r.RequiredScope, "")
	add("Audience", strings.Join(r.Audience, ", "), "")
	add("Reason", r.Reason, "")
	add("Detail", r.Detail, "")
	add("Deciding policies", strings.Join(r.Policies, ", "), "")
	add("Would be refused by", strings.Join(r.Monitored, ", "), "")
	add("Revoked handles", strings.Join(handles, ", "), "")
	search("Delegation", "delegation", r.Delegation)
	search("Approval", "approval", r.Approval)
	add("Caller", r.Person, "")
	search("Calling application", "application", r.Application)
	search("Credential", "credential", r.Credential)
	search("Source address", "source_ip", r.SourceIP)
	search("Request id", "request_id", r.RequestID)
	search("Trace id", "trace_id", r.TraceID)
	return facts
}
