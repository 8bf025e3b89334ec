package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// recordedDir holds what the released version has written, and what it answered about that.
const recordedDir = "testdata/format1"

// recording is what stands beside recorded data.
type recording struct {
	Commit   string           `json:"commit"` // of the build that wrote the data
	Time     identity.Instant `json:"time"`   // of the last answer: what expires is judged by it
	Node     string           `json:"node"`
	Removed  string           `json:"removed"`  // a node whose id is never used again
	Token    string           `json:"token"`    // role admin
	Features []*features      `json:"features"` // the first are in a snapshot of the log, the others behind it
	Answers  []answered       `json:"answers"`
}

// The recorder writes testdata/format1 anew: `make testdata`. Its secrets are those of a cluster that never served
// anybody.
func TestRecordReleasedData(t *testing.T) {
	if os.Getenv("DEPUTY_TESTDATA") != "1" {
		t.Skip("it writes test data anew; `make testdata` runs it")
	}
	f := newFleetOf(t, loopback{}, 1, buildReleased(t))
	removed := f.joinAndRemove(t)
	node, admin := f.nodes[0], f.client(t)
	early := useEveryFeature(t, admin, "early")
	fillSnapshot(t, node, admin, early.Minters[0].Agent.ID)
	behind := admin.Index()
	late := useEveryFeature(t, admin, "late")

	// What it answers after a restart is what it makes of its own data.
	require.NoError(t, node.stop(t, syscall.SIGTERM))
	node.start(t)
	all := []*features{early, late}
	r := recording{Commit: format1, Node: node.id, Removed: removed, Token: f.token, Features: all}
	r.Answers = record(t, node.asker(t), f.token, questionsAbout(all, identity.InstantOf(time.Now()).String()))
	r.Time = identity.InstantOf(time.Now())
	backup := f.saveSnapshot(t)
	require.NoError(t, node.stop(t, syscall.SIGTERM))
	require.LessOrEqual(t, node.snapshotIndex(t), behind, "the log behind the snapshot must have every feature; record again")

	require.NoError(t, os.MkdirAll(recordedDir, 0o755))
	text, err := json.MarshalIndent(&r, "", " ")
	require.NoError(t, err)
	writeCompressed(t, filepath.Join(recordedDir, "answers.json.gz"), text)
	require.NoError(t, os.WriteFile(filepath.Join(recordedDir, "cluster.backup"), backup, 0o644))
	packFolder(t, node.data(), filepath.Join(recordedDir, "node.tar.gz"))
}

// fillSnapshot changes an agent until the node takes a snapshot that has all that was written before.
func fillSnapshot(t *testing.T, n *node, admin *client.Client, agent string) {
	t.Helper()
	before := admin.Index()
	eventually(t, readyWait, "a snapshot", func() error {
		at := n.snapshotIndex(t)
		if at >= before {
			return nil
		}
		for range 50 {
			profile := wire.Profile{Name: agent, AgentType: identity.AgentAutonomous, Description: fmt.Sprintf("as of entry %d", admin.Index())}
			if _, err := admin.PatchAgent(within(t, requestWait), agent, map[string]any{"profile": profile}, false); err != nil {
				return final(err)
			}
		}
		return fmt.Errorf("the latest is of entry %d, and one of %d is wanted", at, before)
	})
}

// snapshotIndex is the log index of the node's newest snapshot, 0 where it has none.
func (n *node) snapshotIndex(t *testing.T) uint64 {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(n.data(), "snapshots", "*", "meta.json"))
	require.NoError(t, err)
	newest := uint64(0)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if os.IsNotExist(err) {
			continue // an older one that has just made room
		}
		require.NoError(t, err)
		var meta struct{ Index uint64 }
		require.NoError(t, json.Unmarshal(text, &meta))
		newest = max(newest, meta.Index)
	}
	return newest
}
