package console

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/client"
)

type chainSigner ed25519.PrivateKey

func (s chainSigner) Sign(message []byte) []byte { return ed25519.Sign(ed25519.PrivateKey(s), message) }
func (s chainSigner) Public() ed25519.PublicKey  { return ed25519.PublicKey(s[ed25519.SeedSize:]) }

// extendLog appends a record to a real log. It returns all records, and the last checkpoint as a witness holds it.
func extendLog(t *testing.T, dir string, key chainSigner, agent string) (records []wire.AuditRecord, held wire.AuditCheckpoint) {
	t.Helper()
	log, err := audit.Open(audit.Options{Dir: dir, Node: "n1", Signer: key, CheckpointEvery: time.Hour})
	require.NoError(t, err)
	require.NoError(t, log.Append(t.Context(), &audit.Record{Kind: audit.KindMint, Agent: agent, Decision: audit.Allowed, Outcome: audit.Success}))
	require.NoError(t, log.Close(t.Context()))
	text, err := os.ReadFile(filepath.Join(dir, "00000000000000000001.jsonl"))
	require.NoError(t, err)
	for line := range bytes.Lines(text) {
		var r wire.AuditRecord
		require.NoError(t, json.Unmarshal(line, &r))
		records = append(records, r)
	}
	require.NoError(t, json.Unmarshal(records[len(records)-1].Line, &held))
	held.HeldBy = "n2"
	return records, held
}

func TestChainCheckFindsDamage(t *testing.T) {
	key, dir, forkDir := chainSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))), t.TempDir(), t.TempDir()
	start, _ := extendLog(t, dir, key, "first")
	require.NoError(t, os.CopyFS(forkDir, os.DirFS(dir)))
	records, held := extendLog(t, dir, key, "honest")
	fork, _ := extendLog(t, forkDir, key, "forged")
	at := len(start)
	edited := slices.Clone(records)
	edited[at].Line = bytes.ReplaceAll(edited[at].Line, []byte("honest"), []byte("forged"))

	check := func(records []wire.AuditRecord) (*chainCheck, error) {
		c := &chainCheck{Node: "n1", key: key.Public()}
		err := c.checkRecords(records)
		if err == nil {
			_, err = c.checkWitnesses([]wire.AuditCheckpoint{held})
		}
		return c, err
	}
	for want, damaged := range map[string][]wire.AuditRecord{
		"does not match its hash":    edited,
		"follows record":             slices.Concat(start, records[at+1:]),
		"does not link":              slices.Concat(fork[:at+1], records[at+1:]),
		"the log ends at record":     start,
		"contradicts the checkpoint": fork,
	} {
		_, err := check(damaged)
		require.ErrorContains(t, err, want)
	}
	foreign := &chainCheck{Node: "n1", key: chainSigner(ed25519.NewKeyFromSeed(key.Public())).Public()}
	require.ErrorContains(t, foreign.checkRecords(records), "not the node's signature")

	c, err := check(records[at:])
	require.NoError(t, err)
	require.Equal(t, records[at].Time, c.Since, "the verdict covers only what was read")
	require.Equal(t, []string{"n2"}, c.Witnesses)

	prove := func(dir string) *wire.AuditProof {
		proof, err := audit.Prove(dir, held.Through)
		require.NoError(t, err)
		sent, err := fromAuditWire[wire.AuditProof](proof)
		require.NoError(t, err)
		return &sent
	}
	require.NoError(t, c.checkProof(prove(dir), &held))
	forged := prove(forkDir)
	require.ErrorContains(t, c.checkProof(forged, &held), "contradicts")
	forged.Checkpoint = held
	require.ErrorContains(t, c.checkProof(forged, &held), "invalid")

	quiet := integrityEvidence{held: &wire.AuditCheckpoints{Checkpoints: []wire.AuditCheckpoint{held}}, trail: &trailReader{
		get: func(_ context.Context, f client.AuditFilter, _ client.List) (*client.AuditPage, error) {
			require.Equal(t, (held.Time + 1).Time(), f.To)
			late := wire.AuditRecord{Node: "n1", Sequence: held.Through + 5}
			return &client.AuditPage{Page: client.Page[wire.AuditRecord]{Items: append(slices.Clone(records), late)}}, nil
		},
	}}
	require.Equal(t, records, quiet.beforeCheckpoint(t.Context(), "n1"))
}
