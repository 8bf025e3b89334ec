package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/go-hclog"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/deputy-id/deputy/internal/privatefile"
)

const (
	sealFile  = "raft.seal"
	sealBytes = 512 // one sector, which a disk writes whole

	// Raft's keys in the stable store.
	termKey      = "CurrentTerm"
	voteTermKey  = "LastVoteTerm"
	candidateKey = "LastVoteCand"
)

func stableKeys() []string { return []string{termKey, voteTermKey, candidateKey, string(snapshotKey)} }

// seal describes raft.db after one transaction. It covers what the checksums of entries cannot: term, vote and both ends
// of the log. DESIGN.md explains why it is a file of its own.
type seal struct {
	Transaction uint64            `json:"transaction"` // bbolt's id; 0: there is no seal
	First       uint64            `json:"first"`
	Last        uint64            `json:"last"`
	CheckedFrom uint64            `json:"checked_from"`     // entries from this index on have a checksum
	Voting      bool              `json:"voting,omitempty"` // raft has written a vote's term, and its candidate comes next
	Stable      map[string][]byte `json:"stable"`
}

// verifySeal compares raft.db with its seal, and returns the seal to continue with. It writes nothing: a new transaction
// would let the next start accept the damage.
func verifySeal(dir *dataDir, logger hclog.Logger) (seal, error) {
	if !dir.used() {
		return seal{CheckedFrom: 1, Stable: map[string][]byte{}}, nil
	}
	sealed, err := readSeal(dir.file(sealFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("the seal of the log can't be read and is replaced", "file", dir.file(sealFile), "error", err)
	}
	path := dir.file(logFile)
	found, err := inspectLog(path)
	if err != nil {
		return seal{}, openLogError(path, err)
	}
	if err := sealed.admits(&found); err != nil {
		return seal{}, corrupt(path, "is damaged ("+err.Error()+")", adviceRejoin)
	}
	if found.Transaction == sealed.Transaction {
		found.CheckedFrom = sealed.CheckedFrom
	}
	return found, nil
}

func readSeal(path string) (s seal, err error) {
	data, err := readBounded(path, 2*sealBytes)
	if err != nil {
		return seal{}, err
	}
	if err := privatefile.DecodeJSON(bytes.TrimRight(data, " "), &s); err != nil {
		return seal{}, err
	}
	return s, nil
}

// inspectLog describes raft.db as it is now.
func inspectLog(path string) (s seal, err error) {
	options := logOptions(path)
	options.BoltOptions.ReadOnly = true
	db, err := raftboltdb.New(options)
	if err != nil {
		return s, err
	}
	defer db.Close() //nolint:errcheck // read only
	s.Stable = map[string][]byte{}
	for _, key := range stableKeys() {
		if s.Stable[key], err = db.Get([]byte(key)); err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return s, err
		}
	}
	header, err := openBolt(path)
	if err != nil {
		return s, err
	}
	defer header.r.Close() //nolint:errcheck // read only
	err = s.locate(db, header)
	s.CheckedFrom = s.Last + 1
	return s, err
}

// locate reads the newest transaction and the ends of the log.
func (s *seal) locate(db *raftboltdb.BoltStore, header *boltFile) (err error) {
	if err := header.readHeader(); err != nil {
		return err
	}
	s.Transaction = header.transaction
	if s.First, err = db.FirstIndex(); err == nil {
		s.Last, err = db.LastIndex()
	}
	return err
}

// admits checks that found is the sealed state, or one that raft can have reached from it. A seal lags after a crash, and
// after the first release has run in the folder.
func (s *seal) admits(found *seal) error {
	if found.Transaction < s.Transaction {
		return fmt.Errorf("it went back from transaction %d to %d", s.Transaction, found.Transaction)
	}
	current := found.Transaction == s.Transaction
	if current && (found.First != s.First || found.Last != s.Last) {
		return fmt.Errorf("it holds entries %d to %d instead of %d to %d", found.First, found.Last, s.First, s.Last)
	}
	sameVote := !s.Voting && s.Stable[candidateKey] != nil && bytes.Equal(found.Stable[voteTermKey], s.Stable[voteTermKey])
	for _, key := range stableKeys() {
		order := bytes.Compare(found.Stable[key], s.Stable[key]) // numbers are big-endian, and only grow
		possible := order > 0
		if key == candidateKey {
			possible = !sameVote
		}
		if order != 0 && (current || !possible) {
			return fmt.Errorf("its %s differs from the one in %s", key, sealFile)
		}
	}
	return nil
}
