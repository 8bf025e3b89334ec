package fsm

import "github.com/deputy-id/deputy/identity"

// appendRevocation appends what marshal makes of one.
func appendRevocation(dst []byte, r *identity.Revocation) []byte {
	w := beginMap(dst)
	w.instant("at", r.At)
	w.optionalText("b", r.By)
	w.instant("et", r.Expires)
	w.text("h", string(r.Handle))
	w.number("ix", r.Index)
	w.optionalText("re", r.Reason)
	return w.endMap()
}

// revocation reads one, and reports false where the codec has to.
func (s *texts) revocation(r *wireReader, rev *identity.Revocation) bool {
	for n := r.fields(); n > 0 && !r.failed; n-- {
		switch string(r.text()) {
		case "h":
			rev.Handle = identity.Handle(r.text())
		case "re":
			rev.Reason = s.text(r.text())
		case "b":
			rev.By = s.text(r.text())
		case "at":
			rev.At = r.instant()
		case "et":
			rev.Expires = r.instant()
		case "ix":
			rev.Index = r.uint64()
		default:
			r.fail()
		}
	}
	return !r.failed
}
