package load

import (
	"bytes"
	"errors"
	"strconv"
)

// errResponse means that a response lacks an HTTP/1.1 status line or a Content-Length. Deputy and the ceilings send both.
var errResponse = errors.New("response is not HTTP/1.1 with a Content-Length")

// MaxResponseBytes bounds one response, head and body. A token response has about a kilobyte.
const MaxResponseBytes = 64 << 10

// Response is valid until the next request on its connection.
type Response struct {
	Status     int
	Head, Body []byte
	close      bool
}

// parseResponse reads exactly one response. It parses only what the generator needs, to stay cheaper than the servers.
func parseResponse(buffer []byte) (_ Response, complete bool, _ error) {
	_, body, found := bytes.Cut(buffer, []byte("\r\n\r\n"))
	if !found && len(buffer) < MaxResponseBytes {
		return Response{}, false, nil
	}
	head := buffer[:len(buffer)-len(body)]
	code, isHTTP := bytes.CutPrefix(head, []byte("HTTP/1.1 "))
	_, digits, _ := bytes.Cut(head, []byte("\r\nContent-Length: ")) // as fasthttp and net/http spell it
	digits, _, _ = bytes.Cut(digits, []byte("\r"))
	// The conversions do not escape, so they do not allocate.
	status, statusErr := strconv.Atoi(string(code[:3]))
	length, lengthErr := strconv.Atoi(string(digits))
	switch {
	case !found, !isHTTP, statusErr != nil, status < 100, lengthErr != nil, length > MaxResponseBytes-len(head), len(body) > length:
		return Response{}, false, errResponse
	case len(body) < length:
		return Response{}, false, nil
	}
	return Response{Status: status, Head: head, Body: body, close: bytes.Contains(head, []byte("\r\nConnection: close"))}, true, nil
}
