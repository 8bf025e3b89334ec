package mcp

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestUnclearRulesAreRefused(t *testing.T) {
	for want, tools := range map[string]map[string]string{
		"ambiguous": {"read_*": "a", "*_file": "b"}, "valid scope": {"read": ""}, "single *": {"a/**": "a"}, "white space": {"a ": "a"},
	} {
		require.ErrorContains(t, Rules{Tools: tools}.Validate(), want)
	}
	require.NoError(t, Rules{Tools: map[string]string{"read_*": "a", "*_file": "a", "*": "b", "read_*_key_file": "c"}}.Validate())
}

func TestTheWinningRuleIsMoreSpecificThanAllWithAnotherScope(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rules := map[string]string{}
		for _, pattern := range rapid.SliceOf(rapid.StringMatching(`[ab*]{1,4}`)).Draw(t, "patterns") {
			if rules[pattern] = rapid.SampledFrom([]string{"x", "y"}).Draw(t, "scope"); validate("", rules) != nil {
				delete(rules, pattern)
			}
		}
		name := rapid.StringMatching(`[ab]{1,5}`).Draw(t, "name")
		winner := newTable(rules, normalName).find(name)
		for pattern, scope := range rules {
			if matches(pattern, name) {
				require.True(t, scope == winner.scope || matches(pattern, winner.pattern))
			}
		}
	})
}

func TestAnotherSpellingGetsNoOtherScope(t *testing.T) {
	tools := newTable(map[string]string{"*": "read", "delete_*": "write", "delete_draft": "read"}, normalName)
	for name, want := range map[string]string{"List": "read", "delete_all": "write", "delete_draft": "read", "Delete_all": "", " delete_all": ""} {
		require.Equal(t, want, tools.nameScope(name), name)
	}
	resources := newTable(map[string]string{
		"file:///docs/*": "read", "file:///docs/hr/*": "hr", "file:///docs/key": "hr", "file:///src/*.md": "read",
		"https://*.example.com/*": "read", "db://*": "read", "db://hr/*": "hr",
	}, normalURI)
	for want, uris := range map[string][]string{
		"read": {"file:///docs/a%20b/c..d", "file:///docs/100%.txt", "file:///docs/.git", "file:///src/a.md", "https://a.example.com/b?c=d", "db://shop/1"},
		"hr":   {"file:///docs/hr/pay", "file:///docs/key"},
		"": {
			"file:///etc", "file:///docs/../etc", "file:///docs/%2e%2E/etc", "file:///docs/%252e%252e%252fetc", `file:///docs/..\etc`, "file:///docs/.\t./etc",
			"file:///docs/..;/etc", "file:///docs/%c0%ae%c0%ae/etc", "file:///docs/./hr/pay", "file:///docs//hr/pay", "file:///docs/HR/pay", "file:///docs/%68r/pay",
			"file:///docs/hr;x/pay", "file:///docs/key?x", "file:///docs/key/", "file:///docs/key%00", "file:///src/key#.md",
			"https://example.org/.example.com/", "https://example.org#.example.com/", "db://user@hr:1/pay",
		},
	} {
		for _, uri := range uris {
			require.Equal(t, want, resources.uriScope(uri), uri)
		}
	}
	require.Equal(t, []string{"hr", "read"}, resources.templateScopes("db://{table}/{id}"))
	require.Equal(t, []string{"hr"}, resources.templateScopes("db://hr/{id}{?fields}"))
	require.Contains(t, resources.templateScopes("file:///{path}"), "")
}

func TestPoliciesGetOneSpellingOfAURI(t *testing.T) {
	for want, uris := range map[string][]string{
		"file:///srv/secret":          {"file:///srv/%73ecret", "file:///srv//secret/", "FILE://localhost/srv%2fsecret?a#b", "file:/srv/%2573ecret "},
		"file:///A%20b/%C3%A9":        {"file:///A b/é", "file:///A%20b/%c3%a9"},
		"https://example.com/a?b=%2F": {"https://user@Example.com.:443/a?%62=%2f#c"},
		"urn:a:b":                     {"urn:a:%62"},
	} {
		for _, uri := range append(uris, want) {
			require.Equal(t, want, canonicalURI(uri), uri)
		}
	}
}
