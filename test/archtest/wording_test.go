package archtest

import (
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// avoidedWords must not appear in texts that users see. A pattern matches whole words in any case.
var avoidedWords = []struct{ pattern, why, instead string }{
	{`whoever|whomever`, "hides which party acts", `the party: "a client that", "the caller"`},
	{`whom`, "forces an inverted sentence", `the noun: "which agents", "the user that"`},
	{`somebody|anybody|everybody`, "hides which party acts", `the party: "an operator", "any caller", "all users"`},
	{`nobody`, "hides which party is absent", `"no user", "no caller", "no node"`},
	{`be it`, "is archaic", `"whether", "for example"`},
	{`but for`, "reads as a contrast, not as an exception", `"except for", "unless"`},
	{`of which`, "forces an inverted sentence", `"whose", or a new sentence`},
	{`tells?|telling|told`, "does not name the technical action", `"report", "return", "show", "notify", "distinguish"`},
	{`says?|saying|said`, "does not name the technical action", `"report", "state", "specify", "contain"`},
	{`hears?|hearing|heard`, "does not name the technical action", `"receive", "learn"`},
	{`stands?|stood`, "does not name the technical action", `"is", "appears in", "represents", "remains"`},
	{`vouch(es|ed|ing)?`, "is a private word for holding a lease or asserting an identity", `"hold a valid lease", "confirm", "assert"`},
	{`wish(es|ed)?`, "is a private word for the wait options of a write", `"wait options", "request"`},
	{`strangers?`, "is a private word for a caller without credentials", `"anonymous caller", "unknown node"`},
	{`tellers?`, "is a private word with two meanings", `"notifier", "fan-out"`},
	{`couriers?`, "is a private word for the goroutine that feeds a sink", `"sink worker"`},
	{`crowd(s|ed)?`, "is a private word for contention", `"contention", "concurrent callers"`},
	{`houses?`, "is a private word with several meanings", `"code base", "retention", "member table"`},
	{`rooms?`, "is a private word for a package, and vague for a limit", `"package"; "space", "capacity"`},
	{`floors?`, "is a private word for a layer, and vague for a limit", `"layer"; "minimum", "lower bound"`},
}

func TestUserVisibleTextsUsePlainWords(t *testing.T) {
	findings, err := checkWording(os.DirFS("../.."))
	require.NoError(t, err)
	for _, finding := range findings {
		t.Error(finding)
	}
}

func TestWordingCheckReadsOnlyUserVisibleTexts(t *testing.T) {
	for _, test := range []struct{ file, text, want string }{
		{"a/a.go", "package a\nconst c = \"ask Somebody\"", `a/a.go:2: "Somebody" hides which party acts; use `},
		{"a/a.go", "package a\ntype T struct {\nF int `json:\"f\" doc:\"for whom\"`\n}", `a/a.go:3: "whom"`},
		{"a/a.go", "package a\nconst c = `all\nof\nwhich are`", `a/a.go:3: "of\nwhich"`},
		{"a/a.go", `package a; const c = "one\nnobody knows"`, `a/a.go:1: "nobody"`},
		{"sdk/python/deputy/a.py", `"""Tells the time."""`, `sdk/python/deputy/a.py:1: "Tells"`},
		{"test/README.md", "# A\n\nThe `node` vouches.", `test/README.md:3: "vouches"`},
		{"a/a.go", "package a // nobody knows", ""},
		{"a/a.go", `package a; const label = "stranger"`, ""},
		{"a/a.go", `package a; const c = "a standard warehouse"`, ""},
		{"a/a_test.go", `package a; const c = "nobody knows"`, ""},
		{"test/a/a.go", `package a; const c = "nobody knows"`, ""},
		{"a/testdata/a.md", "nobody", ""},
		{"README.md", "Run it as `nobody`.", ""},
	} {
		findings, err := checkWording(fstest.MapFS{test.file: {Data: []byte(test.text)}})
		require.NoError(t, err)
		if test.want == "" {
			require.Empty(t, findings)
			continue
		}
		require.Len(t, findings, 1, test.text)
		require.Contains(t, findings[0], test.want)
	}
}

// checkWording returns one finding for each use of an avoided word.
func checkWording(root fs.FS) (findings []string, err error) {
	var groups []string
	for i, word := range avoidedWords {
		groups = append(groups, fmt.Sprintf("(?P<w%d>%s)", i, strings.ReplaceAll(word.pattern, " ", `\s+`)))
	}
	avoided := regexp.MustCompile(`(?i)\b(?:` + strings.Join(groups, "|") + `)\b`)
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		ignored := entry.Name()[0] == '.' || entry.Name() == "testdata" || entry.Name() == "node_modules"
		if ignored && entry.IsDir() {
			return fs.SkipDir
		}
		extract := extractorFor(name)
		if ignored || entry.IsDir() || extract == nil {
			return nil
		}
		content, err := fs.ReadFile(root, name)
		for _, p := range extract(content) {
			for _, match := range avoided.FindAllStringSubmatchIndex(p.text, -1) {
				line := p.line + strings.Count(p.text[:match[0]], "\n")
				for i, word := range avoidedWords {
					if match[2*avoided.SubexpIndex(fmt.Sprint("w", i))] >= 0 {
						findings = append(findings, fmt.Sprintf("%s:%d: %q %s; use %s", name, line, p.text[match[0]:match[1]], word.why, word.instead))
					}
				}
			}
		}
		return err
	})
	return findings, err
}

// passage is a user-visible text and the line where it starts.
type passage struct {
	line int
	text string
}

var (
	inlineCode   = regexp.MustCompile("`[^`\n]+`")
	spaceEscapes = strings.NewReplacer(`\n`, " ", `\t`, " ")
)

// extractorFor returns the function that finds the user-visible texts of a file, or nil if the file has none.
func extractorFor(name string) func([]byte) []passage {
	switch extension := path.Ext(name); {
	case extension == ".md": // inline code contains names, which may be released
		return func(content []byte) []passage {
			return []passage{{1, inlineCode.ReplaceAllString(string(content), "`")}}
		}
	case extension == ".py" && below(name, "sdk/python/deputy"):
		return func(content []byte) []passage { return []passage{{1, string(content)}} }
	case extension == ".go" && !strings.HasSuffix(name, "_test.go") && !below(name, "test") && !below(name, "tools"):
		return goPassages
	}
	return nil
}

// goPassages returns string literals and struct tags. It omits those without a space: they are names, codes or labels.
func goPassages(content []byte) (passages []passage) {
	file := token.NewFileSet().AddFile("", -1, len(content))
	var s scanner.Scanner
	s.Init(file, content, nil, 0)
	for pos, kind, literal := s.Scan(); kind != token.EOF; pos, kind, literal = s.Scan() {
		if kind == token.STRING && strings.Contains(literal, " ") {
			passages = append(passages, passage{file.Line(pos), spaceEscapes.Replace(literal)})
		}
	}
	return passages
}
