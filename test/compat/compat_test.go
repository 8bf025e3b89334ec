package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/testbinary"
)

// maxComplaints bounds what is shown of one surface. One change may break a field in many places.
const maxComplaints = 40

const remedy = `
Programs written for a release must keep working:
  - Keep the old name, and add the new one beside it. Keep what is optional optional.
  - If the release was wrong and this corrects it, add each line to test/compat/released/corrections.txt, with the reason.`

// workshop makes the binary, for all tests of this run.
var workshop testbinary.Workshop

func TestMain(m *testing.M) { os.Exit(workshop.Run(m.Run)) }

// source is a version of Deputy: its folder, and the binary built from it.
type source struct {
	folder string
	binary string
}

// surfaces are what others build on. Each function lists a surface as it is in a source. It also gets what was released,
// as an old name may still work without being listed.
func surfaces() map[string]func(t *testing.T, s source, released lines) lines {
	return map[string]func(*testing.T, source, lines) lines{
		"http":     httpRoutes,
		"commands": commands,
		"config":   configKeys,
		"metrics":  metrics,
		"python":   pythonPackage,
		"go":       goPackages,
	}
}

func TestReleasedPromisesAreKept(t *testing.T) {
	binary, err := workshop.Binary()
	require.NoError(t, err)
	corrected := released(t, "corrections")
	for name, list := range surfaces() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := released(t, name)
			require.NotEmpty(t, old)
			broken := breaks(old, list(t, source{"../..", binary}, old), corrected)
			if len(broken) == 0 {
				return
			}
			more := ""
			if len(broken) > maxComplaints {
				broken, more = broken[:maxComplaints], "\n… and more"
			}
			t.Errorf("this breaks what was released (%s):\n\n%s%s\n%s", name, strings.Join(broken, "\n"), more, remedy)
		})
	}
}

// TestRecordRelease is no test: `make record` runs it to write the lists.
func TestRecordRelease(t *testing.T) {
	folder := os.Getenv("DEPUTY_RECORD")
	if folder == "" {
		t.Skip("`make record RELEASE=<commit>` records a release")
	}
	binary, err := workshop.Binary()
	require.NoError(t, err)
	for name, list := range surfaces() {
		now := list(t, source{folder, binary}, released(t, name))
		sorted := make([]string, 0, len(now))
		for line := range now {
			sorted = append(sorted, line)
		}
		slices.Sort(sorted)
		require.NoError(t, os.WriteFile(fileOf(name), []byte(strings.Join(sorted, "\n")+"\n"), 0o644))
	}
}

func fileOf(name string) string { return filepath.Join("released", name+".txt") }

// released reads a list; one that was not recorded yet is empty.
func released(t *testing.T, name string) lines {
	t.Helper()
	text, err := os.ReadFile(fileOf(name))
	if !os.IsNotExist(err) {
		require.NoError(t, err)
	}
	return listOf(string(text))
}
