package console

import (
	"encoding/json"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

// exportRecords bounds an export, which the node holds in memory.
const exportRecords = 5000

// exportAudit downloads a search. If records are missing, it explains that first.
func exportAudit(r *web.Request) error {
	f, err := readAuditFilter(client.AuditFilter{}, r.URL.Query(), r.Now())
	if err != nil {
		return err
	}
	trail := newTrailReader(r)
	page, err := trail.read(r.Context(), f, client.List{Limit: exportRecords})
	if err != nil {
		return err
	}
	name := "deputy-audit-" + r.Now().UTC().Format("20060102T150405Z")
	if page.Next != "" || len(trail.missing) > 0 {
		if r.FormValue("incomplete") != "accept" {
			query, command := spellAuditFilter(f)
			data := map[string]any{
				"Count": len(page.Items), "Cut": page.Next != "", "Limit": exportRecords, "Missing": trail.missing,
				"Search": "/console/audit?" + query.Encode(), "Command": command + " --all -o json",
			}
			if len(page.Items) > 0 {
				data["First"], data["Last"] = page.Items[0].Time, page.Items[len(page.Items)-1].Time
			}
			return r.Render("audit-export.html", data)
		}
		name += "-incomplete"
	}
	lines, err := auditLines(page, trail.missing)
	if err != nil {
		return err
	}
	return r.Download(name+".jsonl", "application/x-ndjson", lines)
}

// auditLines keeps each record's bytes, which its hash covers. A last line marks an incomplete file, even after a rename.
func auditLines(page client.Page[wire.AuditRecord], missing []wire.AuditNode) (lines []byte, _ error) {
	for i := range page.Items {
		lines = append(append(lines, page.Items[i].Line...), '\n')
	}
	if page.Next == "" && len(missing) == 0 {
		return lines, nil
	}
	mark, err := json.Marshal(struct {
		Complete bool             `json:"complete"`
		After    string           `json:"continue_after,omitempty"`
		Missing  []wire.AuditNode `json:"missing_nodes,omitempty"`
	}{false, page.Next, missing})
	return append(append(lines, mark...), '\n'), err
}
