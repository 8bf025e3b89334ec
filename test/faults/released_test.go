package faults

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/server"
	"github.com/deputy-id/deputy/test/testcluster"
)

func readRecording(t *testing.T) *recording {
	t.Helper()
	r := new(recording)
	require.NoError(t, json.Unmarshal(readCompressed(t, filepath.Join(recordedDir, "answers.json.gz")), r))
	return r
}

// clock has a node live on from the time of the recording: everything in it expires within a year.
func (r *recording) clock() func(*server.Options) {
	ahead := time.Since(r.Time.Time())
	return func(o *server.Options) { o.Clock = func() time.Time { return time.Now().Add(-ahead) } }
}

// A node starts from the data folder of the released version, and answers as that did: the log behind the latest snapshot
// is read as well as the snapshot, and the audit log goes on. The same holds once the upgrade is finished.
func TestReleasedDataFolderOpensWhole(t *testing.T) {
	r := readRecording(t)
	dir := filepath.Join(t.TempDir(), "data")
	unpackFolder(t, filepath.Join(recordedDir, "node.tar.gz"), dir)
	c := testcluster.Open(t, r.Node, dir, r.Token, r.clock())
	a := newAsker(t, r.Node, c.URL(0))
	exact := new(comparison)
	requireNone(t, exact.differences(t, a, r.Token, r.Answers))
	requireSessions(t, c.Client(), r.Features)

	joinToken, err := c.Client().CreateJoinToken(within(t, requestWait), wire.JoinTokenRequest{})
	require.NoError(t, err)
	require.ErrorContains(t, c.TryJoin(r.Removed, joinToken.Token), "removed")

	_, err = c.Client().FinishUpgrade(within(t, requestWait))
	require.NoError(t, err)
	c.Stop(0)
	c.Restart(0)
	grown := comparison{inUse: true} // by the key for ES256, which the second format has
	requireNone(t, grown.differences(t, a, r.Token, r.Answers))

	held, err := c.Client().AuditCheckpoints(within(t, requestWait))
	require.NoError(t, err)
	keys := map[string]ed25519.PublicKey{}
	for _, k := range held.Keys {
		keys[k.Node] = k.Key
	}
	c.Stop(0)
	report, err := audit.Verify(t.Context(), filepath.Join(dir, "audit"), audit.VerifyOptions{Keys: keys})
	require.NoError(t, err)
	require.Empty(t, report.Problems)
}

// requireSessions starts a session of every agent that may have one, with the credentials that were recorded.
func requireSessions(t *testing.T, c *client.Client, all []*features) {
	t.Helper()
	ctx := within(t, readyWait)
	for _, f := range all {
		for _, m := range f.Minters {
			token, err := m.mint(ctx, c)
			require.NoError(t, err, "a session of %s", m.Agent.ID)
			answer, err := c.Introspect(ctx, f.Application.credentials(), token)
			require.NoError(t, err)
			require.True(t, answer.Active, "a new token of %s", m.Agent.ID)
		}
	}
}

// A backup of the released version is restored whole into a new cluster, and no token of before is good there.
func TestReleasedBackupRestoresWhole(t *testing.T) {
	r := readRecording(t)
	backup, err := os.ReadFile(filepath.Join(recordedDir, "cluster.backup"))
	require.NoError(t, err)
	c := testcluster.NewWith(t, 1, r.clock())
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(backup)), nil }
	_, err = c.Client().RestoreSnapshot(within(t, readyWait), open, int64(len(backup)))
	require.NoError(t, err)
	_, err = c.Client().OpenMinting(within(t, requestWait))
	require.NoError(t, err)

	a := newAsker(t, r.Node, c.URL(0))
	restored := comparison{inUse: true, except: []string{"revision", "index", "cluster_id"}} // of the new cluster and its log
	requireNone(t, restored.differences(t, a, c.RootToken(), slices.DeleteFunc(slices.Clone(r.Answers), notInBackup)))
	requireSessions(t, c.Client(), r.Features)
	for _, f := range r.Features {
		for _, tokens := range []map[string]string{f.Live, f.Dead} {
			for name, token := range tokens {
				require.Equal(t, refused, a.introspect(within(t, requestWait), f.Application.credentials(), token).verdict, name)
			}
		}
	}
}

// notInBackup reports whether a question is about what a backup does not hold.
func notInBackup(q answered) bool {
	for _, part := range []string{"/approvals", "/trusted-issuers", "/jwks.json", "/audit", "/tokens/explain", "/introspect"} {
		if strings.Contains(q.Path, part) {
			return true
		}
	}
	return false
}
