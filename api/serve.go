package api

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// maxBody bounds request bodies; bodyLimit has the exception.
const maxBody = wire.MaxBodyBytes

// bodyLimit leaves room for a gateway's call, whose arguments alone may be as large as another body.
func bodyLimit(h *fasthttp.RequestHeader) int {
	if bytes.HasSuffix(h.RequestURI(), []byte(wire.CallDecisionsPath)) { // the path of the issuer may come before it
		return wire.MaxCallBytes
	}
	return maxBody
}

// configureRequest runs when a request's header has arrived.
func configureRequest(h *fasthttp.RequestHeader) fasthttp.RequestConfig {
	config := hideBody(h)
	config.MaxRequestBodySize = bodyLimit(h)
	return config
}

// forwardedKey marks a request that another node forwarded; clients can't set user values.
const forwardedKey = "deputy-forwarded"

// serve makes a route's handler: everything that is the same for all of them.
func (a *API) serve(route *Route) fasthttp.RequestHandler {
	counted := a.metrics.of(route)
	return func(ctx *fasthttp.RequestCtx) {
		started := time.Now()
		c := a.calls.get()
		c.api, c.ctx, c.route = a, ctx, route
		c.origin, _ = ctx.UserValue(forwardedKey).(*envelope)
		a.ReadState(c)
		c.setID(c.now)
		a.guarded(c, a.serveComplete)
		a.noteHits(c)
		if c.origin != nil {
			c.leaveReply()
		}
		if route.Open {
			ctx.Response.Header.Set(fasthttp.HeaderAccessControlAllowOrigin, "*")
		}
		if ctx.ConnRequestNum() == 1 && c.caller.ID() != "" {
			ctx.SetUserValue(provenKey, true)
		}
		counted.served(ctx.Response.StatusCode(), time.Since(started))
		a.calls.put(c)
	}
}

// guarded runs the request and turns a panic into a 500: one bad request must not end the node. The stack is
// logged without a byte of the request.
func (a *API) guarded(c *Call, run func(*Call) error) {
	defer func() {
		if broken := recover(); broken != nil {
			a.Logger.Error("handler panicked", "request", string(c.id), "route", c.route.pattern(),
				"panic", fmt.Sprintf("%T", broken), "message", panicText(broken), "stack", string(debug.Stack()))
			a.fail(c, identity.Errorf(identity.CodeInternal, "handler panicked"))
		}
	}()
	if err := run(c); err != nil {
		a.fail(c, err)
		return
	}
	c.respond()
}

// serveComplete answers a request that has wholly arrived.
func (a *API) serveComplete(c *Call) error { return a.recordOutcome(c, a.holdToLease(c, a.run(c))) }

// panicText shows a panic's text only where it is one of ours or the runtime's, never a value that may hold
// parts of a request.
func panicText(broken any) string {
	switch v := broken.(type) {
	case interface {
		error
		RuntimeError()
	}:
		return v.Error()
	case string:
		if len(v) > 4 && v[:4] == "BUG:" {
			return v
		}
	}
	return ""
}

func (a *API) run(c *Call) error {
	c.source = a.sourceOf(c.ctx)
	if err := checkFraming(&c.ctx.Request); err != nil {
		c.ctx.SetConnectionClose()
		return err
	}
	if err := c.checkCoding(); err != nil {
		return err
	}
	if c.lease == 0 && a.Suspect != nil && c.route.Name != "getFreshness" {
		if err := a.Suspect(); err != nil {
			return identity.Errorf(identity.CodeNotFresh, "this node can't rely on its state").
				WithHint("ask another node; `deputy cluster status` there shows the cause and the remedy")
		}
	}
	if c.origin != nil {
		// Before the client is looked up: the view of a node that does not lead yet may lack what made, or
		// deleted, the client's credential.
		if !a.Proposer.IsLeader() {
			return ErrNoLeader()
		}
		a.ReadState(c)
	}
	if c.route.Kind == KindRead || c.route.Kind == KindWrite || c.route.Kind == KindLead {
		if err := a.Authorize(c); err != nil {
			return err
		}
	}
	if c.route.Kind != KindPublic && c.route.Kind != KindOAuth && c.ctx.QueryArgs().Len() > 0 {
		if err := c.checkQuery(); err != nil {
			return err
		}
	}
	if c.route.Kind == KindPublic {
		if err := a.admit(c); err != nil {
			return err
		}
		if _, err := a.reachIndex(c); err != nil {
			return err
		}
	}
	if c.route.Kind == KindWrite || c.route.Kind == KindLead {
		if err := a.mayChange(c); err != nil {
			return err
		}
		if err := c.checkConditions(); err != nil {
			return err
		}
	}
	if c.route.Kind == KindWrite {
		if c.origin == nil {
			if err := a.supported(c); err != nil {
				return err
			}
		}
		about := &Stop{}
		if c.route.Stops != nil && c.origin == nil {
			var err error
			if about, err = c.route.Stops(c); err != nil {
				return err
			}
		}
		return a.WriteStop(c, about, c.route.Handler)
	}
	return c.route.Handler(c)
}

// checkFraming refuses a request that has both Content-Length and Transfer-Encoding, which two servers in a
// row may cut at different places (RFC 9112 section 6.3). fasthttp accepts it, but marks the connection for
// closing, which makes the check free for all others.
func checkFraming(r *fasthttp.Request) error {
	if !r.Header.ConnectionClose() {
		return nil
	}
	raw := r.Header.RawHeaders()
	if hasHeaderLine(raw, "content-length") && hasHeaderLine(raw, "transfer-encoding") {
		return identity.Errorf(identity.CodeInvalid, "the request has both Content-Length and Transfer-Encoding")
	}
	return nil
}

func hasHeaderLine(raw []byte, name string) bool {
	for line := range bytes.Lines(raw) {
		if field, _, ok := bytes.Cut(line, []byte{':'}); ok && EqualFold(bytes.TrimSpace(field), name) {
			return true
		}
	}
	return false
}

// checkCoding refuses a body that is compressed, as none is unpacked here (RFC 9110 section 15.5.16). Some clients name the
// character set in this header.
func (c *Call) checkCoding() error {
	coding := c.ctx.Request.Header.ContentEncoding()
	if len(coding) == 0 || EqualFold(coding, "identity") || EqualFold(coding, "utf-8") {
		return nil
	}
	c.ctx.Response.Header.Set(fasthttp.HeaderAcceptEncoding, "identity")
	return identity.Errorf(identity.CodeUnsupportedMedia, "the body's Content-Encoding is %.64q", coding).
		WithHint("send the body as it is, without Content-Encoding")
}

// refuseUnparsed answers a request that fasthttp could not read.
func (a *API) refuseUnparsed(ctx *fasthttp.RequestCtx, err error) {
	var small *fasthttp.ErrSmallBuffer
	var timeout net.Error
	refusal := identity.Errorf(identity.CodeInvalid, "the request is not well-formed HTTP")
	switch {
	case errors.As(err, &small):
		refusal = identity.Errorf(identity.CodeHeadersTooLarge, "the request's headers are larger than %d bytes", readBufferSize)
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		refusal = tooLarge(bodyLimit(&ctx.Request.Header))
	case errors.As(err, &timeout) && timeout.Timeout():
		refusal = identity.Errorf(identity.CodeRequestTimeout, "the request took too long to arrive")
	}
	c := a.calls.get()
	c.api, c.ctx, c.route, c.now = a, ctx, &routeUnparsed, a.Now()
	c.setID(c.now)
	a.fail(c, refusal)
	a.metrics.of(c.route).served(ctx.Response.StatusCode(), 0)
	a.calls.put(c)
}

// Routes that answer where no route matches.
var (
	routeOptions          = Route{Method: "OPTIONS", Path: "*", Name: "options", Kind: KindPublic, Handler: answerOptions}
	routePreflight        = Route{Method: "OPTIONS", Path: "*", Name: "preflight", Kind: KindPublic, Open: true, Handler: answerPreflight}
	routeNotFound         = Route{Method: "*", Path: "not-found", Name: "notFound", Kind: KindPublic, Handler: answerNotFound}
	routeMethodNotAllowed = Route{Method: "*", Path: "method-not-allowed", Name: "methodNotAllowed", Kind: KindPublic, Handler: answerMethodNotAllowed}
	routeUnparsed         = Route{Method: "*", Path: "unparsed", Name: "unparsed", Kind: KindPublic}
)

func answerOptions(c *Call) error {
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

// answerPreflight lets a page of any origin read what is open. MCP clients send a header of their own, which browsers ask about
// first.
func answerPreflight(c *Call) error {
	h := &c.ctx.Response.Header
	h.Set(fasthttp.HeaderAllow, "GET, HEAD, OPTIONS")
	h.Set(fasthttp.HeaderAccessControlAllowMethods, "GET, HEAD")
	h.Set(fasthttp.HeaderAccessControlAllowHeaders, "*")
	h.Set(fasthttp.HeaderAccessControlMaxAge, "7200") // seconds; browsers keep it no longer
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

func answerNotFound(c *Call) error {
	return identity.Errorf(identity.CodeNotFound, "there is nothing at this path").WithHint("GET /openapi.json lists what there is")
}

func answerMethodNotAllowed(c *Call) error {
	allow := c.ctx.Response.Header.Peek(fasthttp.HeaderAllow)
	return identity.Errorf(identity.CodeMethodNotAllowed, "this path takes only %s", allow)
}
