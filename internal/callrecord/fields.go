package callrecord

import "encoding/binary"

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func appendList[T ~string](b []byte, list []T) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, text := range list {
		b = appendText(b, string(text))
	}
	return b
}

// reader reads fields. After its first failure, it returns zero values.
type reader struct {
	rest   string
	failed bool
}

func (r *reader) fail() { r.rest, r.failed = "", true }

func (r *reader) number() (n uint64) {
	for i := range min(len(r.rest), binary.MaxVarintLen64) {
		n |= uint64(r.rest[i]&0x7f) << (7 * i)
		if r.rest[i] < 0x80 {
			r.rest = r.rest[i+1:]
			return n
		}
	}
	r.fail()
	return 0
}

func (r *reader) text() (text string) {
	n := r.number()
	if n > uint64(len(r.rest)) {
		r.fail()
		return ""
	}
	text, r.rest = r.rest[:n], r.rest[n:]
	return text
}

func readList[T ~string](r *reader) []T {
	n := r.number()
	if n > uint64(min(maxList, len(r.rest))) {
		r.fail()
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = T(r.text())
	}
	return list
}

func (r *reader) end() error {
	if r.failed || r.rest != "" {
		return ErrMalformed
	}
	return nil
}
