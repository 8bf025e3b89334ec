package api

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/identity"
)

// PageHandler serves a web page. The transport calls this API as the browser's connection would, without a credential.
// The cluster's public URLs begin with the issuer, and the request's path is relative to them.
type PageHandler func(w http.ResponseWriter, r *http.Request, transport http.RoundTripper, publicURLs []string)

const (
	consentPagePath = "/oauth2/authorize"

	// maxLocalStream bounds a streamed response to a page, which gets it in one piece.
	maxLocalStream = 32 << 20
)

// orPage serves pages, and passes other requests to next. It wraps no route that mints or checks tokens.
func (a *API) orPage(next fasthttp.RequestHandler) fasthttp.RequestHandler {
	if a.Pages == nil {
		return next
	}
	return func(ctx *fasthttp.RequestCtx) {
		if !a.isPage(ctx) || ctx.Request.MayContinue() || checkFraming(&ctx.Request) != nil {
			next(ctx)
			return
		}
		// The page gets copies, because fasthttp reuses its buffers.
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(ctx.Request.Header.Header())))
		if err != nil {
			a.refuseUnparsed(ctx, err)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(bytes.Clone(ctx.PostBody())))
		if mount, ok := ctx.UserValue(mountKey).(string); ok {
			r.URL.RawPath, r.URL.Path = strings.TrimPrefix(r.URL.EscapedPath(), mount), string(ctx.Path())
		}
		settings := a.FSM.View().Settings()
		w := &pageWriter{RequestCtx: ctx, header: http.Header{}}
		a.Pages(w, r, &localTransport{a, ctx.RemoteAddr(), r}, append([]string{settings.Issuer}, settings.ExternalURLs...))
		for name, values := range w.header {
			for _, value := range values {
				ctx.Response.Header.Add(name, value)
			}
		}
	}
}

func (a *API) isPage(ctx *fasthttp.RequestCtx) bool {
	switch path := string(ctx.Path()); path {
	case "/": // programs still get a problem document
		return bytes.Contains(ctx.Request.Header.Peek(fasthttp.HeaderAccept), []byte(MediaHTML))
	case consentPagePath: // a node without a lease may not know the format yet
		return a.Freshness.Lease() == 0 || a.FSM.View().Format() >= 2
	default:
		return strings.HasPrefix(path+"/", "/console/")
	}
}

type pageWriter struct {
	*fasthttp.RequestCtx
	header http.Header
}

func (w *pageWriter) Header() http.Header    { return w.header }
func (w *pageWriter) WriteHeader(status int) { w.SetStatusCode(status) }

// localTransport calls the API in process. It keeps the browser's address, Host and proxy headers, so policies, audit records
// and the guards of the demo's sign-in see the real client.
type localTransport struct {
	api     *API
	peer    net.Addr
	browser *http.Request
}

// pageOnlyHeaders are prefixes of the browser's headers that must not affect an API call.
var pageOnlyHeaders = []string{
	"Accept", "Authorization", "Connection", "Content-", "Cookie", "Dpop", "Idempotency-Key", "If-", "Last-Event-Id", "Range", "X-Deputy-",
}

func (t *localTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	var ctx fasthttp.RequestCtx
	ctx.Init(&fasthttp.Request{}, t.peer, nil)
	if r.Body != nil {
		defer r.Body.Close()
		if _, err := io.Copy(ctx.Request.BodyWriter(), r.Body); err != nil {
			return nil, err
		}
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	h := &ctx.Request.Header
	h.SetMethod(r.Method)
	h.SetRequestURI(r.URL.RequestURI())
	h.SetHost(t.browser.Host)
	h.SetContentLength(len(ctx.Request.Body()))
	for name, values := range t.browser.Header {
		if !slices.ContainsFunc(pageOnlyHeaders, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			for _, value := range values {
				h.Add(name, value)
			}
		}
	}
	for name := range r.Header {
		h.Set(name, r.Header.Get(name))
	}
	t.api.router.Handler(&ctx)

	body, err := wholeBody(&ctx.Response)
	if err != nil {
		return nil, fmt.Errorf("reading the response: %w", err)
	}
	response := &http.Response{StatusCode: ctx.Response.StatusCode(), Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(body)), Request: r}
	for name, value := range ctx.Response.Header.All() {
		response.Header.Add(string(name), string(value))
	}
	return response, nil
}

func wholeBody(response *fasthttp.Response) ([]byte, error) {
	if !response.IsBodyStream() {
		return response.Body(), nil
	}
	defer func() { _ = response.CloseBodyStream() }()
	if bytes.HasPrefix(response.Header.ContentType(), []byte("text/event-stream")) {
		return nil, identity.Errorf(identity.CodeInternal, "a page cannot follow an event stream")
	}
	body, err := io.ReadAll(io.LimitReader(response.BodyStream(), maxLocalStream+1))
	if len(body) > maxLocalStream {
		return nil, identity.Errorf(identity.CodeTooLarge, "the response is too large for a page").WithHint("use the command line")
	}
	return body, err
}
