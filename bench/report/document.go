// Package report renders benchmark results as text, as Markdown and as a self-contained HTML page. It also shows the
// progress of a run.
//
// All formats render the same Document. Names and notes may come from a server or a foreign file, so each format
// escapes them.
package report

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// Document is a report in no particular format. The zero value is an empty one.
type Document []*Block

// Block is a paragraph or a table. A table without rows is not rendered.
type Block struct {
	Kind   string // "line", "alert", "code" or "table"
	Text   string // a table's title
	Head   []string
	Rows   [][]string
	Labels int // the number of leading columns that contain words; the others contain figures
}

func (d *Document) add(kind, text string) *Block {
	b := &Block{Kind: kind, Text: text}
	*d = append(*d, b)
	return b
}

// Line adds a paragraph.
func (d *Document) Line(format string, args ...any) { d.add("line", fmt.Sprintf(format, args...)) }

// Table adds a table and returns it, so that the caller can add rows.
func (d *Document) Table(title string, labels int, head ...string) *Block {
	b := d.add("table", title)
	b.Head, b.Labels = head, labels
	return b
}

// Row adds a row. Count formats its numbers.
func (b *Block) Row(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		switch v := cell.(type) {
		case int:
			row[i] = Count(float64(v))
		case int64:
			row[i] = Count(float64(v))
		case float64:
			row[i] = Count(v)
		default:
			row[i] = fmt.Sprint(v)
		}
	}
	b.Rows = append(b.Rows, row)
}

// WriteText writes the document for a terminal.
func (d Document) WriteText(w io.Writer) error {
	var out strings.Builder
	tab := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	gap := "" // after a table
	for _, b := range d {
		if b.Kind != "table" {
			fmt.Fprintln(tab, gap+plain(b.Text))
			gap = ""
		} else if len(b.Rows) > 0 {
			fmt.Fprintf(tab, "\n%s\n  %s\n", plain(b.Text), join(b.Head, plain, "\t"))
			for _, row := range b.Rows {
				fmt.Fprintf(tab, "  %s\n", join(row, plain, "\t"))
			}
			gap = "\n"
		}
	}
	_ = tab.Flush() // a strings.Builder does not fail
	_, err := io.WriteString(w, out.String())
	return err
}

func (d Document) markdown() string {
	var out strings.Builder
	for _, b := range d {
		switch text := escapeMarkdown(b.Text); {
		case b.Kind == "line":
			fmt.Fprintf(&out, "\n%s\n", text)
		case b.Kind == "alert":
			fmt.Fprintf(&out, "\n**%s**\n", text)
		case b.Kind == "code":
			fmt.Fprintf(&out, "\n    %s\n", plain(b.Text))
		case len(b.Rows) > 0:
			rule := strings.Repeat("---|", b.Labels) + strings.Repeat("---:|", len(b.Head)-b.Labels)
			fmt.Fprintf(&out, "\n%s:\n\n| %s |\n|%s\n", text, join(b.Head, escapeMarkdown, " | "), rule)
			for _, row := range b.Rows {
				fmt.Fprintf(&out, "| %s |\n", join(row, escapeMarkdown, " | "))
			}
		}
	}
	return out.String()
}

func escapeMarkdown(text string) string {
	return strings.NewReplacer(
		`\`, `\\`, "|", `\|`, "*", `\*`, "_", `\_`, "`", "\\`", "[", `\[`, "]", `\]`, "<", "&lt;", "&", "&amp;",
	).Replace(plain(text))
}

func join[T any](values []T, format func(T) string, separator string) string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = format(v)
	}
	return strings.Join(texts, separator)
}
