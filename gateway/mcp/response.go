package mcp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/deputy-id/deputy/gateway/guard"
)

func (h *handler) newBuffer(ctx context.Context, caller *guard.Caller, source io.Reader) *buffer {
	return &buffer{ctx: ctx, source: source, route: h.route, caller: caller, limit: int(max(h.maxBody, DefaultMaxMessage))}
}

// inspect seals the session id of the server's response, and filters its body.
func (x *exchange) inspect(response *http.Response) error {
	h := response.Header
	if response.StatusCode/100 == 3 { // Location may repeat a key from the upstream's query
		return guard.Refuse(http.StatusBadGateway, guard.CodeToolError,
			"the MCP server sent a redirect (%d); an operator must set the route's upstream to the final address, which often differs by a trailing slash", response.StatusCode)
	}
	if isEncoded(h) {
		return badReply("is compressed, although the gateway did not accept that")
	}
	switch session := h.Get(headerSession); {
	case session == "" || x.message.modern():
		delete(h, headerSession)
	case session == x.peer.Session:
		h[headerSession] = x.request.Header[headerSession]
	case x.peer.OpensURLs || x.message.DeclaresURLs():
		h.Set(headerSession, x.seal(x.peer.Caller, sealURLSession, session))
	default:
		h.Set(headerSession, x.seal(x.peer.Caller, sealSession, session))
	}
	x.in = x.newBuffer(x.call.Context(), x.peer.Caller, response.Body)
	if isEventStream(h) {
		h.Set("Content-Type", typeEvents)
		h.Del("Content-Length")
		response.Body, response.ContentLength = &eventFilter{exchange: x, events: eventReader{buffer: x.in}}, -1
		return nil
	}
	body, err := x.in.readAll(response.ContentLength)
	if err != nil {
		return err
	}
	if filtered, ok := x.receive(body); ok {
		body = filtered
	} else if response.StatusCode == http.StatusOK && x.message.IsRequest() {
		return badReply("is not a JSON-RPC message")
	}
	if response.ContentLength != int64(len(body)) {
		h.Set("Content-Length", strconv.Itoa(len(body)))
	}
	response.Body, response.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return nil
}

// receive filters one message of the server, and passes a response to its call.
func (x *exchange) receive(data []byte) ([]byte, bool) {
	reply, ok := ReadReply(data)
	if !ok {
		return nil, false
	}
	reply.call = x.call
	own := x.message.IsRequest() && (reply.body.present() || reply.isError) && (reply.ID == x.message.ID || x.peer.Session == "")
	if reply.Method == "" && !own { // a resumed stream carries the response to an earlier request
		if reply.call = x.find(x.peer, reply.ID); reply.call != nil && reply.call.Stopped() {
			return nil, true
		}
	}
	data = x.Filter(x.peer.Caller, &reply)
	if reply.Method == "" && reply.call != nil {
		reply.call.Answer(&reply)
		x.answered = x.answered || own
	}
	return data, true
}

// eventFilter is the body of an event stream, as the agent receives it.
type eventFilter struct {
	*exchange
	events  eventReader
	pending net.Buffers
}

func (f *eventFilter) Read(p []byte) (int, error) {
	for len(f.pending) == 0 {
		f.delivered = f.answered // the proxy reads again only after it has written
		f.agent.keepAlive()
		e, err := f.events.next()
		if err == io.EOF && f.message.IsRequest() && !f.message.Listens() && !f.answered && !f.resumable.Load() && !f.call.state().settled {
			err = badReply("ended before the result")
		}
		if err == nil {
			err = f.queue(e)
		}
		if err != nil {
			f.problem, _ = errors.AsType[*guard.Refusal](err)
			return 0, err
		}
	}
	n, _ := f.pending.Read(p) // its EOF is only the end of the event
	return n, nil
}

func (f *eventFilter) queue(e event) error {
	if e.data == nil && e.id == nil {
		f.pending = append(f.pending, e.raw)
		return nil
	}
	head := e.other
	if len(e.id) > 0 && !f.message.modern() { // servers share one event store among sessions, so an id gives access to a stream
		head = slices.Concat(head, []byte("id: "+f.seal(f.peer.Caller, sealEvent, string(e.id))+"\n"))
		f.resumable.Store(true)
	}
	for message := range Split(e.data) {
		if kind := valueOf(message).kind(); kind == '{' || kind == '[' {
			var ok bool
			if message, ok = f.receive(message); !ok || len(f.pending) > maxMembers {
				return badReply("contains an event that is not a JSON-RPC message")
			}
			if message == nil {
				continue
			}
		}
		f.pending = append(f.pending, head, []byte("data: "), message, []byte("\n\n"))
	}
	return nil
}

func (f *eventFilter) Close() error {
	f.agent.endKeepAlive()
	return nil
}

// lastEvent explains the early end of a stream.
func (x *exchange) lastEvent(why *guard.Refusal) (event []byte, final bool) {
	frame := func(data []byte) []byte { return slices.Concat([]byte("event: message\ndata: "), data, []byte("\n\n")) }
	switch why = cmp.Or(x.call.Ended(), x.problem, why); {
	case x.delivered:
		return nil, true
	case x.resumable.Load() && x.call.Ended() == nil && x.problem == nil: // the connection broke, and the client resumes the stream
		return nil, false
	case x.message.IsRequest():
		x.resumable.Store(false)
		return frame(Refused(why).Response(x.message)), true
	}
	return frame(Refused(why).notification()), why.Code == guard.CodeExpired || why.Code == guard.CodeShutdown || why.Code == guard.CodeTimeout
}
