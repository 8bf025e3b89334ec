package faults

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
)

const raftFile = "raft.db"

var stableKeys = []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand", "deputy.snapshot"}

// image holds the files of a stopped node's data folder, by relative path.
type image map[string][]byte

func takeImage(t *testing.T, dir string) image {
	t.Helper()
	files := image{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	}))
	return files
}

func (m image) restore(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, os.RemoveAll(dir))
	for name, content := range m {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, content, 0o600))
	}
}

// target is a group of bytes that hold data.
type target struct {
	kind, file string
	offsets    []int
}

func span(from, length int) (offsets []int) {
	for i := range length {
		offsets = append(offsets, from+i)
	}
	return offsets
}

// targets lists every file with data once, and the parts of raft.db so often that they get about half of the changes.
func (m image) targets(t *testing.T, dir string) (all []target) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(m)) {
		size := len(bytes.TrimRight(m[name], " \x00"))
		draft := strings.HasPrefix(filepath.Base(name), ".") || strings.Contains(name, ".tmp")
		if kind, _, _ := strings.Cut(name, "/"); size > 0 && name != raftFile && !draft {
			all = append(all, target{kind, name, span(0, size)})
		}
	}
	pages, votes := target{kind: "log pages", file: raftFile}, target{kind: "term and vote", file: raftFile}
	for _, at := range usedOffsets(t, filepath.Join(dir, raftFile), m[raftFile]) {
		pages.offsets = append(pages.offsets, at)
		for _, key := range stableKeys {
			if bytes.HasPrefix(m[raftFile][at:], []byte(key)) {
				votes.offsets = append(votes.offsets, span(at+len(key), 8)...)
			}
		}
	}
	require.Len(t, votes.offsets, 8*len(stableKeys))
	const metaBytes = 80
	meta := target{"meta pages", raftFile, append(span(0, metaBytes), span(os.Getpagesize(), metaBytes)...)}
	return slices.Concat(all, slices.Repeat([]target{pages}, 8), []target{votes, votes, votes, meta})
}

// usedOffsets lists the bytes of a bbolt file's tree, without free pages and without the padding of pages.
func usedOffsets(t *testing.T, path string, content []byte) (offsets []int) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true})
	require.NoError(t, err)
	defer db.Close()
	size := db.Info().PageSize
	require.NoError(t, db.View(func(tx *bbolt.Tx) error {
		for id := 2; id < int(tx.Size())/size; id++ {
			page, err := tx.Page(id)
			require.NoError(t, err)
			if page.Type != "free" {
				from := id * size
				id += page.OverflowCount
				offsets = append(offsets, span(from, len(bytes.TrimRight(content[from:(id+1)*size], "\x00")))...)
			}
		}
		return nil
	}))
	return offsets
}

// change returns a copy with one changed byte. Half of the changes flip one bit, which parsers notice less often.
func (m image) change(r *rand.Rand, in target) (changed image, description string) {
	at, mask := in.offsets[r.IntN(len(in.offsets))], byte(1+r.IntN(255))
	if r.IntN(2) == 0 {
		mask = 1 << r.IntN(8)
	}
	changed = maps.Clone(m)
	changed[in.file] = bytes.Clone(m[in.file])
	changed[in.file][at] ^= mask
	return changed, fmt.Sprintf("%s (%s): byte %d of %d xor %#x", in.file, in.kind, at, len(m[in.file]), mask)
}

// sameValues reports whether a node starts from the same values with either version of a file.
func (m image) sameValues(t *testing.T, changed image, name string) bool {
	t.Helper()
	var newest uint64
	for file := range m {
		newest = max(newest, snapshotIndex(file))
	}
	switch {
	case name == raftFile:
		return reflect.DeepEqual(logValues(t, m[name], newest), logValues(t, changed[name], newest))
	case filepath.Base(name) == "state.bin":
		return snapshotIndex(name) < newest // raft verifies a spare snapshot when it needs one
	case strings.Contains(name, ".key"):
		before, _ := pem.Decode(m[name])
		after, _ := pem.Decode(changed[name])
		return reflect.DeepEqual(before, after)
	case name == "audit/peers.jsonl":
		return slices.EqualFunc(slices.Collect(bytes.Lines(m[name])), slices.Collect(bytes.Lines(changed[name])), sameFields)
	}
	return sameFields(m[name], changed[name])
}

// sameFields reports whether a JSON object has kept all fields except its checksum.
func sameFields(original, changed []byte) bool {
	var before, after map[string]any
	if json.Unmarshal(original, &before) != nil || json.Unmarshal(changed, &after) != nil {
		return false
	}
	delete(before, "crc32c")
	for field, value := range after { // Go matches field names in any case
		maps.DeleteFunc(before, func(f string, v any) bool { return strings.EqualFold(f, field) && reflect.DeepEqual(v, value) })
	}
	return len(before) == 0
}

// snapshotIndex is 0 for a file of no finished snapshot.
func snapshotIndex(name string) uint64 {
	var term, index, made uint64
	if _, err := fmt.Sscanf(name, "snapshots/%d-%d-%d/", &term, &index, &made); err != nil {
		return 0
	}
	return index
}

// logValues reads term, vote and the entries after a snapshot, without any of Deputy's code.
func logValues(t *testing.T, content []byte, snapshot uint64) (values []any) {
	t.Helper()
	dir := t.TempDir()
	image{raftFile: content}.restore(t, dir)
	db, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, raftFile), BoltOptions: &bbolt.Options{ReadOnly: true}})
	require.NoError(t, err)
	defer db.Close()
	for _, key := range stableKeys {
		value, err := db.Get([]byte(key))
		values = append(values, value, err)
	}
	last, err := db.LastIndex()
	for index := snapshot + 1; index <= last && err == nil; index++ {
		var entry raft.Log
		err = db.GetLog(index, &entry)
		values = append(values, entry.Index, entry.Term, entry.Type, entry.Data)
	}
	return append(values, err)
}
