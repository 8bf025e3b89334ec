package admin

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/deputy-id/deputy/api"
)

const (
	maxSearchBytes = 1024
	maxSearchWords = 16 // each may read every object
)

// filter parses the parameter q. An unknown field makes a plain word, because scopes and URLs contain colons too.
func (s *search[T]) filter(q string) (func(T) bool, error) {
	parts := splitWords(q)
	if len(q) > maxSearchBytes || len(parts) > maxSearchWords || !utf8.ValidString(q) {
		return nil, api.InvalidParameter("q", "must be UTF-8 text of at most %d words and %d bytes", maxSearchWords, maxSearchBytes)
	}
	var tests []func(T) bool
	for _, part := range parts {
		if field, value, ok := strings.Cut(part, ":"); ok && s.terms[field] != nil {
			term := s.terms[field]
			tests = append(tests, func(object T) bool { return term(object, value) })
		} else {
			w := newWord(part)
			tests = append(tests, func(object T) bool { return s.has(object, w) })
		}
	}
	return func(object T) bool {
		return !slices.ContainsFunc(tests, func(test func(T) bool) bool { return !test(object) })
	}, nil
}

// splitWords splits at spaces outside double quotes, and drops the quotes.
func splitWords(q string) (words []string) {
	start, quoted := 0, false
	add := func(end int) {
		if text := strings.ReplaceAll(q[start:end], `"`, ""); text != "" {
			words = append(words, text)
		}
	}
	for i, r := range q {
		if r == '"' {
			quoted = !quoted
		} else if !quoted && unicode.IsSpace(r) {
			add(i)
			start = i + utf8.RuneLen(r)
		}
	}
	add(len(q))
	return words
}

// word finds a text in any letter case, without allocating.
type word struct {
	text     string
	initials []string // the cases of its first character
}

func newWord(text string) word {
	first, size := utf8.DecodeRuneInString(text)
	w := word{text: text, initials: []string{text[:size]}}
	for r := unicode.SimpleFold(first); r != first; r = unicode.SimpleFold(r) {
		if utf8.RuneLen(r) == size {
			w.initials = append(w.initials, string(r))
		}
	}
	return w
}

func (w word) in(texts ...string) bool {
	for _, text := range texts {
		for _, initial := range w.initials {
			for rest := text; len(rest) >= len(w.text); {
				i := strings.Index(rest, initial)
				if i < 0 || i+len(w.text) > len(rest) {
					break
				}
				if strings.EqualFold(rest[i:i+len(w.text)], w.text) {
					return true
				}
				rest = rest[i+1:]
			}
		}
	}
	return false
}

func (w word) inLabels(labels map[string]string) bool {
	for name, value := range labels {
		if w.in(name, value) {
			return true
		}
	}
	return false
}
