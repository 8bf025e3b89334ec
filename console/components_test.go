package console

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// All sections share their components, and html/template silently keeps the last definition of a name.
func TestEachComponentIsDefinedOnce(t *testing.T) {
	files, err := filepath.Glob("../*/templates/_*.html")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	definition, definedIn := regexp.MustCompile(`define "[^"]+"`), map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, name := range definition.FindAllString(string(text), -1) {
			require.Empty(t, definedIn[name], "%s repeats %s", file, name)
			definedIn[name] = file
		}
	}
}
