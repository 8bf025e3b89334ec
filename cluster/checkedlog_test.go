package cluster

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestAChangedEntryIsNotRead(t *testing.T) {
	t.Parallel()
	disk := raft.NewInmemStore()
	l := checkedLog{disk, 10}
	entry := &raft.Log{Index: 7, Term: 3, Type: raft.LogCommand, Data: []byte("revoke ses_1")}
	require.NoError(t, l.StoreLog(entry))
	require.Empty(t, entry.Extensions, "raft goes on using it")
	var read raft.Log
	require.NoError(t, l.GetLog(7, &read))
	require.Equal(t, *entry, read)

	for name, change := range map[string]func(*raft.Log){
		"data":        func(e *raft.Log) { e.Data = []byte("revoke ses_2") },
		"index":       func(e *raft.Log) { e.Index = 8 },
		"term":        func(e *raft.Log) { e.Term = 4 },
		"type":        func(e *raft.Log) { e.Type = raft.LogNoop },
		"no checksum": func(e *raft.Log) { e.Extensions = nil },
		"checksum":    func(e *raft.Log) { e.Extensions = []byte{1} },
	} {
		var stored raft.Log
		require.NoError(t, disk.GetLog(7, &stored))
		change(&stored)
		changed := raft.NewInmemStore()
		at := stored.Index
		require.NoError(t, changed.StoreLog(&stored))
		require.ErrorIs(t, checkedLog{changed, 7}.GetLog(at, &read), errDamagedEntry, name)
	}

	old := &raft.Log{Index: 9, Term: 3, Data: []byte("of a version before")}
	require.NoError(t, disk.StoreLog(old))
	require.NoError(t, l.GetLog(9, &read))
	require.Equal(t, *old, read)
}
