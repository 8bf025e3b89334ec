package sessions

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/deputy-id/deputy/identity"
)

// The write path: Add turns a session into a record of one shard, and expiry removes it again.

// Add remembers a session. The handles are all that its token rests on; key is the handle of the key that signed it,
// which is in no token. Nothing that is passed is kept, except for copies of its texts. A session that is there already
// stays as it is.
//
// Where there is no room, those that end soonest in the same shard make some, and are counted as dropped.
func (x *Index) Add(s *identity.Session, handles []identity.Handle, key identity.Handle) {
	var space [1 << 10]byte // usual shapes have half of it; a longer one is moved to the heap
	var d draft
	if shape, ok := d.prepare(s, handles, key, space[:0]); ok {
		d.shape = shape
		x.shard(d.id).add(&d)
	}
}

// shard is that of an id: by its last bits, which are random.
func (x *Index) shard(i id) *shard { return &x.shards[i.lo%shardCount] }

// Purge forgets the sessions that have ended at now. Adding does the same a little at a time; this is for a node that
// mints no more.
func (x *Index) Purge(now identity.Instant) {
	for i := range x.shards {
		for x.shards[i].purge(now) {
		}
	}
}

// record is a session in a shard. It holds no pointer, so that the garbage collector never looks at a million of them:
// texts are in the tables of the shard.
type record struct {
	id, delegation, parent id
	generation             uint64 // of the principal; 0: the principal's handle, if any, is among those of the shape
	links                  [lanes]link
	ends                   uint32 // seconds since the epoch
	shape                  uint32
	principal              uint32 // symbols; 0: none
	reason                 uint32
}

// A record is in the list of each agent of its chain and in that of its principal. A ref names a record and which of
// its links continues the list.
type (
	ref  uint32
	link struct{ before, after ref }
)

const (
	lanePrincipal = identity.MaxChain
	lanes         = identity.MaxChain + 1
	laneBits      = 2
	laneMask      = 1<<laneBits - 1

	_ = uint(1<<laneBits - lanes) // a chain that grows must not outgrow a ref
)

func refOf(slot uint32, lane int) ref { return ref(slot<<laneBits | uint32(lane)) }

func (r ref) slot() uint32 { return uint32(r >> laneBits) }
func (r ref) lane() int    { return int(r & laneMask) }

// draft is a session on its way in, taken apart before any lock is held.
type draft struct {
	session                *identity.Session
	id, delegation, parent id
	generation             uint64
	ends                   uint32
	shape                  []byte // what it has in common with others, as appendShape writes it
}

// prepare reports whether there is a session to remember. Shape is room for its shape, which is returned.
func (d *draft) prepare(s *identity.Session, handles []identity.Handle, key identity.Handle, shape []byte) (_ []byte, ok bool) {
	if d.id, ok = parseID(identity.PrefixSession, s.ID); !ok || len(s.Chain) == 0 || len(s.Chain) > identity.MaxChain {
		return nil, false // none that policy grants
	}
	d.session = s
	d.ends = uint32(min(max(s.Expires.Unix(), 0), math.MaxUint32)) // whole seconds, as the token has it
	shape = binary.AppendUvarint(shape, uint64(len(s.Chain)))
	for i := range s.Chain {
		shape = appendText(shape, s.Chain[i].Agent)
	}
	shape = appendText(shape, s.Scopes)
	shape = binary.AppendUvarint(shape, uint64(len(s.Audience)))
	for _, uri := range s.Audience {
		shape = appendText(shape, uri)
	}
	for _, h := range handles {
		if !d.own(string(h)) {
			shape = appendText(shape, h)
		}
	}
	if key != "" && !slices.Contains(handles, key) { // the parent's may have signed this one as well
		shape = appendText(shape, key)
	}
	return shape, true
}

func appendText[T ~string](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// own takes a handle that is kept in the session's own record, as few others have it or none.
func (d *draft) own(h string) (ok bool) {
	s := d.session
	switch {
	case h == s.ID:
		return true
	case s.Delegation != "" && h == s.Delegation:
		d.delegation, ok = parseID(identity.PrefixDelegation, h)
	case d.parent.none() && strings.HasPrefix(h, identity.PrefixSession):
		d.parent, ok = parseID(identity.PrefixSession, h)
	case d.generation == 0 && s.Principal != "":
		d.generation, ok = generationOf(h, s.Principal)
	}
	return ok
}

// generationOf reads the generation of a principal's handle, if that is what h is.
func generationOf(h, principal string) (uint64, bool) {
	const prefix = "usr_"
	if len(h) <= len(prefix)+len(principal)+1 || h[:len(prefix)] != prefix || h[len(prefix):len(prefix)+len(principal)] != principal {
		return 0, false
	}
	digits := h[len(prefix)+len(principal):]
	if digits[0] != '#' || digits[1] == '0' {
		return 0, false
	}
	n, err := strconv.ParseUint(digits[1:], 10, 64)
	return n, err == nil
}

// shard is a part of the sessions with a lock of its own.
type shard struct {
	mu      sync.Mutex
	limit   int // bytes
	bytes   int
	n       int
	records slab[record]
	order   order
	ends    ends
	names   symbols
	shapes  shapes

	dropped      int
	droppedUntil identity.Instant
	droppedEver  uint64
}

// recordCost is what a session takes in the shard's tables at most, be their blocks a little less than full: its record,
// its key, its end, and the slots that may wait for another.
const recordCost = 176

const (
	purgeAtAdd = 4   // ended sessions that leave with each that comes: they never pile up, and no mint pays for many
	purgeSlice = 256 // that leave under one lock otherwise
)

func (s *shard) init(limit int) {
	s.limit = limit
	s.clear()
}

// clear makes the empty shard: memory that a busy hour took goes back once all its sessions have ended.
func (s *shard) clear() {
	s.bytes = 0
	s.records, s.order, s.ends = slab[record]{}, order{}, nil
	s.names, s.shapes = symbols{numbers: map[symbolKey]uint32{}}, shapes{numbers: map[string]uint32{}}
}

func (s *shard) add(d *draft) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := d.session.Issued
	s.expire(now, purgeAtAdd)
	if _, known := s.order.find(d.id); known || over(d.ends, now) {
		return
	}
	slot := s.records.take()
	r := s.records.at(slot)
	r.id, r.delegation, r.parent, r.generation, r.ends = d.id, d.delegation, d.parent, d.generation, d.ends
	cost := recordCost
	add := func(number uint32, more int) uint32 {
		cost += more
		return number
	}
	r.shape = add(s.shapes.take(d, &s.names))
	r.principal = add(s.names.take(kindPrincipal, d.session.Principal))
	r.reason = add(s.shapes.at(r.shape).takeReason(d.session.TriggerReason, &s.names))
	for lane, agent := range s.shapes.at(r.shape).chain {
		s.enlist(agent, slot, lane)
	}
	s.enlist(r.principal, slot, lanePrincipal)
	s.order.insert(key{d.id, slot})
	s.ends.push(endOf(d.ends, slot))
	s.bytes += cost
	s.n++
	for s.bytes > s.limit {
		s.drop(now)
	}
}

// over reports whether a session that ends at a second has ended at now.
func over(second uint32, now identity.Instant) bool { return identity.Instant(second)*1000 <= now }

// enlist puts a record at the head of the list of an agent or a principal.
func (s *shard) enlist(number, slot uint32, lane int) {
	if number == 0 {
		return
	}
	of := s.names.at(number)
	s.records.at(slot).links[lane] = link{after: of.head}
	if of.head != 0 {
		s.link(of.head).before = refOf(slot, lane)
	}
	of.head = refOf(slot, lane)
	of.n++
}

func (s *shard) delist(number, slot uint32, lane int) {
	if number == 0 {
		return
	}
	of, l := s.names.at(number), s.records.at(slot).links[lane]
	if l.after != 0 {
		s.link(l.after).before = l.before
	}
	if l.before != 0 {
		s.link(l.before).after = l.after
	} else {
		of.head = l.after
	}
	of.n--
}

func (s *shard) link(r ref) *link { return &s.records.at(r.slot()).links[r.lane()] }

// forget takes out the session that ends soonest.
func (s *shard) forget(slot uint32) {
	s.ends.pop()
	r := s.records.at(slot)
	s.order.remove(r.id)
	for lane, agent := range s.shapes.at(r.shape).chain {
		s.delist(agent, slot, lane)
	}
	s.delist(r.principal, slot, lanePrincipal)
	s.bytes -= recordCost + s.names.give(r.reason) + s.shapes.give(r.shape, &s.names) + s.names.give(r.principal)
	s.records.give(slot)
	if s.n--; s.n == 0 {
		s.clear()
	}
}

// expire forgets up to most sessions that have ended, and reports whether there may be more.
func (s *shard) expire(now identity.Instant, most int) (more bool) {
	for range most {
		second, slot, ok := s.ends.next()
		if !ok || !over(second, now) {
			return false
		}
		s.forget(slot)
	}
	return true
}

// drop makes room.
func (s *shard) drop(now identity.Instant) {
	second, slot, ok := s.ends.next()
	if !ok {
		return
	}
	s.forget(slot)
	if over(second, now) {
		return
	}
	if s.droppedUntil <= now { // those of before have ended
		s.dropped = 0
	}
	s.dropped++
	s.droppedEver++
	s.droppedUntil = max(s.droppedUntil, identity.Instant(second)*1000)
}

func (s *shard) purge(now identity.Instant) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.expire(now, purgeSlice)
}
