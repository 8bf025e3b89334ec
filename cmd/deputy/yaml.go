package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
)

// writeYAML goes by way of JSON, so that both formats have the same fields in the same order.
func writeYAML(w io.Writer, v any) error {
	var text bytes.Buffer
	if err := writeJSON(&text, v); err != nil {
		return err
	}
	d := json.NewDecoder(&text)
	d.UseNumber()
	document, err := yamlNode(d)
	if err != nil {
		return fmt.Errorf("turning the answer into YAML: %w", err)
	}
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(document); err != nil {
		return err
	}
	return e.Close()
}

// yamlNode reads one value of JSON.
func yamlNode(d *json.Decoder) (*yaml.Node, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch token := token.(type) {
	case string:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: token, Style: textStyle(token)}, nil
	case json.Delim:
		n := &yaml.Node{Kind: yaml.MappingNode}
		if token == '[' {
			n.Kind = yaml.SequenceNode
		}
		for d.More() {
			item, err := yamlNode(d)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, item)
		}
		if len(n.Content) == 0 {
			n.Style = yaml.FlowStyle
		}
		_, err := d.Token() // the closing bracket
		return n, err
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: "null"}, nil
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(token)}, nil // a number or a boolean
}

// textStyle is how a text is written so that readers of YAML 1.1 and 1.2 get it back as it is.
func textStyle(text string) yaml.Style {
	switch {
	case isPlain(text):
		return 0
	case strings.Contains(text, "\n") && !strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }):
		return yaml.LiteralStyle
	}
	return yaml.DoubleQuotedStyle
}

// isPlain reports whether a text needs no quotes in any version of YAML: it begins with a letter, so that it is no number,
// time or sign, is none of the words that mean something else, and has no character with a meaning of its own there.
func isPlain(text string) bool {
	if text == "" || !isLetter(text[0]) || slices.Contains(yamlWords, strings.ToLower(text)) {
		return false
	}
	for i := range len(text) {
		next := byte(' ')
		if i+1 < len(text) {
			next = text[i+1]
		}
		switch c := text[i]; {
		case isLetter(c) || isDigit(c) || strings.IndexByte("-_./@+#", c) >= 0:
		case c == ':' && next != ' ', c == ' ' && (isLetter(next) || isDigit(next)):
		default:
			return false
		}
	}
	return true
}

func isLetter(c byte) bool { return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' }
func isDigit(c byte) bool  { return c >= '0' && c <= '9' }

// yamlWords are booleans and null, in YAML 1.1 or 1.2.
var yamlWords = []string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}
