package sessions

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// The tables of a shard: slabs, interned texts and shapes, the order by id, and the heap by expiry.

// slab holds values of one type in pieces that stay where they are: it grows by a piece at a time, so that no mint ever
// waits for a large table to be moved. Number 0 is never given away: it stands for none, and its value is the zero one.
type slab[T any] struct {
	pieces []*[pieceSize]T
	free   []uint32
	used   uint32 // numbers below have been given away before
}

const pieceSize = 256

func (s *slab[T]) at(number uint32) *T { return &s.pieces[number/pieceSize][number%pieceSize] }

// take returns the number of a zero value.
func (s *slab[T]) take() uint32 {
	if n := len(s.free); n > 0 {
		number := s.free[n-1]
		s.free = s.free[:n-1]
		return number
	}
	if s.used == 0 {
		s.grow()
		s.used = 1
	}
	if int(s.used/pieceSize) == len(s.pieces) {
		s.grow()
	}
	s.used++
	return s.used - 1
}

func (s *slab[T]) grow() { s.pieces = append(s.pieces, new([pieceSize]T)) }

// give takes a number back.
func (s *slab[T]) give(number uint32) {
	var zero T
	*s.at(number) = zero
	s.free = append(s.free, number)
}

// kind tells texts of different meaning apart, which may be the same.
type kind uint8

const (
	kindAgent kind = iota + 1
	kindPrincipal
	kindReason
)

// symbols are the texts of a shard that records name by number. Number 0 stands for none. A text goes when the last
// that named it has gone.
type symbols struct {
	numbers map[symbolKey]uint32
	slab[symbol]
}

type symbolKey struct {
	kind kind
	text string
}

type symbol struct {
	key  symbolKey
	refs uint32
	head ref    // first of the sessions of the agent or principal, the newest
	n    uint32 // how many those are
}

// cost is what a text takes: its bytes, its place in the list, and one in the map, where it is in that.
func (k symbolKey) cost() int {
	if k.kind == kindReason {
		return 64 + len(k.text)
	}
	return 128 + len(k.text)
}

// take returns the number of a text, and how many bytes that has cost.
func (s *symbols) take(kind kind, text string) (number uint32, cost int) {
	if text == "" {
		return 0, 0
	}
	if number, ok := s.numbers[symbolKey{kind, text}]; ok {
		s.at(number).refs++
		return number, 0
	}
	number, cost = s.make(kind, text)
	s.numbers[s.at(number).key] = number
	return number, cost
}

// make gives a text a number that find does not return.
func (s *symbols) make(kind kind, text string) (number uint32, cost int) {
	number = s.slab.take()
	made := s.at(number)
	made.key, made.refs = symbolKey{kind, strings.Clone(text)}, 1
	return number, made.key.cost()
}

// give undoes one take, and returns how many bytes that has freed.
func (s *symbols) give(number uint32) (cost int) {
	if number == 0 {
		return 0
	}
	symbol := s.at(number)
	if symbol.refs--; symbol.refs > 0 {
		return 0
	}
	cost = symbol.key.cost()
	if symbol.key.kind != kindReason {
		delete(s.numbers, symbol.key)
	}
	s.slab.give(number)
	return cost
}

// find returns the number of a text, 0 where no session has it.
func (s *symbols) find(kind kind, text string) uint32 { return s.numbers[symbolKey{kind, text}] }

// shape is what many sessions have in common: all those that an agent starts with the same credential for the same
// scopes. It is one text, so that to find it again is to hash and to compare one piece of memory.
type shape struct {
	text   string
	refs   uint32
	chain  [identity.MaxChain]uint32 // symbols of the agents, oldest first; 0 beyond its end
	reason uint32                    // symbol of the newest session's reason
}

// shapes are those of a shard. Number 0 is never used.
type shapes struct {
	numbers map[string]uint32
	slab[shape]
}

// shapeCost is what a shape takes besides its text, its place in the map included.
const shapeCost = 112

// take returns the number of a draft's shape, and how many bytes that has cost.
func (s *shapes) take(d *draft, names *symbols) (number uint32, cost int) {
	if number, ok := s.numbers[string(d.shape)]; ok {
		s.at(number).refs++
		return number, 0
	}
	number = s.slab.take()
	made := s.at(number)
	made.text, made.refs = string(d.shape), 1
	cost = shapeCost + len(made.text)
	for i := range d.session.Chain {
		agent, more := names.take(kindAgent, d.session.Chain[i].Agent)
		made.chain[i], cost = agent, cost+more
	}
	s.numbers[made.text] = number
	return number, cost
}

// give undoes one take, and returns how many bytes that has freed.
func (s *shapes) give(number uint32, names *symbols) (cost int) {
	shape := s.at(number)
	if shape.refs--; shape.refs > 0 {
		return 0
	}
	cost = shapeCost + len(shape.text)
	for _, agent := range shape.chain {
		cost += names.give(agent)
	}
	cost += names.give(shape.reason)
	delete(s.numbers, shape.text)
	s.slab.give(number)
	return cost
}

// takeReason returns the number of what set a session of the shape off, and by how many bytes more that is, or fewer. Most
// often that is what set the one before off, and else a text that no other session has; to look for it among all others would
// cost a mint more than it saves.
func (s *shape) takeReason(text string, names *symbols) (number uint32, cost int) {
	if text == "" {
		return 0, 0
	}
	if names.at(s.reason).key.text == text {
		names.at(s.reason).refs++
		return s.reason, 0
	}
	number, cost = names.make(kindReason, text)
	names.at(number).refs++
	cost -= names.give(s.reason)
	s.reason = number
	return number, cost
}

// id is the 128 bits of a generated id. They sort like its text, by the time of its making. The zero id stands for none.
type id struct{ hi, lo uint64 }

func parseID(prefix, text string) (id, bool) {
	b, err := identity.ParseID(prefix, text)
	if err != nil {
		return id{}, false
	}
	return id{binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])}, true
}

func (i id) text(prefix string) string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], i.hi)
	binary.BigEndian.PutUint64(b[8:], i.lo)
	return identity.FormatID(prefix, b)
}

func (i id) none() bool { return i == id{} }

// made is when the id says that it was made: the first 48 bits of a UUIDv7 are milliseconds.
func (i id) made() identity.Instant { return identity.Instant(i.hi >> 16) }

func compareIDs(a, b id) int {
	if c := cmp.Compare(a.hi, b.hi); c != 0 {
		return c
	}
	return cmp.Compare(a.lo, b.lo)
}

// order holds the slots of a shard by session id, in blocks that are each sorted and follow each other. Ids come
// nearly in order, so that nearly every insertion is the end of the last block; whatever the order, no insertion,
// removal or search looks at more than a few cache lines for each of both levels.
type order struct {
	blocks []block
	n      int
}

// blockKeys keeps a block at 1.5 kB: little to move when a key leaves, and one allocation in 64 mints.
const blockKeys = 64

type block struct {
	first id // of its keys
	n     int
	keys  *[blockKeys]key
}

type key struct {
	id   id
	slot uint32
}

func searchKey(k key, i id) int     { return compareIDs(k.id, i) }
func searchBlock(b block, i id) int { return compareIDs(b.first, i) }

// place returns the first key that is not less than i: in which block, and where in it. That may be the end of a block.
func (o *order) place(i id) (b, at int, found bool) {
	if len(o.blocks) == 0 {
		return 0, 0, false
	}
	if last := &o.blocks[len(o.blocks)-1]; compareIDs(last.keys[last.n-1].id, i) < 0 { // as with nearly every new one
		return len(o.blocks) - 1, last.n, false
	}
	if b, found = slices.BinarySearchFunc(o.blocks, i, searchBlock); found {
		return b, 0, true
	}
	b = max(b-1, 0)
	at, found = slices.BinarySearchFunc(o.blocks[b].keys[:o.blocks[b].n], i, searchKey)
	return b, at, found
}

// find returns the slot of an id.
func (o *order) find(i id) (slot uint32, found bool) {
	b, at, found := o.place(i)
	if !found {
		return 0, false
	}
	return o.blocks[b].keys[at].slot, true
}

// insert adds a key whose id is not there.
func (o *order) insert(k key) {
	o.n++
	if len(o.blocks) == 0 {
		o.blocks = append(o.blocks, newBlock(k))
		return
	}
	b, at, _ := o.place(k.id)
	if o.blocks[b].n == blockKeys {
		if at == blockKeys { // no use in leaving half a block behind where keys come in order
			o.blocks = slices.Insert(o.blocks, b+1, newBlock(k))
			return
		}
		o.split(b)
		if at > blockKeys/2 {
			b, at = b+1, at-blockKeys/2
		}
	}
	in := &o.blocks[b]
	copy(in.keys[at+1:in.n+1], in.keys[at:in.n])
	in.keys[at] = k
	in.n++
	in.first = in.keys[0].id
}

func newBlock(k key) block {
	b := block{first: k.id, n: 1, keys: new([blockKeys]key)}
	b.keys[0] = k
	return b
}

func (o *order) split(b int) {
	left := &o.blocks[b]
	right := block{first: left.keys[blockKeys/2].id, keys: new([blockKeys]key)}
	right.n = copy(right.keys[:], left.keys[blockKeys/2:])
	left.n = blockKeys / 2
	o.blocks = slices.Insert(o.blocks, b+1, right)
}

// remove takes an id out, if it is there. A block that runs low is joined with the next one, so that what is left of
// many sessions does not hold the memory of all.
func (o *order) remove(i id) {
	b, at, found := o.place(i)
	if !found {
		return
	}
	o.n--
	in := &o.blocks[b]
	copy(in.keys[at:in.n-1], in.keys[at+1:in.n])
	in.n--
	if in.n == 0 {
		o.blocks = slices.Delete(o.blocks, b, b+1)
		return
	}
	in.first = in.keys[0].id
	if in.n > blockKeys/4 || b+1 == len(o.blocks) || in.n+o.blocks[b+1].n > blockKeys*3/4 {
		return
	}
	next := &o.blocks[b+1]
	in.n += copy(in.keys[in.n:], next.keys[:next.n])
	o.blocks = slices.Delete(o.blocks, b+1, b+2)
}

// after visits the keys beyond i in order, until visit says no.
func (o *order) after(i id, visit func(key) bool) {
	b, at, found := o.place(i)
	if found {
		at++
	}
	for ; b < len(o.blocks); b, at = b+1, 0 {
		in := &o.blocks[b]
		for _, k := range in.keys[at:in.n] {
			if !visit(k) {
				return
			}
		}
	}
}

// ends is a heap of four children a node of when sessions end, the soonest on top. Each is the second in the upper half
// and the slot in the lower, so that a comparison is one of integers. Only the top ever leaves.
type ends []uint64

func endOf(second, slot uint32) uint64 { return uint64(second)<<32 | uint64(slot) }

// next returns what ends soonest.
func (e ends) next() (second, slot uint32, ok bool) {
	if len(e) == 0 {
		return 0, 0, false
	}
	return uint32(e[0] >> 32), uint32(e[0]), true
}

func (e *ends) push(end uint64) {
	h := append(*e, end)
	*e = h
	at := len(h) - 1
	for at > 0 {
		up := (at - 1) / 4
		if h[up] <= end {
			break
		}
		h[at] = h[up]
		at = up
	}
	h[at] = end
}

// pop removes the top.
func (e *ends) pop() {
	h := *e
	end := h[len(h)-1]
	h = h[:len(h)-1]
	*e = h
	if len(h) == 0 {
		return
	}
	at := 0
	for {
		child := 4*at + 1
		if child >= len(h) {
			break
		}
		least := child
		for c := child + 1; c < min(child+4, len(h)); c++ {
			if h[c] < h[least] {
				least = c
			}
		}
		if h[least] >= end {
			break
		}
		h[at] = h[least]
		at = least
	}
	h[at] = end
}
