package audit

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
)

// chain is where a log stands: its last record, and what has come since the last checkpoint. It is a value: the
// writer goes on with a copy and keeps it only once the write has succeeded.
type chain struct {
	sequence uint64 // of the last record
	head     Hash   // of the last record; zero before the first
	tree     tree   // of the records since the last checkpoint
}

// append appends the line of the next record and moves on. Node is the JSON string.
func (c *chain) append(dst, node, body []byte) []byte {
	dst = c.link(dst, node, body)
	c.tree.add(&c.head)
	return dst
}

// appendCheckpoint appends the line of a checkpoint, which is no leaf of any tree: it carries a signature of its own.
func (c *chain) appendCheckpoint(dst, node, body []byte) []byte {
	dst = c.link(dst, node, body)
	c.tree = tree{}
	return dst
}

func (c *chain) link(dst, node, body []byte) []byte {
	start := len(dst)
	dst = append(dst, partPrev...)
	dst = appendHash(dst, &c.head)
	dst = append(dst, partSeq...)
	c.sequence++
	dst = strconv.AppendUint(dst, c.sequence, 10)
	dst = append(dst, partNode...)
	dst = append(dst, node...)
	dst = append(dst, ',')
	dst = append(dst, body...)
	c.head = sha256.Sum256(dst[start:])
	dst = append(dst, partHash...)
	dst = appendHash(dst, &c.head)
	return append(dst, partEnd+"\n"...)
}

// follow takes over a record that stands in a log already.
func (c *chain) follow(f *frame) {
	c.sequence, c.head = f.sequence, f.hash
	if Kind(f.kind) == KindCheckpoint {
		c.tree = tree{}
		return
	}
	c.tree.add(&c.head)
}

// overhead is what a line adds to a body, at most.
func overhead(node []byte) int {
	const digits = 20
	return len(partPrev) + hexLength + len(partSeq) + digits + len(partNode) + len(node) + 1 + tailLength + 1
}

// Hash is a SHA-256. In JSON it is 64 lower-case hexadecimal digits.
type Hash [sha256.Size]byte

const hexDigits = "0123456789abcdef"

// String spells the hash as it stands in a line.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText spells the hash as it stands in a line.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText takes the one spelling that MarshalText writes.
func (h *Hash) UnmarshalText(text []byte) error {
	parsed, ok := parseHash(text)
	if !ok {
		return fmt.Errorf("%.80q is not a SHA-256 of %d lower-case hexadecimal digits", text, 2*len(h))
	}
	*h = parsed
	return nil
}

func parseHash(text []byte) (h Hash, ok bool) {
	if len(text) != 2*len(h) {
		return h, false
	}
	wrong := byte(0)
	for i := range h {
		high, low := hexValues[text[2*i]], hexValues[text[2*i+1]]
		wrong |= high | low
		h[i] = high<<4 | low&15
	}
	return h, wrong < 16
}

// hexValues are those of lower-case digits; of anything else, 0xff.
var hexValues = func() (table [256]byte) {
	for i := range table {
		table[i] = 0xff
	}
	for i := range len(hexDigits) {
		table[hexDigits[i]] = byte(i)
	}
	return table
}()

func appendHash(dst []byte, h *Hash) []byte {
	for _, b := range h {
		dst = append(dst, hexDigits[b>>4], hexDigits[b&15])
	}
	return dst
}
