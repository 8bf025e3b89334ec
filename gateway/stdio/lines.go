package stdio

import (
	"bufio"
	"bytes"
	"io"
)

const (
	readBuffer = 64 << 10
	tailBytes  = 2 << 10 // enough for the longest id
)

// line is one message. If it is too long, data has only its start, and tail has its end.
type line struct{ data, tail []byte }

// readLines passes on each line that is not blank, until the input ends or handle returns false.
func readLines(source io.Reader, limit int, handle func(line) bool) {
	r := bufio.NewReaderSize(source, readBuffer)
	for {
		l, err := readLine(r, limit)
		if l.data = bytes.Trim(l.data, " \t\r\n"); len(l.data) > 0 && !handle(l) || err != nil {
			return
		}
	}
}

func readLine(r *bufio.Reader, limit int) (l line, err error) {
	for err = bufio.ErrBufferFull; err == bufio.ErrBufferFull; {
		var part []byte
		if part, err = r.ReadSlice('\n'); l.tail != nil {
			l.tail = append(l.tail[max(0, len(l.tail)-tailBytes):], part...)
		} else if l.data = append(l.data, part...); len(bytes.TrimSuffix(l.data, []byte("\n"))) > limit {
			l.tail = bytes.Clone(l.data[max(0, len(l.data)-tailBytes):])
		}
	}
	return l, err
}
