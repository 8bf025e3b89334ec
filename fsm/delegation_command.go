package fsm

import "github.com/deputy-id/deputy/identity"

// CreateDelegation lends. EnsurePrincipal makes the principal where there is none. Regrant says that the
// principal or an admin grants, which lifts the bar that a withdrawal sets. Value: *identity.Delegation.
type CreateDelegation struct {
	Delegation      identity.Delegation `codec:"d"`
	EnsurePrincipal bool                `codec:"ep,omitempty"`
	Regrant         bool                `codec:"rg,omitempty"`
}

// appendCreateDelegation appends what marshal makes of one.
func appendCreateDelegation(dst []byte, b *CreateDelegation) []byte {
	w := beginMap(dst)
	w.key("d")
	w.b = appendDelegation(w.b, &b.Delegation)
	w.flag("ep", b.EnsurePrincipal)
	w.flag("rg", b.Regrant)
	return w.endMap()
}

func appendDelegation(dst []byte, d *identity.Delegation) []byte {
	w := beginMap(dst)
	w.text("a", d.Agent)
	w.optionalText("b", d.By)
	w.instant("ct", d.Created)
	w.instant("et", d.Expires)
	w.text("i", d.ID)
	w.number("mh", uint64(d.MaxHops))
	w.optionalText("o", d.Origin)
	w.text("p", d.Principal)
	w.number("r", d.Revision)
	w.optionalText("re", d.Reason)
	w.text("s", string(d.Scopes))
	w.text("st", string(d.Status))
	w.optionalInstant("wt", d.Withdrawn)
	return w.endMap()
}

// quickCreateDelegation reads a body that is all of data; false where the codec has to.
func quickCreateDelegation(data []byte, b *CreateDelegation, s *texts) bool {
	r := wireReader{b: data}
	var key []byte
	for n := r.fields(); n > 0 && !r.failed; n-- {
		switch key = r.keyAfter(key); string(key) {
		case "d":
			r.delegation(&b.Delegation, s)
		case "ep":
			b.EnsurePrincipal = r.bool()
		case "rg":
			b.Regrant = r.bool()
		default:
			r.fail()
		}
	}
	return !r.failed && len(r.b) == 0
}

func (r *wireReader) delegation(d *identity.Delegation, s *texts) {
	var key []byte
	for n := r.fields(); n > 0 && !r.failed; n-- {
		switch key = r.keyAfter(key); string(key) {
		case "a":
			d.Agent = s.short(r.text())
		case "b":
			d.By = s.short(r.text())
		case "ct":
			d.Created = r.instant()
		case "et":
			d.Expires = r.instant()
		case "i":
			d.ID = string(r.text())
		case "mh":
			d.MaxHops = r.uint8()
		case "o":
			d.Origin = s.short(r.text())
		case "p":
			d.Principal = string(r.text())
		case "r":
			d.Revision = r.uint64()
		case "re":
			d.Reason = string(r.text()) // often one of its own
		case "s":
			d.Scopes = identity.Scopes(s.short(r.text()))
		case "st":
			d.Status = identity.DelegationStatus(s.short(r.text()))
		case "wt":
			d.Withdrawn = r.instant()
		default:
			r.fail()
		}
	}
}
