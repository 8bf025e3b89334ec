package mcp

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
)

// eventReader splits a stream of server-sent events as clients do (HTML standard, section 9.2).
type eventReader struct {
	*buffer
	afterCR bool
}

// event is valid until the next read.
type event struct {
	raw   []byte // with LF line ends, including the blank line
	data  []byte
	id    []byte
	other []byte // the remaining lines
}

func (r *eventReader) next() (event, error) {
	searched := 0
	for {
		r.data = bytes.TrimLeft(r.data, "\n")
		if end := bytes.Index(r.data[searched:], []byte("\n\n")); end >= 0 {
			return parseEvent(r.take(searched + end + 2)), nil
		}
		if bytes.HasPrefix(r.data, []byte(":")) { // a keep-alive needs no blank line
			if end := bytes.IndexByte(r.data[searched:], '\n'); end >= 0 {
				return event{raw: append(r.take(searched+end+1), '\n')}, nil
			}
		}
		known := len(r.data)
		if err := r.fill(); err == io.EOF && known > 0 {
			return event{}, io.ErrUnexpectedEOF
		} else if err != nil {
			return event{}, err
		}
		r.unifyLineEnds(known)
		searched = max(0, known-1)
	}
}

func (r *eventReader) take(n int) []byte {
	taken := r.data[:n:n]
	r.data = r.data[n:]
	return taken
}

func (r *eventReader) unifyLineEnds(from int) {
	fresh := r.data[from:]
	if !r.afterCR && bytes.IndexByte(fresh, '\r') < 0 {
		return
	}
	r.data = r.data[:from]
	for _, c := range fresh {
		if c == '\r' {
			r.data = append(r.data, '\n')
		} else if c != '\n' || !r.afterCR {
			r.data = append(r.data, c)
		}
		r.afterCR = c == '\r'
	}
}

func parseEvent(raw []byte) event {
	e := event{raw: raw}
	for line := range bytes.Lines(bytes.TrimPrefix(raw[:len(raw)-1], []byte("\ufeff"))) {
		name, text, _ := bytes.Cut(line[:len(line)-1], []byte(":"))
		switch text = bytes.TrimPrefix(text, []byte(" ")); {
		case string(name) == "id":
			e.id = text
		case string(name) != "data":
			e.other = append(e.other, line...)
		case e.data == nil:
			e.data = slices.Clip(text)
		default:
			e.data = append(append(e.data, ' '), text...) // in JSON, a space means the same as the line end
		}
	}
	return e
}

// firstResponse reads the successful response to a request of the gateway's own.
func firstResponse(in *buffer, response *http.Response) (Reply, error) {
	events, stream := eventReader{buffer: in}, isEventStream(response.Header)
	for {
		var e event
		var err error
		if stream {
			e, err = events.next()
		} else {
			e.data, err = in.readAll(response.ContentLength)
		}
		switch reply, ok := ReadReply(e.data); {
		case err != nil:
			return Reply{}, err
		case ok && reply.Method == "" && !reply.isError:
			return reply, nil
		case !stream || reply.isError:
			return Reply{}, fmt.Errorf("the server sent no result (status %d)", response.StatusCode)
		}
	}
}
