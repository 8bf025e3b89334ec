package cluster

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/deputy-id/deputy/internal/privatefile"
)

// sealedStore is raft.db with a seal that follows every transaction.
type sealedStore struct {
	*raftboltdb.BoltStore
	header *boltFile
	file   *os.File

	mu   sync.Mutex // held from a transaction to its seal
	seal seal
}

// openSealed opens raft.db for writing. The seal comes from verifySeal.
func openSealed(dir *dataDir, verified seal) (_ *sealedStore, err error) {
	s, path := &sealedStore{seal: verified}, dir.file(logFile)
	if s.BoltStore, err = raftboltdb.New(logOptions(path)); err != nil {
		return nil, openLogError(path, err)
	}
	if s.header, err = openBolt(path); err != nil {
		return nil, errors.Join(openLogError(path, err), s.BoltStore.Close())
	}
	if s.file, err = os.OpenFile(dir.file(sealFile), os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		return nil, errors.Join(folderError("sealing the log", err), s.header.r.Close(), s.BoltStore.Close())
	}
	if err := errors.Join(s.file.Truncate(sealBytes), s.writeSeal(), s.file.Sync(), syncFolder(dir.path)); err != nil {
		return nil, errors.Join(folderError("sealing the log", err), s.Close())
	}
	return s, nil
}

// writeSeal follows a durable transaction, so the seal is never ahead of the log. It does not wait for the disk, which would
// slow every commit.
func (s *sealedStore) writeSeal() error {
	if err := s.seal.locate(s.BoltStore, s.header); err != nil {
		return err
	}
	text, err := json.Marshal(&s.seal)
	if err == nil {
		_, err = s.file.WriteAt(fmt.Appendf(nil, "%-*s", sealBytes, privatefile.SumJSON(text)), 0)
	}
	return err
}

func (s *sealedStore) commit(transaction func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := transaction(); err != nil {
		return err
	}
	return s.writeSeal()
}

func (s *sealedStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *sealedStore) StoreLogs(entries []*raft.Log) error {
	return s.commit(func() error { return s.BoltStore.StoreLogs(entries) })
}

func (s *sealedStore) DeleteRange(first, last uint64) error {
	return s.commit(func() error { return s.BoltStore.DeleteRange(first, last) })
}

// Set makes the seal durable too, so that it protects term and vote after a power cut.
func (s *sealedStore) Set(key, value []byte) error {
	err := s.commit(func() error {
		if err := s.BoltStore.Set(key, value); err != nil {
			return err
		}
		name := string(key)
		s.seal.Stable[name] = bytes.Clone(value)
		s.seal.Voting = name == voteTermKey || s.seal.Voting && name != candidateKey
		return nil
	})
	if err != nil {
		return err
	}
	return s.file.Sync()
}

func (s *sealedStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// Get returns the verified copy in memory, which the disk cannot change.
func (s *sealedStore) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if value := s.seal.Stable[string(key)]; value != nil {
		return bytes.Clone(value), nil
	}
	return s.BoltStore.Get(key)
}

func (s *sealedStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return decodeIndex(value)
}

func (s *sealedStore) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.BoltStore.Close(), s.header.r.Close(), s.file.Sync(), s.file.Close())
}
