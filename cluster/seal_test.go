package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"
)

func replacing(old, with string) func([]byte) []byte {
	return func(data []byte) []byte { return bytes.ReplaceAll(data, []byte(old), []byte(with)) }
}

func TestDamageOutsideTheChecksumsOfEntriesIsRefused(t *testing.T) {
	t.Parallel()
	left := leave(t, 1, 1)
	sealed, err := readSeal(filepath.Join(left.o.DataDir, sealFile))
	require.NoError(t, err)
	for says, change := range map[string]func([]byte) []byte{
		termKey:             replacing(termKey+"\x00", termKey+"\x01"),
		voteTermKey:         replacing(voteTermKey, "LastVoteTern"),
		candidateKey:        replacing(candidateKey+"n1", candidateKey+"n2"),
		string(snapshotKey): replacing(string(snapshotKey), "deputy.snapshoo"),
		"checksum":          replacing("Extensions", "Extensiona"),
		"can't be read":     replacing("logs", "logz"),
		"went back": func(data []byte) []byte {
			data[int(sealed.Transaction%2)*os.Getpagesize()+boltHeader+20]++ // the newer meta page
			return data
		},
	} {
		t.Run(says, func(t *testing.T) {
			o := left.copied()
			spoil(t, filepath.Join(o.DataDir, logFile), change)
			refused(t, o, ErrCorruptFolder, says)
		})
	}
}

// The first release writes raft.db and leaves the seal behind.
func TestAnOutdatedSealAdmitsOnlyProgress(t *testing.T) {
	t.Parallel()
	left := leave(t, 0, 1)
	write := func(values map[string][]byte) Options {
		o := left.copied()
		db, err := raftboltdb.New(logOptions(filepath.Join(o.DataDir, logFile)))
		require.NoError(t, err)
		last, err := db.LastIndex()
		require.NoError(t, err)
		require.NoError(t, db.StoreLog(&raft.Log{Index: last + 1, Term: 9, Type: raft.LogNoop}))
		require.NoError(t, db.SetUint64([]byte(termKey), 9))
		for key, value := range values {
			require.NoError(t, db.Set([]byte(key), value))
		}
		require.NoError(t, db.Close())
		return o
	}
	require.Equal(t, left.notes, opens(t, write(map[string][]byte{voteTermKey: encodeIndex(9), candidateKey: []byte("n0")})))
	refused(t, write(map[string][]byte{candidateKey: []byte("n2")}), ErrCorruptFolder, candidateKey)
	refused(t, write(map[string][]byte{voteTermKey: encodeIndex(1)}), ErrCorruptFolder, voteTermKey)

	o := left.copied()
	spoil(t, filepath.Join(o.DataDir, sealFile), replacing(`"last":`, `"last":1`))
	require.Equal(t, left.notes, opens(t, o), "a damaged seal does not condemn the log")
}
