package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// Output formats. Table is for people and may change; JSON and YAML are the API's own fields and don't.
const (
	formatTable = "table"
	formatJSON  = "json"
	formatYAML  = "yaml"
)

func formats() []string { return []string{formatTable, formatJSON, formatYAML} }

func (a *app) checkFormat() error {
	if !slices.Contains(formats(), a.output) {
		return usagef("--output is %q; it must be one of %s", a.output, strings.Join(formats(), ", "))
	}
	return nil
}

// show writes an answer in the format asked for; human draws the table.
func (a *app) show(v any, human func(*sheet)) error {
	switch a.output {
	case formatJSON:
		return writeJSON(a.out, v)
	case formatYAML:
		return writeYAML(a.out, v)
	}
	s := newSheet(a.out, a.now())
	human(s)
	return s.w.Flush()
}

// view is the result of an action together with its table layout.
type view struct {
	value any
	draw  func(*sheet)
	next  string // the cursor of the next page, if there is one
}

// summary returns a view whose table is a single line.
func summary(value any, label, text string) view {
	return view{value: value, draw: func(s *sheet) { s.field(label, text) }}
}

// print writes the result of an action: a view, or a response that has a standard layout.
func (a *app) print(result any) error {
	switch r := result.(type) {
	case nil:
		return nil
	case view:
		defer a.noteNextPage(r.next)
		return a.show(r.value, r.draw)
	case *wire.Agent:
		return a.showAgent(r)
	case *wire.AgentStatus:
		return a.showAgentStatus(r)
	case *wire.Application:
		return a.showApplication(r)
	case *wire.Approval:
		return a.showApproval(r)
	case *wire.Delegation:
		return a.showDelegation(r)
	case *wire.Deleted:
		return a.showDeleted(r)
	case *wire.Kill:
		return a.showKill(r)
	case *wire.Policy:
		return a.showPolicy(r)
	case *wire.Principal:
		return a.showPrincipal(r)
	case *wire.Revocation:
		return a.showRevocation(r)
	case *wire.Session:
		return a.showSession(r)
	case *wire.SessionState:
		return a.showState(r)
	case *wire.Settings:
		return a.showSettings(r)
	case *wire.Simulation:
		return a.showSimulation(r)
	case *wire.Token:
		return a.showToken(r)
	case *wire.TrustedIssuer:
		return a.showIssuer(r)
	}
	panic(fmt.Sprintf("BUG: %T has no layout", result))
}

func (a *app) noteNextPage(cursor string) {
	if cursor != "" {
		a.note("more results are available: use --after %s or --all", cursor)
	}
}

func writeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// sheet draws aligned columns.
type sheet struct {
	w   *tabwriter.Writer
	now time.Time
}

func newSheet(w io.Writer, now time.Time) *sheet {
	return &sheet{w: tabwriter.NewWriter(w, 0, 0, 2, ' ', 0), now: now}
}

func (s *sheet) row(cells ...string) {
	for i, cell := range cells {
		if i > 0 {
			fmt.Fprint(s.w, "\t")
		}
		fmt.Fprint(s.w, dash(printable(cell)))
	}
	fmt.Fprintln(s.w)
}

// field draws one line of a single object, and nothing where there is no value.
func (s *sheet) field(name, value string) {
	if value != "" {
		fmt.Fprintf(s.w, "%s\t%s\n", name, printable(value))
	}
}

// secret draws a new secret. It is empty if the first response was lost, because a node never returns a secret twice.
func (s *sheet) secret(name, secret, hint string) {
	s.field(name, cmp.Or(secret, hint, "lost with a broken connection; revoke this one and create another"))
	if secret != "" {
		s.field("Keep it", "it is shown only once")
	}
}

// onBehalfOf draws the principal of a session. An autonomous session has none.
func (s *sheet) onBehalfOf(principal string) {
	s.field("On behalf of", cmp.Or(principal, "no user (autonomous)"))
}

// gap leaves a line free; what follows has columns of its own.
func (s *sheet) gap() { fmt.Fprintln(s.w) }

// when formats a time for people: near ones by distance, far ones by date.
func (s *sheet) when(t identity.Instant) string {
	if t.IsZero() {
		return ""
	}
	d := t.Time().Sub(s.now)
	switch {
	case d > 48*time.Hour || d < -48*time.Hour:
		return t.Time().Format("2006-01-02 15:04Z")
	case d >= 0:
		return "in " + span(d)
	}
	return span(-d) + " ago"
}

// by formats a deadline, which may have passed.
func (s *sheet) by(t identity.Instant) string {
	switch d := t.Time().Sub(s.now); {
	case d <= 0:
		return "by now"
	case d > 48*time.Hour:
		return "by " + s.when(t)
	default:
		return "within " + span(d)
	}
}

// span is a duration in at most two units.
func span(d time.Duration) string {
	switch d = d.Round(time.Second); {
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return units(d, time.Minute, "m", time.Second, "s")
	default:
		return units(d, time.Hour, "h", time.Minute, "m")
	}
}

func units(d, large time.Duration, largeName string, small time.Duration, smallName string) string {
	text := fmt.Sprintf("%d%s", d/large, largeName)
	if rest := d % large / small; rest > 0 {
		text += fmt.Sprintf("%d%s", rest, smallName)
	}
	return text
}

func secondsText(n int64) string { return span(time.Duration(n) * time.Second) }

// rounded formats a duration with about three significant digits.
func rounded(d time.Duration) string {
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(10 * time.Millisecond).String()
}

func dash(cell string) string { return cmp.Or(cell, "-") }

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func joined[S ~string](items []S) string { return strings.Join(asStrings(items), " ") }

func asStrings[S ~string](items []S) []string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = string(item)
	}
	return texts
}

func commas(items []string) string { return strings.Join(items, ", ") }

func count(n int) string { return strconv.Itoa(n) }

// countOrMore formats a count that the node may have stopped at a limit.
func countOrMore(n int, truncated bool) string {
	if truncated {
		return count(n) + " or more"
	}
	return count(n)
}

// brief cuts a list or a text down to what a row can take; the single object shows all of it.
func brief(text string) string {
	const most = 48
	runes := []rune(text)
	if len(runes) <= most {
		return text
	}
	return string(runes[:most-1]) + "…"
}

// printable keeps text from elsewhere from steering the terminal or the columns.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t':
			return ' '
		case unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r):
			return '\uFFFD'
		}
		return r
	}, text)
}

// note prints a message to standard error.
func (a *app) note(format string, args ...any) {
	fmt.Fprintln(a.err, printable(fmt.Sprintf(format, args...)))
}
