package mcp

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// Rules map names and URIs to the scopes that they require. In a pattern, * matches any text. The most specific pattern wins,
// and anything without a rule is refused.
type Rules struct{ Tools, Prompts, Resources map[string]string }

// Validate refuses invalid scopes, and patterns that leave the scope of some name ambiguous.
func (r Rules) Validate() error {
	return errors.Join(validate("tools", r.Tools), validate("prompts", r.Prompts), validate("resources", r.Resources))
}

// Scopes returns the scopes of all rules, sorted.
func (r Rules) Scopes() []string {
	var scopes []string
	for _, rules := range []map[string]string{r.Tools, r.Prompts, r.Resources} {
		scopes = slices.AppendSeq(scopes, maps.Values(rules))
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

func validate(kind string, rules map[string]string) error {
	patterns := slices.Sorted(maps.Keys(rules))
	for i, a := range patterns {
		switch _, err := identity.NewScopes([]string{rules[a]}); {
		case err != nil:
			return fmt.Errorf("%s: %q needs one valid scope: %w", kind, a, err)
		case a == "" || a != strings.TrimSpace(a):
			return fmt.Errorf("%s: %q is empty or has white space around it; write a name or a pattern", kind, a)
		case strings.Contains(a, "**") || templateExpression.MatchString(a):
			return fmt.Errorf("%s: %q is not a pattern; write a single * for any text, including slashes", kind, a)
		}
		for _, b := range patterns[:i] {
			if rules[a] != rules[b] && overlap(a, b) && !matches(a, b) && !matches(b, a) {
				return fmt.Errorf("%s: %q and %q are ambiguous: a name can match both, and neither is more specific; "+
					"give them the same scope, or replace one with exact names", kind, b, a)
			}
		}
	}
	return nil
}

// matches reports whether the pattern matches text. If text is a pattern too, it reports whether the first includes the second.
func matches(pattern, text string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	if !more {
		return text == part
	}
	text, found := strings.CutPrefix(text, part)
	for found {
		if part, pattern, more = strings.Cut(pattern, "*"); !more {
			return strings.HasSuffix(text, part)
		}
		_, text, found = strings.Cut(text, part)
	}
	return false
}

// overlap reports whether some text matches both patterns. If both have a star, only their ends can conflict.
func overlap(a, b string) bool {
	head := min(strings.IndexByte(a, '*'), strings.IndexByte(b, '*'))
	if head < 0 {
		return matches(a, b) || matches(b, a)
	}
	tail := min(len(a)-strings.LastIndexByte(a, '*'), len(b)-strings.LastIndexByte(b, '*')) - 1
	return a[:head] == b[:head] && a[len(a)-tail:] == b[len(b)-tail:]
}

// table contains valid rules of one kind, the most specific first.
type table []*rule

type rule struct {
	pattern, scope string
	normal         string  // the pattern as a tolerant server would read it
	rivals         []*rule // the rules with another scope, except more general ones
}

func newTable(rules map[string]string, normalize func(string) string) table {
	var t table
	for pattern, scope := range rules {
		t = append(t, &rule{pattern: pattern, scope: scope, normal: normalize(pattern)})
	}
	slices.SortFunc(t, func(a, b *rule) int {
		stars := strings.Count(a.pattern, "*") - strings.Count(b.pattern, "*")
		return cmp.Or(len(b.pattern)-len(a.pattern)+stars, stars, cmp.Compare(a.pattern, b.pattern))
	})
	for _, r := range t {
		for _, other := range t {
			if !r.exact() && other.scope != r.scope && !matches(other.pattern, r.pattern) {
				r.rivals = append(r.rivals, other)
			}
		}
	}
	return t
}

func (r *rule) exact() bool { return !strings.Contains(r.pattern, "*") }

// contested reports whether a normalized name belongs to another scope. "Delete_all" must not pass as "*" beside "delete_*".
func (r *rule) contested(normal string) bool {
	return slices.ContainsFunc(r.rivals, func(rival *rule) bool { return matches(rival.normal, normal) })
}

func (t table) find(name string) *rule {
	for _, r := range t {
		if matches(r.pattern, name) {
			return r
		}
	}
	return nil
}

// nameScope returns the scope of a tool or prompt, or "".
func (t table) nameScope(name string) string {
	if r := t.find(name); r != nil && !r.contested(normalName(name)) {
		return r.scope
	}
	return ""
}

func normalName(name string) string { return strings.TrimSpace(fold(name)) }
