package fsm

import (
	"math/bits"
	"reflect"

	"github.com/cespare/xxhash/v2"

	"github.com/deputy-id/deputy/identity"
)

// Row hashes feed the Digest. They detect accidents, not attacks.
//
// Nodes of two versions compare them, so the hash of a released row never changes. A field is identified by its position,
// and an empty field adds nothing: put a new field last. TestRowHashesAreTheSameInEveryVersion guards this.

// hashField hashes a number at a position. The result is zero for zero, and different for any two numbers.
func hashField(position, value uint64) uint64 {
	const odd = 0x9e3779b97f4a7c15
	h := value * ((2*position + 1) * odd)
	return bits.RotateLeft64((h^h>>32)*odd, 29)
}

// hashFields hashes the fields of one row. The last step mixes them, so that two rows can't swap a field unnoticed.
func hashFields(fields ...uint64) (sum uint64) {
	for i, value := range fields {
		sum += hashField(uint64(i), value)
	}
	return hashField(0, sum)
}

func hashText[T ~string](text T) uint64 {
	if text == "" {
		return 0
	}
	return xxhash.Sum64String(string(text))
}

func hashTexts(texts []string) (sum uint64) {
	for i, text := range texts {
		sum += hashField(uint64(i), hashText(text)+1)
	}
	return sum
}

func hashBool(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// The rows that come by the million are hashed without reflection.

func hashRevocation(r *identity.Revocation) uint64 {
	return hashFields(hashText(r.Handle), hashText(r.Reason), hashText(r.By), uint64(r.At), uint64(r.Expires), r.Index)
}

func hashBar(b bar) uint64 {
	return hashFields(hashText(b.principal), hashText(b.agent), b.made, hashBool(b.barred), hashBool(b.liftable))
}

func hashPrincipal(n named[*principalRow]) uint64 {
	p := n.value
	return hashFields(p.born, p.killed, uint64(p.killedAt), hashBool(p.recalls), hashText(p.ID), hashText(p.DisplayName),
		hashTexts(p.Groups), hashText(p.Status), p.Generation, uint64(p.Created), uint64(p.Updated), p.Revision, hashRow(p.Link))
}

func hashAgent(n named[*agentRow]) uint64 {
	a := n.value
	var credentials, labels uint64
	for i := range a.Credentials {
		c := &a.Credentials[i]
		credentials += hashFields(uint64(i), hashText(c.ID), hashText(c.Kind), xxhash.Sum64(c.Hash), uint64(c.Created), uint64(c.Expires),
			hashText(c.By), hashText(c.Keys), hashText(c.KeysURI), hashText(c.Issuer), hashText(c.Subject))
	}
	for name, value := range a.Labels {
		labels += hashFields(hashText(name), hashText(value))
	}
	return hashFields(a.born, hashText(a.Name), hashText(a.Type), hashText(a.Status), a.Generation, uint64(a.MaxSessionSeconds),
		hashText(a.DefaultScopes), hashTexts(a.Applications), credentials, hashText(a.Description), hashText(a.OwnerGroup),
		hashTexts(a.Groups), labels, uint64(a.Created), uint64(a.Updated), a.Revision, hashRow(a.Client))
}

// hashRow hashes any other row, given as a pointer.
func hashRow(row any) uint64 { return hashValue(reflect.ValueOf(row)) }

// hashValue treats nil and empty alike, as a snapshot does not tell them apart.
func hashValue(v reflect.Value) (sum uint64) {
	switch kind := v.Kind(); {
	case kind == reflect.String:
		return hashText(v.String())
	case v.CanInt():
		return uint64(v.Int())
	case v.CanUint():
		return v.Uint()
	case kind == reflect.Bool:
		return hashBool(v.Bool())
	case kind == reflect.Struct:
		for i := range v.NumField() {
			sum += hashField(uint64(i), hashValue(v.Field(i)))
		}
	case kind == reflect.Pointer:
		if !v.IsNil() {
			return hashValue(v.Elem())
		}
	case kind == reflect.Slice:
		if v.Len() > 0 && v.Type().Elem().Kind() == reflect.Uint8 {
			return xxhash.Sum64(v.Bytes())
		}
		for i := range v.Len() {
			sum += hashField(uint64(i), hashValue(v.Index(i))+1)
		}
	default:
		panic("BUG: no hash for a field of type " + v.Type().String())
	}
	return hashField(0, sum)
}
