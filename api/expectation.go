package api

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
)

// expectation answers a client that waits for leave to send its body (RFC 9110 section 10.1.1): with the refusal, where the
// headers already decide it.
func (a *API) expectation(ctx *fasthttp.RequestCtx) int {
	a.awaiting.Handler(ctx)
	status := ctx.Response.StatusCode()
	if status == fasthttp.StatusContinue {
		ctx.Response.Reset()
	}
	return status
}

// serveHeaders makes a route's handler for a request whose body has not come yet.
func (a *API) serveHeaders(route *Route) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		c := a.calls.get()
		c.api, c.ctx, c.route = a, ctx, route
		a.ReadState(c)
		c.setID(c.now)
		ctx.SetStatusCode(fasthttp.StatusContinue)
		a.guarded(c, func(c *Call) error {
			refusal := a.holdToLease(c, a.checkHeaders(c))
			if refusal == nil {
				return nil
			}
			return a.recordOutcome(c, refusal)
		})
		if status := ctx.Response.StatusCode(); status != fasthttp.StatusContinue {
			a.metrics.of(route).served(status, 0)
		}
		a.calls.put(c)
	}
}

// checkHeaders refuses what no body could make good. It uses nothing up, as all is looked at again when the body is there.
func (a *API) checkHeaders(c *Call) error {
	c.source = a.sourceOf(c.ctx)
	if err := checkFraming(&c.ctx.Request); err != nil {
		return err
	}
	if err := c.checkCoding(); err != nil {
		return err
	}
	if limit := bodyLimit(&c.ctx.Request.Header); c.ctx.Request.Header.ContentLength() > limit {
		return tooLarge(limit)
	}
	if c.route.Request != nil {
		if err := c.WantMedia(c.route.medias()...); err != nil {
			return err
		}
	}
	if c.route.Kind != KindRead && c.route.Kind != KindWrite && c.route.Kind != KindLead ||
		c.route.User || c.route.People || c.route.Path == SignInsPath || c.route.Clients || c.asApplication() {
		return nil
	}
	refusal := c.identifyToken()
	if refusal == nil {
		refusal = c.MayCall()
	}
	if refusal == nil || len(c.ctx.Request.Header.Peek(wire.HeaderIndex)) > 0 { // a newer state may know the token
		return nil
	}
	if err := a.admit(c); err != nil {
		return err
	}
	return refusal
}
