package console

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/web"
)

// partyForm creates or edits an agent or a person.
type partyForm struct {
	ID       string // empty for a new object
	Revision uint64
	Values   map[string]string // the text of each field before the user's changes
}

// changes returns the fields that the user edited. Only these are saved, because a form cannot represent
// every stored value, such as a group with a line break.
func (f partyForm) changes(sent url.Values) map[string]string {
	changed := map[string]string{}
	for name, before := range f.Values {
		text := strings.ReplaceAll(sent.Get(name), "\r\n", "\n")
		if sent.Has(name) && (text != before || f.ID == "" && text != "") {
			changed[name] = strings.TrimSpace(text)
		}
	}
	return changed
}

// checkRevision refuses a form that was opened before the object's latest change.
func (f partyForm) checkRevision(r *web.Request) error {
	if r.PostFormValue("revision") == strconv.FormatUint(f.Revision, 10) {
		return nil
	}
	return &web.Problem{
		Status: http.StatusConflict, Title: f.ID + " has changed since you opened this form",
		Hint:   "Nothing was saved. Copy your input, and apply it to the current version.",
		Action: "Open the current version", Link: r.PublicURL(r.URL.EscapedPath()),
	}
}

// partyLines returns the lines that are not blank. It never returns nil, which a merge patch would read as the default.
func partyLines(text string) []string {
	lines := []string{}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
