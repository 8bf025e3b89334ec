package api

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// envelope carries a client's write from the node it was sent to, to the leader. It holds the client's own
// credential and body, so that the leader authenticates the client as if it had asked there; what the origin
// adds is only what a retry must not change.
type envelope struct {
	method, uri string
	source      netip.Addr
	command     fsm.CommandID // drawn once at the origin and kept through retries
	seed        [32]byte      // of the ids and secrets that the write makes, for the same reason
	patience    time.Duration // how long the client still waits for a fence; 0: it does not ask for one
	headers     []header
	body        []byte

	reply reply // filled in at the leader
}

type header struct{ name, value string }

// acceptsIndexed asks for a reply that carries its log index as a number. An older leader ignores it.
func acceptsIndexed() header { return header{"X-Deputy-Reply", "indexed"} }

// forwardedHeaders are what a route may look at; nothing else is passed on.
var forwardedHeaders = []string{
	fasthttp.HeaderAuthorization, fasthttp.HeaderContentType,
	wire.HeaderRequestID, wire.HeaderIdempotencyKey, wire.HeaderIndex, fasthttp.HeaderIfMatch,
}

// answeredHeaders are what a leader's answer brings back.
var answeredHeaders = []string{
	fasthttp.HeaderContentType, fasthttp.HeaderLocation, fasthttp.HeaderCacheControl, fasthttp.HeaderWWWAuthenticate,
	fasthttp.HeaderAllow, fasthttp.HeaderRetryAfter, wire.HeaderIndex, wire.HeaderFresh, wire.HeaderFenced,
	fasthttp.HeaderETag, wire.HeaderReplayed, wire.HeaderWarning,
}

const (
	envelopeVersion = 3
	indexedVersion  = 4
	// maxEnvelope bounds both directions: a body, the headers, and room for their lengths.
	maxEnvelope = maxBody + 2*readBufferSize
	// maxEnvelopeHeaders bounds the list of headers in either direction.
	maxEnvelopeHeaders = 16
)

var errEnvelope = errors.New("the forwarded message is not well-formed")

func (e *envelope) encode() []byte {
	b := make([]byte, 0, len(e.body)+len(e.uri)+1024)
	b = append(b, envelopeVersion)
	b = appendField(b, e.method)
	b = appendField(b, e.uri)
	source, _ := e.source.MarshalBinary() // an Addr always marshals
	b = appendField(b, source)
	b = append(b, e.command[:]...)
	b = append(b, e.seed[:]...)
	b = binary.AppendUvarint(b, uint64(e.patience.Milliseconds()))
	b = appendHeaders(b, e.headers)
	return appendField(b, e.body)
}

func decodeEnvelope(data []byte) (*envelope, error) {
	if len(data) > maxEnvelope {
		return nil, errEnvelope
	}
	r := fieldReader{rest: data}
	if r.version() {
		return nil, errEnvelope
	}
	e := &envelope{method: string(r.field()), uri: string(r.field())}
	if err := e.source.UnmarshalBinary(r.field()); err != nil {
		return nil, fmt.Errorf("%w: %w", errEnvelope, err)
	}
	copy(e.command[:], r.bytes(len(e.command)))
	copy(e.seed[:], r.bytes(len(e.seed)))
	patience := r.uvarint()
	if patience > maxTimeout*1000 {
		return nil, errEnvelope
	}
	e.patience = time.Duration(patience) * time.Millisecond
	e.headers = r.headers()
	e.body = r.field()
	if r.bad || len(r.rest) > 0 {
		return nil, errEnvelope
	}
	return e, nil
}

// reply is the leader's answer to an envelope. Code is the error's code, so that the origin knows what may be
// tried again without reading the body.
type reply struct {
	indexed bool
	index   uint64
	status  int
	decided bool // the log has spoken, not only the leader's view of it
	code    identity.Code
	headers []header
	body    []byte
	receipt string // optional; only a cluster of format 2 has gateways
}

func (p *reply) encode() []byte {
	b := make([]byte, 0, len(p.body)+512)
	b = append(b, versionOf(p.indexed))
	b = binary.AppendUvarint(b, uint64(p.status))
	b = append(b, 0)
	if p.decided {
		b[len(b)-1] = 1
	}
	b = appendField(b, p.code)
	b = appendHeaders(b, p.headers)
	b = appendField(b, p.body)
	if p.indexed {
		b = binary.AppendUvarint(b, p.index)
		if p.receipt != "" {
			b = appendField(b, p.receipt)
		}
	}
	return b
}

func (p *reply) header(name string) string {
	for _, h := range p.headers {
		if h.name == name {
			return h.value
		}
	}
	return ""
}

func versionOf(indexed bool) byte {
	if indexed {
		return indexedVersion
	}
	return envelopeVersion
}

func (r *fieldReader) version() (indexed bool) {
	version := r.bytes(1)
	r.bad = r.bad || version[0] != envelopeVersion && version[0] != indexedVersion
	return !r.bad && version[0] == indexedVersion
}

func decodeReply(data []byte) (*reply, error) {
	r := fieldReader{rest: data}
	p := &reply{indexed: r.version(), status: int(r.uvarint()), decided: r.uvarint() == 1, code: identity.Code(r.field()), headers: r.headers(), body: r.field()}
	if p.indexed {
		p.index = r.uvarint()
		if len(r.rest) > 0 {
			p.receipt = string(r.field())
			r.bad = r.bad || p.receipt == ""
		}
	} else { // from an older leader
		p.index, _ = strconv.ParseUint(p.header(wire.HeaderIndex), 10, 64)
	}
	if r.bad || len(r.rest) > 0 || p.status < 200 || p.status > 599 {
		return nil, errEnvelope
	}
	return p, nil
}

func appendField[T ~string | ~[]byte](b []byte, field T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

func appendHeaders(b []byte, headers []header) []byte {
	b = binary.AppendUvarint(b, uint64(len(headers)))
	for _, h := range headers {
		b = appendField(appendField(b, h.name), h.value)
	}
	return b
}

// fieldReader takes length-prefixed fields off a message. Once something is wrong it stays bad and gives empty
// fields, so that the check comes once, at the end.
type fieldReader struct {
	rest []byte
	bad  bool
}

func (r *fieldReader) uvarint() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.bad, r.rest = true, nil
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *fieldReader) bytes(n int) []byte {
	if n > len(r.rest) {
		r.bad, r.rest = true, nil
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *fieldReader) field() []byte {
	n := r.uvarint()
	if n > uint64(len(r.rest)) {
		r.bad, r.rest = true, nil
		return nil
	}
	return r.bytes(int(n))
}

func (r *fieldReader) headers() []header {
	n := r.uvarint()
	if n > maxEnvelopeHeaders {
		r.bad, r.rest = true, nil
		return nil
	}
	var headers []header
	for range n {
		headers = append(headers, header{string(r.field()), string(r.field())})
	}
	return headers
}
