package fsm

import (
	"strings"
	"unique"

	"github.com/cespare/xxhash/v2"

	"github.com/deputy-id/deputy/identity"
)

// record is a delegation as it is kept by the million. What repeats is interned: agents, scopes, origins and
// callers are few and cost eight bytes each, the principal's id shares its bytes with the principal. The reason is
// often a text of its own, which a table of unique texts would only make larger.
//
// A record is never modified once a tree holds it.
type record struct {
	// What decides whether a session may rest on the delegation fills one line of the processor's cache.
	id        [16]byte // the UUID of dlg_…
	principal string
	agent     unique.Handle[string]
	scopes    unique.Handle[string]
	expires   identity.Instant
	// made is the FSM-wide generation counter at creation. Agent and principal have generations from the
	// same counter, so a delegation that is older than either of them belonged to another one of that name,
	// and one that is older than the principal's last kill was withdrawn by it.
	made uint64

	maxHops   uint8
	inactive  bool // withdrawn by itself
	issued    bool // an identity provider lent it, and not the user: see View.ActiveDelegation
	origin    unique.Handle[string]
	by        unique.Handle[string] // the caller that made it
	reason    string
	created   identity.Instant
	withdrawn identity.Instant
	revision  uint64
}

// newRecord makes the record of a delegation that the current command creates.
func (s *state) newRecord(uuid [16]byte, d *identity.Delegation, agent *agentRow, p *principalRow) *record {
	r := &record{
		id: uuid, agent: agent.text, scopes: unique.Make(string(d.Scopes)),
		principal: p.ID, reason: s.texts.intern(d.Reason), created: s.stamp(d.Created), expires: d.Expires,
		revision: s.index, made: s.generation, maxHops: d.MaxHops, by: unique.Make(s.maker()),
	}
	r.setOrigin(unique.Make(d.Origin))
	return r
}

// setOrigin also derives whether an identity provider made the delegation.
func (r *record) setOrigin(origin unique.Handle[string]) {
	r.origin, r.issued = origin, strings.HasPrefix(origin.Value(), identity.PrefixIssuer)
}

func (r *record) key() string { return identity.FormatID(identity.PrefixDelegation, r.id) }

// delegation returns the record as the domain knows it.
func (r *record) delegation(p *principalRow) *identity.Delegation {
	d := new(identity.Delegation)
	r.fill(d, r.agent.Value(), p)
	return d
}

// fill is delegation for a caller that has room for it, and the name of its agent at hand. The principal's last
// kill, if it is younger than the record, has withdrawn it.
func (r *record) fill(d *identity.Delegation, agent string, p *principalRow) {
	*d = identity.Delegation{
		ID: r.key(), Principal: r.principal, Agent: agent, Scopes: identity.Scopes(r.scopes.Value()),
		Expires: r.expires, Reason: r.reason, Origin: r.origin.Value(), By: r.by.Value(), MaxHops: r.maxHops,
		Status: identity.DelegationActive, Created: r.created, Revision: r.revision,
	}
	switch {
	case r.inactive:
		d.Status, d.Withdrawn = identity.DelegationWithdrawn, r.withdrawn
	case r.made < p.killed:
		d.Status, d.Withdrawn = identity.DelegationWithdrawn, p.killedAt
	}
}

// activeAt is ActiveAt of the delegation, without making one.
func (r *record) activeAt(now identity.Instant, p *principalRow) bool {
	return !r.inactive && r.made >= p.killed && now < r.expires
}

// hashDelegation is the record's part of the Digest. A new field goes last: see rowhash.go.
func hashDelegation(r *record) uint64 {
	return hashFields(xxhash.Sum64(r.id[:]), hashText(r.principal), hashText(r.agent.Value()), hashText(r.scopes.Value()),
		uint64(r.expires), r.made, uint64(r.maxHops), hashBool(r.inactive), hashText(r.origin.Value()), hashText(r.by.Value()),
		hashText(r.reason), uint64(r.created), uint64(r.withdrawn), r.revision)
}

// wireRecord is a record in snapshots and backups.
type wireRecord struct {
	ID        []byte           `codec:"i"`
	Agent     string           `codec:"a"`
	Principal string           `codec:"p"`
	Scopes    string           `codec:"s,omitempty"`
	Origin    string           `codec:"o,omitempty"`
	By        string           `codec:"b,omitempty"`
	Reason    string           `codec:"re,omitempty"`
	Created   identity.Instant `codec:"ct"`
	Expires   identity.Instant `codec:"et"`
	Withdrawn identity.Instant `codec:"wt,omitempty"`
	Revision  uint64           `codec:"r"`
	Made      uint64           `codec:"m"`
	MaxHops   uint8            `codec:"mh"`
	Inactive  bool             `codec:"x,omitempty"`
}

func (r *record) wire() wireRecord {
	return wireRecord{
		ID: r.id[:], Agent: r.agent.Value(), Principal: r.principal, Scopes: r.scopes.Value(), Origin: r.origin.Value(), By: r.by.Value(),
		Reason: r.reason, Created: r.created, Expires: r.expires, Withdrawn: r.withdrawn, Revision: r.revision,
		Made: r.made, MaxHops: r.maxHops, Inactive: r.inactive,
	}
}

func (w *wireRecord) record() (*record, error) {
	r := &record{
		agent: unique.Make(w.Agent), scopes: unique.Make(w.Scopes), by: unique.Make(w.By),
		principal: w.Principal, reason: w.Reason, created: w.Created, expires: w.Expires, withdrawn: w.Withdrawn,
		revision: w.Revision, made: w.Made, maxHops: w.MaxHops, inactive: w.Inactive,
	}
	if len(w.ID) != len(r.id) {
		return nil, corrupt("a delegation's id has %d bytes", len(w.ID))
	}
	copy(r.id[:], w.ID)
	r.setOrigin(unique.Make(w.Origin))
	return r, nil
}

// appendWireRecord appends what marshal makes of one.
func appendWireRecord(dst []byte, r *wireRecord) []byte {
	w := beginMap(dst)
	w.text("a", r.Agent)
	w.optionalText("b", r.By)
	w.instant("ct", r.Created)
	w.instant("et", r.Expires)
	w.optionalBytes("i", r.ID)
	w.number("m", r.Made)
	w.number("mh", uint64(r.MaxHops))
	w.optionalText("o", r.Origin)
	w.text("p", r.Principal)
	w.number("r", r.Revision)
	w.optionalText("re", r.Reason)
	w.optionalText("s", r.Scopes)
	w.optionalInstant("wt", r.Withdrawn)
	w.flag("x", r.Inactive)
	return w.endMap()
}

// delegation reads a record. It returns the names of agent and principal as slices of the input, for the caller to intern.
// It reports false if the codec must read the record.
func (s *texts) delegation(r *wireReader, rec *record) (agent, principal []byte, ok bool) {
	rec.scopes, rec.origin, rec.by = noText, noText, noText
	for n := r.fields(); n > 0 && !r.failed; n-- {
		switch string(r.text()) {
		case "i":
			if id := r.binary(); len(id) == len(rec.id) {
				copy(rec.id[:], id)
			} else {
				r.fail()
			}
		case "a":
			agent = r.text()
		case "p":
			principal = r.text()
		case "s":
			rec.scopes = s.handle(r.text())
		case "o":
			rec.setOrigin(s.handle(r.text()))
		case "b":
			rec.by = s.handle(r.text())
		case "re":
			rec.reason = s.text(r.text())
		case "ct":
			rec.created = r.instant()
		case "et":
			rec.expires = r.instant()
		case "wt":
			rec.withdrawn = r.instant()
		case "r":
			rec.revision = r.uint64()
		case "m":
			rec.made = r.uint64()
		case "mh":
			rec.maxHops = r.uint8()
		case "x":
			rec.inactive = r.bool()
		default:
			r.fail()
		}
	}
	return agent, principal, !r.failed && len(agent) > 0 && rec.id != [16]byte{}
}
