package wire

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/deputy-id/deputy/identity"
)

// ApprovalPage returns the URL of the page on which a person decides an approval.
func ApprovalPage(issuer, id string) string {
	return strings.TrimSuffix(issuer, "/") + "/console/approvals/" + id
}

func explainApproval(a *identity.Approval, now identity.Instant) string {
	approver := cmp.Or(a.DecidedByPerson, a.DecidedBy)
	switch {
	case a.Status == identity.ApprovalConsumed:
		return fmt.Sprintf("Approved by %s and used by %s.", approver, cmp.Or(a.UsedFor, a.UsedBy))
	case a.Status == identity.ApprovalDenied:
		return fmt.Sprintf("Denied by %s.", approver)
	case a.Stopped != "":
		return fmt.Sprintf("Stopped because %s.", a.Stopped)
	case a.Status == identity.ApprovalApproved && a.Open(now):
		return fmt.Sprintf("Approved by %s and not used yet.", approver)
	case a.Status == identity.ApprovalApproved:
		return fmt.Sprintf("Approved by %s, but expired before the agent used it.", approver)
	case a.Open(now):
		return "Waiting for a decision."
	}
	return "Expired without a decision."
}

// ReadableArguments returns all of Arguments for a person: indented if it is JSON, otherwise quoted. Each line has passed Visible.
func (a *Approval) ReadableArguments() string {
	if a.Arguments == "" {
		return ""
	}
	var indented bytes.Buffer
	if json.Indent(&indented, []byte(a.Arguments), "", "  ") != nil {
		return Visible(strconv.Quote(a.Arguments))
	}
	if indented.Len() > 8*identity.MaxArgumentsLength { // deep nesting would push the values out of sight
		return Visible(a.Arguments)
	}
	lines := strings.Split(strings.TrimSpace(indented.String()), "\n")
	for i := range lines {
		lines[i] = Visible(lines[i])
	}
	return strings.Join(lines, "\n")
}

// Visible writes control, bidirectional and invisible characters as JSON escapes. They could hide or reorder an agent's text.
func Visible(text string) string {
	var out strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) && !unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point) {
			out.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}
	return out.String()
}
