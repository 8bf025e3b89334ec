package fsm

import (
	"encoding/binary"
	"math"

	"github.com/tinylib/msgp/msgp"

	"github.com/deputy-id/deputy/identity"
)

// Command headers, delegations and revocations are too frequent for the reflecting codec, which takes five to ten times as
// long. The types here write exactly the codec's bytes. If reading meets anything unexpected, the codec reads the value
// instead and reports the error. FuzzQuickReading compares the two.

// wireWriter appends a map of at most 15 fields. Callers write the fields in the order of their keys, as the codec does.
// The optional methods and flag correspond to omitempty. The Append functions of msgp would take a quarter longer.
type wireWriter struct {
	b      []byte
	header int // offset of the byte that counts the fields
	fields byte
}

func beginMap(dst []byte) wireWriter { return wireWriter{b: append(dst, 0), header: len(dst)} }

func (w *wireWriter) endMap() []byte {
	const fixmap = 0x80
	w.b[w.header] = fixmap | w.fields
	return w.b
}

// key counts a field and writes its name, which has less than 32 bytes.
func (w *wireWriter) key(name string) {
	w.fields++
	w.b = append(append(w.b, 0xa0|byte(len(name))), name...)
}

func (w *wireWriter) text(key, text string) {
	w.key(key)
	switch n := len(text); {
	case n < 32:
		w.b = append(w.b, 0xa0|byte(n))
	case n <= math.MaxUint8:
		w.b = append(w.b, 0xd9, byte(n))
	case n <= math.MaxUint16:
		w.b = binary.BigEndian.AppendUint16(append(w.b, 0xda), uint16(n))
	default:
		w.b = binary.BigEndian.AppendUint32(append(w.b, 0xdb), uint32(n))
	}
	w.b = append(w.b, text...)
}

func (w *wireWriter) instant(key string, i identity.Instant) {
	w.key(key)
	switch {
	case i > math.MaxInt32 || i < math.MinInt32:
		w.b = binary.BigEndian.AppendUint64(append(w.b, 0xd3), uint64(i))
	case i > math.MaxInt16 || i < math.MinInt16:
		w.b = binary.BigEndian.AppendUint32(append(w.b, 0xd2), uint32(i))
	case i > math.MaxInt8 || i < math.MinInt8:
		w.b = binary.BigEndian.AppendUint16(append(w.b, 0xd1), uint16(i))
	case i < -32:
		w.b = append(w.b, 0xd0, byte(i))
	default:
		w.b = append(w.b, byte(i))
	}
}

func (w *wireWriter) number(key string, n uint64) {
	w.key(key)
	switch {
	case n <= math.MaxInt8:
		w.b = append(w.b, byte(n))
	case n <= math.MaxUint8:
		w.b = append(w.b, 0xcc, byte(n))
	case n <= math.MaxUint16:
		w.b = binary.BigEndian.AppendUint16(append(w.b, 0xcd), uint16(n))
	case n <= math.MaxUint32:
		w.b = binary.BigEndian.AppendUint32(append(w.b, 0xce), uint32(n))
	default:
		w.b = binary.BigEndian.AppendUint64(append(w.b, 0xcf), n)
	}
}

func (w *wireWriter) optionalText(key, text string) {
	if text != "" {
		w.text(key, text)
	}
}

func (w *wireWriter) optionalInstant(key string, i identity.Instant) {
	if i != 0 {
		w.instant(key, i)
	}
}

// optionalBytes writes at most 255 bytes.
func (w *wireWriter) optionalBytes(key string, data []byte) {
	if len(data) > 0 {
		w.key(key)
		w.b = append(append(w.b, 0xc4, byte(len(data))), data...)
	}
}

func (w *wireWriter) flag(key string, set bool) {
	if set {
		w.key(key)
		w.b = append(w.b, 0xc3)
	}
}

// wireReader reads values until the first failure. Texts and bytes are slices of the input.
type wireReader struct {
	b      []byte
	failed bool
}

func (r *wireReader) fail() { r.failed, r.b = true, nil }

func (r *wireReader) advance(rest []byte, err error) {
	if r.b = rest; err != nil {
		r.fail()
	}
}

// keyAfter reads the next key. It fails for a key that is repeated or out of order.
func (r *wireReader) keyAfter(last []byte) []byte {
	key := r.text()
	if string(key) <= string(last) {
		r.fail()
	}
	return key
}

func (r *wireReader) fields() uint32 {
	v, rest, err := msgp.ReadMapHeaderBytes(r.b)
	r.advance(rest, err)
	return v
}

func (r *wireReader) text() []byte {
	v, rest, err := msgp.ReadStringZC(r.b)
	r.advance(rest, err)
	return v
}

func (r *wireReader) binary() []byte {
	v, rest, err := msgp.ReadBytesZC(r.b)
	r.advance(rest, err)
	return v
}

func (r *wireReader) instant() identity.Instant {
	v, rest, err := msgp.ReadInt64Bytes(r.b)
	r.advance(rest, err)
	return identity.Instant(v)
}

func (r *wireReader) uint64() uint64 {
	v, rest, err := msgp.ReadUint64Bytes(r.b)
	r.advance(rest, err)
	return v
}

func (r *wireReader) uint8() uint8 {
	v, rest, err := msgp.ReadUint8Bytes(r.b)
	r.advance(rest, err)
	return v
}

func (r *wireReader) bool() bool {
	v, rest, err := msgp.ReadBoolBytes(r.b)
	r.advance(rest, err)
	return v
}
