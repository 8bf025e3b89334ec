package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// outcome is the typed result of a request. The handler, the fence and the audit record work on it, and respond encodes
// it once.
type outcome struct {
	index   uint64            // of the write in the log, or of the state that was read
	handles []identity.Handle // that the write has revoked
	status  int               // 0: the handler has written the response itself
	body    any               // a wire type; nil: no body
	created string            // path of the new object

	fence   fenceState
	receipt string       // the summary of a stop's receipt, for the audit record
	denied  *wire.Denied // how far this node's deny came before the commit

	relayed *reply // the leader's response to a forwarded write, which the leader has encoded
}

// fenceState says what became of the fence that a client waits for.
type fenceState uint8

const (
	fenceNotRequested fenceState = iota
	fenceComplete
	fenceIncomplete
	fenceInterrupted // the write is committed, and leadership changed before the fence was complete
)

func (o *outcome) succeeded() bool { return o.status < fasthttp.StatusMultipleChoices }

// refusal is the code with which the leader has refused a forwarded write, or "".
func (o *outcome) refusal() identity.Code {
	if o.relayed == nil || o.succeeded() {
		return ""
	}
	return o.relayed.code
}

// stopAnswer is a response that reports the progress of a stop.
type stopAnswer interface{ Progress() *wire.Stop }

// Answer responds with a wire type as JSON, or without a body if v is nil.
func (c *Call) Answer(status int, v any) error {
	if c.route.Kind == KindRead {
		return c.send(status, EncodeJSON(v)) // its size may still refuse it
	}
	c.outcome.status, c.outcome.body = status, v
	return nil
}

// AnswerStop responds to a committed stop. The fence adds its progress later. A nil answer is an empty 200.
func (c *Call) AnswerStop(answer stopAnswer, handles []identity.Handle) error {
	if answer != nil {
		answer.Progress().Committed = true
	}
	c.outcome.handles = handles
	return c.Answer(fasthttp.StatusOK, answer)
}

// Created responds with 201 and the location of the new object.
func (c *Call) Created(location, id string, v any) error {
	c.outcome.created = location + "/" + url.PathEscape(id)
	return c.Answer(fasthttp.StatusCreated, v)
}

// SetIndex sets the log index that the response reports.
func (c *Call) SetIndex(index uint64) { c.outcome.index = index }

// Appender is a response that encodes itself as JSON, for routes where reflection would show in a profile.
type Appender interface{ AppendJSON(dst []byte) []byte }

// respond encodes the outcome.
func (c *Call) respond() {
	o, response := &c.outcome, &c.ctx.Response
	c.showIndex()
	switch {
	case o.status == 0:
		return
	case o.relayed != nil:
		c.relay()
		return
	case o.fence != fenceNotRequested:
		response.Header.Set(wire.HeaderFenced, strconv.FormatBool(o.fence == fenceComplete))
	}
	if o.created != "" {
		response.Header.Set(fasthttp.HeaderLocation, c.mount()+o.created)
	}
	c.setStatus(o.status)
	switch body := o.body.(type) {
	case nil:
		NoStore(response, o.status)
	case Appender:
		c.Buf = body.AppendJSON(c.Buf[:0])
		response.SetBody(c.Buf)
	case stopAnswer:
		body.Progress().Denied = o.denied
		response.SetBodyRaw(EncodeJSON(body))
	default:
		response.SetBodyRaw(EncodeJSON(body))
	}
}

func (c *Call) showIndex() {
	if c.outcome.index != 0 {
		var text [20]byte
		c.ctx.Response.Header.SetCanonical(headerIndex, strconv.AppendUint(text[:0], c.outcome.index, 10))
	}
}

// relay passes the leader's response on. The leader does not know of this node's deny, so relay appends that member.
func (c *Call) relay() {
	o, response := &c.outcome, &c.ctx.Response
	response.SetStatusCode(o.status)
	for _, h := range o.relayed.headers {
		response.Header.Set(h.name, h.value)
	}
	body := o.relayed.body
	if end := bytes.LastIndexByte(body, '}'); o.denied != nil && end > 0 {
		body = slices.Concat(body[:end], []byte(`,"denied":`), bytes.TrimSpace(EncodeJSON(o.denied)), body[end:])
	}
	response.SetBodyRaw(body)
}

const ContentTypeJSON = "application/json"

// Headers of the hot path, in their canonical spelling and as bytes, which fasthttp looks up without
// normalizing them first.
var (
	headerCacheControl = []byte(fasthttp.HeaderCacheControl)
	headerETag         = []byte("Etag") // as fasthttp spells it
	headerIndex        = []byte(wire.HeaderIndex)
	headerPragma       = []byte(fasthttp.HeaderPragma)
	headerTraceparent  = []byte("Traceparent")
	headerRequestID    = []byte(wire.HeaderRequestID)

	valueNoCache      = []byte("no-cache")
	HeaderApplication = []byte(wire.HeaderApplication)
	HeaderAgent       = []byte(wire.HeaderAgent)
	HeaderUser        = []byte(wire.HeaderUser)
	HeaderSession     = []byte(wire.HeaderSession)
	HeaderScope       = []byte(wire.HeaderScope)

	valueNoStore = []byte("no-store")
	valueJSON    = []byte(ContentTypeJSON)
)

// EncodeJSON writes an answer. The types are ours, so it fails only on a bug.
func EncodeJSON(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(fmt.Sprintf("BUG: an answer of type %T does not marshal: %v", v, err))
	}
	return bytes.TrimSuffix(b.Bytes(), []byte{'\n'})
}

// AppendJSONString appends text as a JSON string. Claims need no escapes, so they are copied in one piece.
func AppendJSONString[T ~string](dst []byte, text T) []byte {
	dst = append(dst, '"')
	plain := 0 // text[plain:i] needs no escape
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		dst = append(dst, text[plain:i]...)
		plain = i + 1
		if c < ' ' {
			const digits = "0123456789abcdef"
			dst = append(dst, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
		} else {
			dst = append(dst, '\\', c)
		}
	}
	return append(append(dst, text[plain:]...), '"')
}

// SetCommitted says where the log has what the cluster was asked for.
func (c *Call) SetCommitted(index uint64) {
	c.settled = true
	c.SetIndex(index)
}

// NoStore prepares an answer that no cache may keep (RFC 6749 section 5.1).
func NoStore(r *fasthttp.Response, status int) {
	r.SetStatusCode(status)
	r.Header.SetContentTypeBytes(valueJSON)
	r.Header.SetCanonical(headerCacheControl, valueNoStore)
	r.Header.SetCanonical(headerPragma, valueNoCache)
}

// InstantLayout is how identity.Instant writes itself.
const InstantLayout = "2006-01-02T15:04:05.000Z07:00"

// setStatus sets the status and headers of a JSON response.
func (c *Call) setStatus(status int) {
	c.ctx.Response.SetStatusCode(status)
	c.ctx.Response.Header.SetContentType(ContentTypeJSON)
	c.ctx.Response.Header.SetCanonical(headerCacheControl, valueNoStore)
}
