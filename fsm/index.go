package fsm

import (
	"hash/maphash"
	"math/bits"

	"github.com/deputy-id/deputy/identity"
)

// hashIndex finds rows by a hash in a few steps whatever their number, for the mint path. A search in a tree of a
// million looks at twenty keys, each somewhere else in memory, and those misses cost as much as a quarter of a
// signature.
//
// It is a trie over the hash, copied on write: a node belongs to the epoch that made it, and a node of an earlier
// epoch, which some View may show, is copied before it is changed. All but its last level stays in the processor's
// caches, so that a search costs one miss for the list and one for the row.
type hashIndex[V any] struct {
	root  *indexNode[V]
	epoch uint64
}

const (
	indexBits = 4 // of the hash that one level takes
	indexFan  = 1 << indexBits
	// indexList is how many rows a list may hold before it becomes a node. A search walks through the list in one
	// piece of memory, and a write copies it whole: 15 rows on average at a million, of 16 or 24 bytes each.
	indexList = 48
	hashBits  = 64
)

// indexNode is never given up again while the index lives: those of a million rows take two megabytes.
type indexNode[V any] struct {
	epoch uint64
	kids  [indexFan]indexKid[V]
}

type indexKid[V any] struct {
	list  []indexed[V] // replaced, never modified
	below *indexNode[V]
}

type indexed[V any] struct {
	hash uint64
	row  V
}

func newHashIndex[V any]() hashIndex[V] { return hashIndex[V]{root: new(indexNode[V])} }

// list returns the rows that have the hash, among some others.
func (n *indexNode[V]) list(hash uint64) []indexed[V] {
	for {
		kid := &n.kids[hash%indexFan]
		if kid.below == nil {
			return kid.list
		}
		n = kid.below
		hash >>= indexBits
	}
}

// freeze returns the index as of now; what is written from now on is copied first.
func (x *hashIndex[V]) freeze() *indexNode[V] {
	x.epoch++
	return x.root
}

// put replaces the list of the hash, which the caller has made of the one that list returned.
func (x *hashIndex[V]) put(hash uint64, list []indexed[V]) {
	place, depth := x.place(hash)
	if len(list) <= indexList || depth*indexBits >= hashBits {
		place.list = list
		return
	}
	place.list, place.below = nil, &indexNode[V]{epoch: x.epoch}
	shift := depth * indexBits
	for i, item := range list {
		kid := &place.below.kids[item.hash>>shift%indexFan]
		kid.list = append(kid.list, list[i])
	}
}

// place returns where the list of a hash is, on a path that this epoch may write, and how many levels down.
func (x *hashIndex[V]) place(hash uint64) (place *indexKid[V], depth int) {
	at := &x.root
	for {
		if (*at).epoch != x.epoch {
			copied := **at
			copied.epoch = x.epoch
			*at = &copied
		}
		place = &(*at).kids[hash%indexFan]
		depth++
		if place.below == nil {
			return place, depth
		}
		at = &place.below
		hash >>= indexBits
	}
}

// fill makes the index of all its rows at once, which takes a tenth of putting them in one by one. It reorders them.
func (x *hashIndex[V]) fill(rows []indexed[V]) {
	x.root = &indexNode[V]{epoch: x.epoch}
	x.fillNode(x.root, rows, make([]indexed[V], len(rows)), 0)
}

func (x *hashIndex[V]) fillNode(n *indexNode[V], rows, spare []indexed[V], depth int) {
	shift := depth * indexBits
	var ends [indexFan + 1]int
	for i := range rows {
		ends[rows[i].hash>>shift%indexFan+1]++
	}
	for i := range indexFan {
		ends[i+1] += ends[i]
	}
	next := ends
	for i := range rows {
		kid := rows[i].hash >> shift % indexFan
		spare[next[kid]] = rows[i]
		next[kid]++
	}
	for i := range n.kids {
		from, to := ends[i], ends[i+1]
		switch kid := &n.kids[i]; {
		case from == to:
		case to-from <= indexList || (depth+1)*indexBits >= hashBits:
			kid.list = append(make([]indexed[V], 0, to-from), spare[from:to]...)
		default:
			kid.below = &indexNode[V]{epoch: x.epoch}
			x.fillNode(kid.below, spare[from:to], rows[from:to], depth+1)
		}
	}
}

// nameIndex finds a row by its name. The tree of the same rows has them in order.
type nameIndex[V any] struct {
	hashIndex[V]
	seed maphash.Seed
	name func(V) string
}

func newNameIndex[V any](seed maphash.Seed, name func(V) string) *nameIndex[V] {
	return &nameIndex[V]{newHashIndex[V](), seed, name}
}

// hashName is that of Go's own maps: quick, and callers can't choose names that clash. Its seed differs between the
// replicas, and so may where a row is found, never which. All spellings of a person have one hash, so that they are found
// together.
func hashName(seed maphash.Seed, name string) uint64 {
	if !hasCapital(name) {
		return maphash.String(seed, name)
	}
	var folded [identity.MaxPrincipalLength]byte // identity.PersonKey allocates
	if len(name) > len(folded) || !identity.IsAddress(name) {
		return maphash.String(seed, name)
	}
	for i := range len(name) {
		c := name[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		folded[i] = c
	}
	return maphash.Bytes(seed, folded[:len(name)])
}

func hasCapital(name string) bool {
	for i := range len(name) {
		if 'A' <= name[i] && name[i] <= 'Z' {
			return true
		}
	}
	return false
}

// hashPair is the hash of a principal and an agent, of the hashes of their names.
func hashPair(principal, agent uint64) uint64 {
	return bits.RotateLeft64(principal, hashBits/2) ^ agent*3
}

// face is an index as of one moment, for any number of readers.
type face[V any] struct {
	root *indexNode[V]
	seed maphash.Seed
	name func(V) string
}

// find looks a name up; it allocates nothing.
func (f face[V]) find(name string) (row V, ok bool) {
	return f.findHash(hashName(f.seed, name), name)
}

// findHash is find for a name whose hash the caller needs as well.
func (f face[V]) findHash(hash uint64, name string) (row V, ok bool) {
	list := f.root.list(hash)
	for i := range list {
		if list[i].hash == hash && f.name(list[i].row) == name {
			return list[i].row, true
		}
	}
	return row, false
}

func (x *nameIndex[V]) face() face[V] { return face[V]{x.root, x.seed, x.name} }

// freeze returns the face as of now; what is written from now on is copied first.
func (x *nameIndex[V]) freeze() face[V] { return face[V]{x.hashIndex.freeze(), x.seed, x.name} }

// set puts a row in the place of the one that has its name, if any.
func (x *nameIndex[V]) set(row V) {
	name := x.name(row)
	hash := hashName(x.seed, name)
	list := x.without(hash, name, 1)
	x.put(hash, append(list, indexed[V]{hash, row}))
}

func (x *nameIndex[V]) delete(name string) {
	if _, ok := x.face().find(name); ok {
		hash := hashName(x.seed, name)
		x.put(hash, x.without(hash, name, 0))
	}
}

// without copies the list of a hash except for the row of that name, with room for some more.
func (x *nameIndex[V]) without(hash uint64, name string, room int) []indexed[V] {
	list := x.root.list(hash)
	next := make([]indexed[V], 0, len(list)+room)
	for _, item := range list {
		if item.hash != hash || x.name(item.row) != name {
			next = append(next, item)
		}
	}
	return next
}

// rows is a table of the mint path: in order of the names, and findable at once.
type rows[V any] struct {
	*tree[named[V]]
	byName *nameIndex[V]
}

func newRows[V any](seed maphash.Seed, name func(V) string) *rows[V] {
	return &rows[V]{newNamed[V](), newNameIndex(seed, name)}
}

func (r *rows[V]) find(name string) (V, bool) { return r.byName.face().find(name) }

func (r *rows[V]) set(row V) {
	r.tree.set(named[V]{r.byName.name(row), row})
	r.byName.set(row)
}

// index makes the rows findable after they were loaded into the tree.
func (r *rows[V]) index() {
	all := make([]indexed[V], 0, r.len())
	r.work.Scan(func(n named[V]) bool {
		all = append(all, indexed[V]{hashName(r.byName.seed, n.key), n.value})
		return true
	})
	r.byName.fill(all)
}

func (r *rows[V]) delete(name string) {
	r.tree.delete(named[V]{key: name})
	r.byName.delete(name)
}

// freezeNames returns the frozen face of the index. Taken along with the tree's, for the same View.
func (r *rows[V]) freezeNames() face[V] { return r.byName.freeze() }
