package console

import (
	"cmp"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

// chainCheck is the result of checking the newest part of one node's log.
type chainCheck struct {
	Node    string
	Fault   error  // evidence of damage
	Unknown string // why there is no verdict
	Notes   []string

	Since       identity.Instant
	First, Last uint64 // the records whose hashes and links were checked
	Signatures  int
	Signed      audit.Checkpoint      // the newest one among them
	Witnesses   []string              // other nodes that hold a matching checkpoint
	Proven      *wire.AuditCheckpoint // a witness's checkpoint whose last record was proven

	key    ed25519.PublicKey
	hashes map[uint64]string
	// bounded means that the records were selected by time. They end at the newest held checkpoint, and a gap only ends the check.
	bounded bool
}

// checkRecords follows the chain from the node's newest record backwards. It ignores the records of other nodes.
func (c *chainCheck) checkRecords(records []wire.AuditRecord) error {
	records = slices.DeleteFunc(slices.Clone(records), func(r wire.AuditRecord) bool { return r.Node != c.Node })
	slices.SortFunc(records, func(a, b wire.AuditRecord) int { return cmp.Compare(b.Sequence, a.Sequence) })
	c.hashes = map[uint64]string{}
	for i, r := range records {
		if _, err := audit.ParseEntry(r.Line); err != nil {
			return fmt.Errorf("record %d does not match its hash", r.Sequence)
		}
		switch {
		case i == 0:
			c.Last = r.Sequence
		case r.Sequence+1 != c.First && c.bounded:
			return nil
		case r.Sequence+1 != c.First:
			return fmt.Errorf("record %d follows record %d", c.First, r.Sequence)
		case records[i-1].Prev != r.Hash:
			return fmt.Errorf("record %d does not link to the record before it", c.First)
		}
		c.First, c.hashes[r.Sequence] = r.Sequence, r.Hash
		if r.Kind != "proxy" && r.Kind != "tool" && r.Kind != "revoke" { // these can be older than their place in the log
			c.Since = r.Time
		}
		if err := c.checkOwnRecord(&r); err != nil {
			return err
		}
	}
	return nil
}

func (c *chainCheck) checkOwnRecord(r *wire.AuditRecord) error {
	switch audit.Kind(r.Kind) {
	case audit.KindCheckpoint:
		var k audit.Checkpoint
		if json.Unmarshal(r.Line, &k) != nil || k.Verify(c.key) != nil || k.Head.String() != r.Prev || k.Through+1 != r.Sequence {
			return fmt.Errorf("checkpoint %d is not the node's signature over the records before it", r.Sequence)
		}
		if c.Signatures++; c.Signatures == 1 {
			c.Signed = k
		}
	case audit.KindRecovered:
		var loss struct{ Head string }
		if json.Unmarshal(r.Line, &loss) == nil && loss.Head != "" {
			return fmt.Errorf("the log lost its signed head at record %d, so records may have been removed", r.Sequence)
		}
	case audit.KindDropped:
		c.note("The node dropped events because its queue was full. Search for the kind dropped.")
	}
	return nil
}

// checkWitnesses compares the records with checkpoints that were fetched before them. It returns the oldest one of a witness.
func (c *chainCheck) checkWitnesses(held []wire.AuditCheckpoint) (oldest *wire.AuditCheckpoint, _ error) {
	for _, k := range held {
		if k.Node != c.Node {
			continue
		}
		signed, err := fromAuditWire[audit.Checkpoint](k)
		hash, read := c.hashes[k.Through]
		switch {
		case err != nil || signed.Verify(c.key) != nil:
			c.note("Node " + k.HeldBy + " holds a checkpoint with an invalid signature, which was ignored.")
		case k.Log != c.Signed.Log:
			c.note("Node " + k.HeldBy + " holds checkpoints of another log of this node. That log was replaced or lost.")
		case k.Through > c.Last:
			return nil, fmt.Errorf("the log ends at record %d, but node %s holds a checkpoint through record %d", c.Last, k.HeldBy, k.Through)
		case read && hash != k.Head:
			return nil, witnessDisagrees(&k)
		case k.HeldBy != c.Node:
			if read && !slices.Contains(c.Witnesses, k.HeldBy) {
				c.Witnesses = append(c.Witnesses, k.HeldBy)
			}
			if oldest == nil || k.Through < oldest.Through {
				oldest = &k
			}
		}
	}
	return oldest, nil
}

// checkProof verifies that the log still has the last record of a witness's checkpoint.
func (c *chainCheck) checkProof(proof *wire.AuditProof, k *wire.AuditCheckpoint) error {
	hash, err := verifyAuditProof(proof, c.key)
	if err != nil {
		return fmt.Errorf("the proof of record %d is invalid: %w", k.Through, err)
	}
	if hash != k.Head {
		return witnessDisagrees(k)
	}
	c.Proven = k
	return nil
}

func witnessDisagrees(k *wire.AuditCheckpoint) error {
	return fmt.Errorf("record %d contradicts the checkpoint that node %s holds", k.Through, k.HeldBy)
}

func (c *chainCheck) note(text string) {
	if !slices.Contains(c.Notes, text) {
		c.Notes = append(c.Notes, text)
	}
}

// verifyAuditProof returns the hash of the proven record.
func verifyAuditProof(sent *wire.AuditProof, key ed25519.PublicKey) (string, error) {
	proof, err := fromAuditWire[audit.Proof](sent)
	if err == nil {
		err = audit.VerifyProof(&proof, nil, key)
	}
	if err != nil {
		return "", err
	}
	entry, err := audit.ParseEntry([]byte(proof.Record))
	return entry.Hash.String(), err
}

// fromAuditWire converts between two types with the same JSON, as the command line does with saved files.
func fromAuditWire[T any](value any) (out T, _ error) {
	text, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	return out, err
}

func auditKey(held *wire.AuditCheckpoints, node string) ed25519.PublicKey {
	for _, k := range held.Keys {
		if k.Node == node {
			return k.Key
		}
	}
	return nil
}
