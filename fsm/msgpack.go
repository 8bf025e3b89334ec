package fsm

import (
	"github.com/tinylib/msgp/msgp"

	"github.com/deputy-id/deputy/identity"
)

// Command headers, delegations and revocations are too frequent for the reflecting codec, which takes five to ten times as
// long. The types here write exactly the codec's bytes. If reading meets anything unexpected, the codec reads the value
// instead and reports the error. FuzzQuickReading compares the two.

// wireWriter appends a map of at most 15 fields. Callers write the fields in the order of their keys, as the codec does.
// The optional methods and flag correspond to omitempty.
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

// key counts a field and writes its name.
func (w *wireWriter) key(name string) {
	w.fields++
	w.short(name)
}

// short writes a text of less than 32 bytes. Unlike msgp.AppendString it is inlined, and most texts are this short.
func (w *wireWriter) short(text string) {
	const fixstr = 0xa0
	w.b = append(w.b, fixstr|byte(len(text)))
	w.b = append(w.b, text...)
}

func (w *wireWriter) text(key, text string) {
	w.key(key)
	if len(text) < 32 {
		w.short(text)
		return
	}
	w.b = msgp.AppendString(w.b, text)
}

func (w *wireWriter) instant(key string, i identity.Instant) {
	w.key(key)
	w.b = msgp.AppendInt64(w.b, int64(i))
}

func (w *wireWriter) number(key string, n uint64) {
	w.key(key)
	w.b = msgp.AppendUint64(w.b, n)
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

func (w *wireWriter) optionalBytes(key string, data []byte) {
	if len(data) > 0 {
		w.key(key)
		w.b = msgp.AppendBytes(w.b, data)
	}
}

func (w *wireWriter) flag(key string, set bool) {
	if set {
		w.key(key)
		w.b = msgp.AppendBool(w.b, true)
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
