package guard

import (
	"errors"
	"io"
	"net/http"
	"os"

	"github.com/deputy-id/deputy/identity"
)

// firstBuffer is the initial size for a body of unknown length.
const firstBuffer = 4 << 10

// ReadBody reads a whole request body of at most limit bytes, so that the tool receives exactly the bytes that were checked.
// After a success, call Release(caller, cap(body)).
func (r *Route) ReadBody(caller *Caller, request *http.Request, limit int64) ([]byte, *Refusal) {
	size := request.ContentLength + 1 // the extra byte lets Read report the end
	switch {
	case request.ContentLength == 0:
		return nil, nil
	case request.ContentLength > limit:
		return nil, tooLarge(limit)
	case request.ContentLength < 0:
		size = firstBuffer
	}
	var body []byte
	var refusal *Refusal
	for refusal == nil {
		if len(body) == cap(body) {
			size = min(size, limit+1)
			if refusal = r.Reserve(caller, int(size)-cap(body)); refusal != nil {
				break
			}
			body, size = append(make([]byte, 0, size), body...), 2*size
		}
		n, err := request.Body.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		switch {
		case int64(len(body)) > limit:
			refusal = tooLarge(limit)
		case err == io.EOF:
			return body, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			refusal = Refuse(http.StatusRequestTimeout, identity.CodeRequestTimeout, "the body did not arrive in time; send the request again")
		case err != nil:
			refusal = Invalid("the body is incomplete or its chunks are malformed; send the request again")
		}
	}
	r.Release(caller, cap(body))
	return nil, refusal
}

func tooLarge(limit int64) *Refusal {
	return Refuse(http.StatusRequestEntityTooLarge, identity.CodeTooLarge, "the body exceeds %d bytes; send less, or raise limits.body_kib at the gateway", limit)
}
