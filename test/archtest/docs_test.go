package archtest

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	markdownLink = regexp.MustCompile(`\]\(([^)#\s]*)(?:#([^)]*))?\)`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation  = regexp.MustCompile(`[^\pL\pN _-]`)
	makeTarget   = regexp.MustCompile("(?:`|    )make ([a-z-]+)")
	namedFile    = regexp.MustCompile("`((?:[a-z]+/)+[a-z_]+\\.(?:go|yaml|service|md|mod))`")
)

// hasAnchor reports whether a Markdown page has a heading with this anchor.
func hasAnchor(page []byte, anchor string) bool {
	for _, title := range heading.FindAllStringSubmatch(strings.ToLower(string(page)), -1) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(title[1], ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// Every link, file name and make target in the manuals must exist.
func TestManualsNameWhatIsThere(t *testing.T) {
	root := os.DirFS("../..")
	makefile, err := fs.ReadFile(root, "Makefile")
	require.NoError(t, err)
	manuals := 0
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != "." && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "node_modules") {
			return fs.SkipDir
		}
		if entry.IsDir() || !strings.HasSuffix(name, ".md") {
			return nil
		}
		manuals++
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		for _, link := range markdownLink.FindAllStringSubmatch(string(text), -1) {
			if strings.Contains(link[1], "://") {
				continue
			}
			target := path.Join(path.Dir(name), cmp.Or(link[1], entry.Name()))
			if page, _ := fs.ReadFile(root, target); link[2] != "" && !hasAnchor(page, link[2]) {
				t.Errorf("%s links to #%s, which is no heading of %s", name, link[2], target)
			}
			if _, err := fs.Stat(root, target); err != nil {
				t.Errorf("%s links to %s, which is not there", name, link[1])
			}
		}
		for _, file := range namedFile.FindAllStringSubmatch(string(text), -1) {
			if _, err := fs.Stat(root, file[1]); err != nil {
				t.Errorf("%s names %s, which is not there", name, file[1])
			}
		}
		for _, target := range makeTarget.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains("\n"+string(makefile), "\n"+target[1]+":") {
				t.Errorf("%s says `make %s`, which is no target", name, target[1])
			}
		}
		return nil
	})
	require.NoError(t, err)
	require.Greater(t, manuals, 5)
}
