package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"
)

// checkedLog adds a checksum to each entry of the log, and verifies it on every read. One changed byte could else bring back
// what an entry has revoked.
//
// The checksum lies in the entry's extensions, which nothing else uses and which versions without it pass over. Entries that
// these have written have none, and are taken as they are.
type checkedLog struct {
	raft.LogStore
	from uint64 // an entry at this index or later must have a checksum
}

var errDamagedEntry = errors.New("its checksum does not match: the disk has changed it")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksumOf covers all that decides what an entry does, and where.
func checksumOf(entry *raft.Log) [crc32.Size]byte {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], entry.Index)
	binary.BigEndian.PutUint64(head[8:], entry.Term)
	head[16] = byte(entry.Type)
	var sum [crc32.Size]byte
	binary.BigEndian.PutUint32(sum[:], crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, entry.Data))
	return sum
}

func (l checkedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs writes copies: raft and the cache before the log go on using the entries.
func (l checkedLog) StoreLogs(entries []*raft.Log) error {
	copies, checked, sums := make([]raft.Log, len(entries)), make([]*raft.Log, len(entries)), make([][crc32.Size]byte, len(entries))
	for i, entry := range entries {
		copies[i], sums[i] = *entry, checksumOf(entry)
		copies[i].Extensions = sums[i][:]
		checked[i] = &copies[i]
	}
	return l.LogStore.StoreLogs(checked)
}

func (l checkedLog) GetLog(index uint64, entry *raft.Log) error {
	*entry = raft.Log{} // the decoder skips a field whose name is damaged
	switch err := l.LogStore.GetLog(index, entry); {
	case errors.Is(err, raft.ErrLogNotFound), errors.Is(err, bolterrors.ErrDatabaseNotOpen):
		return err
	case err != nil:
		return fmt.Errorf("entry %d of the log: %w: %w", index, errDamagedEntry, err)
	}
	given := entry.Extensions
	entry.Extensions = nil
	if len(given) == 0 && index < l.from {
		return nil
	}
	if sum := checksumOf(entry); string(given) != string(sum[:]) || entry.Index != index {
		return fmt.Errorf("entry %d of the log: %w", index, errDamagedEntry)
	}
	return nil
}
