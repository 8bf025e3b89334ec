package faults

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/testbinary"
)

// format1 is the last commit of those that write format 1 of logs, snapshots and backups. It counts as released.
const format1 = "6eb34f023dc18397a7c1712ef04b4ca664caada1"

// smallSnapshots has a node take snapshots after some hundred entries of the log instead of 32,768, and keep few entries
// behind them. What is written has the same form. So within seconds each node starts from snapshots of the other version,
// and is sent some of it.
func smallSnapshots() []testbinary.Edit { return snapshotsAfter(400, 50) }

func snapshotsAfter(entries, trailing int) []testbinary.Edit {
	const file = "cluster/cluster.go"
	return []testbinary.Edit{
		{File: file, Old: "t.SnapshotThreshold = 32_768", New: fmt.Sprint("t.SnapshotThreshold = ", entries)},
		{File: file, Old: "t.TrailingLogs = 32_768", New: fmt.Sprint("t.TrailingLogs = ", trailing)},
		{File: file, Old: "d(&t.SnapshotInterval, 2*time.Minute)", New: "d(&t.SnapshotInterval, time.Second)"},
	}
}

// buildReleased builds the released version from history.
func buildReleased(t *testing.T) string {
	t.Helper()
	return buildWith(t, releasedSource(t), smallSnapshots())
}

func releasedSource(t *testing.T) string {
	t.Helper()
	source := t.TempDir()
	require.NoError(t, testbinary.Extract("../..", format1, source))
	return source
}

// buildCurrent builds this tree as buildReleased does the released one.
func buildCurrent(t *testing.T) string {
	t.Helper()
	return buildWith(t, "../..", smallSnapshots())
}

func buildWith(t *testing.T, source string, edits []testbinary.Edit) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "deputy")
	require.NoError(t, (&testbinary.Source{Dir: source, Edits: edits}).Build(path))
	return path
}
