package web

import (
	"fmt"
	"html"
	"html/template"
	"reflect"
	"strings"
	"text/template/parse"
	"unicode"
)

// maxCombining is more marks than any script puts on one letter. Longer stacks would cover the neighbouring lines.
const maxCombining = 4

// guardText passes every value that a template prints as text through isolate, so no page can forget it.
// Attributes and text areas keep their exact values. html/template still escapes everything afterwards.
func guardText(tree *parse.Tree) {
	g := textGuard{tree: tree}
	if tree.Name == "title" {
		g.tag = "<title>"
	}
	g.walk(tree.Root)
}

type textGuard struct {
	tree *parse.Tree
	tag  string // the template's source from the latest "<"
}

func (g *textGuard) walk(lists ...*parse.ListNode) {
	for _, list := range lists {
		if list == nil {
			continue
		}
		for _, node := range list.Nodes {
			switch n := node.(type) {
			case *parse.TextNode:
				g.tag += string(n.Text)
				if i := strings.LastIndexByte(g.tag, '<'); i >= 0 {
					g.tag = g.tag[i:]
				}
			case *parse.IfNode:
				g.walk(n.List, n.ElseList)
			case *parse.RangeNode:
				g.walk(n.List, n.ElseList)
			case *parse.WithNode:
				g.walk(n.List, n.ElseList)
			case *parse.ActionNode:
				if filter := g.filter(); filter != "" && len(n.Pipe.Decl) == 0 {
					call := parse.NewIdentifier(filter).SetTree(g.tree).SetPos(n.Pos)
					n.Pipe.Cmds = append(n.Pipe.Cmds, &parse.CommandNode{NodeType: parse.NodeCommand, Args: []parse.Node{call}})
				}
			}
		}
	}
}

func (g *textGuard) filter() string {
	in := func(prefix string) bool { return strings.HasPrefix(g.tag, prefix) }
	switch {
	case in("<") && !strings.Contains(g.tag, ">"), in("<textarea"):
		return ""
	case in("<title"), in("<option"), in("<text"), in("<tspan"): // these cannot contain HTML elements
		return "visible"
	}
	return "isolate"
}

// isolate marks hidden characters, and keeps right-to-left text from reordering its surroundings.
func isolate(value any) template.HTML {
	if trusted, ok := value.(template.HTML); ok {
		return trusted
	}
	text := reveal(html.EscapeString(textOf(value)), `<mark class="char" dir="ltr">%U</mark>`)
	if strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		text = "<bdi>" + text + "</bdi>"
	}
	return template.HTML(text)
}

// withCode shows the commands that a hint has in backticks as code.
func withCode(text string) (out template.HTML) {
	for {
		parts := strings.SplitN(text, "`", 3)
		if len(parts) < 3 {
			return out + isolate(text)
		}
		out += isolate(parts[0]) + "<code>" + isolate(parts[1]) + "</code>"
		text = parts[2]
	}
}

func visible(value any) string { return reveal(textOf(value), "[%U]") }

// HasHidden reports whether a page marks characters of this text.
func HasHidden(text string) bool { return visible(text) != text }

func textOf(value any) string {
	v := reflect.Indirect(reflect.ValueOf(value))
	if !v.IsValid() {
		return ""
	}
	switch value.(type) {
	case fmt.Stringer, error:
		return fmt.Sprint(value)
	}
	return fmt.Sprint(v)
}

// reveal writes each hidden character in the format.
func reveal(text, format string) string {
	var b strings.Builder
	combining := 0
	for _, r := range text {
		if combining++; !unicode.IsMark(r) {
			combining = 0
		}
		if isHidden(r) || combining > maxCombining {
			fmt.Fprintf(&b, format, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func isHidden(r rune) bool {
	const blankBraille = '\u2800'
	return !unicode.IsPrint(r) && r != '\n' && r != '\t' || r == blankBraille ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}
