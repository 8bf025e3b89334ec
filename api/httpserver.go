package api

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/identity"
)

const (
	readBufferSize = 16 << 10 // bounds a request's headers: a DPoP proof and a JWT go together in 4 KiB no more
	defaultRead    = 10 * time.Second
	defaultWrite   = 30 * time.Second
	defaultIdle    = 120 * time.Second

	// arrivalGrace is how long a request that has begun to arrive may still take once the server shuts down.
	arrivalGrace = time.Second
	// hurryEvery is how often the connections are told so: fasthttp sets deadlines of its own meanwhile.
	hurryEvery = 50 * time.Millisecond
)

// HTTPServer serves the public surface with every limit and timeout set.
type HTTPServer struct {
	http  *fasthttp.Server
	conns connections
}

// provenKey marks the first request of a connection where its caller has proved to be one.
const provenKey = "deputy-proven"

// Server makes an HTTP server. The caller serves listeners with it and shuts it down.
func (a *API) Server() *HTTPServer {
	s := &HTTPServer{conns: connections{open: map[net.Conn]*connection{}}}
	s.http = &fasthttp.Server{
		Handler:                       s.introduced(a.receive),
		HeaderReceived:                configureRequest,
		ExpectHandler:                 a.expectation,
		ErrorHandler:                  s.refuse(a.refuseUnparsed),
		ConnState:                     s.conns.track,
		Logger:                        quietLogger{a.Logger},
		Concurrency:                   a.Limits.Connections,
		ReadBufferSize:                readBufferSize,
		WriteBufferSize:               4 << 10,
		ReadTimeout:                   orDefault(a.Limits.ReadTimeout, defaultRead),
		WriteTimeout:                  orDefault(a.Limits.WriteTimeout, defaultWrite),
		IdleTimeout:                   orDefault(a.Limits.IdleTimeout, defaultIdle),
		MaxConnsPerIP:                 a.Limits.ConnectionsPerAddress,
		MaxRequestBodySize:            maxBody,
		TCPKeepalive:                  true,
		DisablePreParseMultipartForm:  true,
		SecureErrorLogMessage:         true,
		NoDefaultServerHeader:         true,
		NoDefaultContentType:          true,
		LazyRequestTime:               true,
		CloseOnShutdown:               true,
		MaxIdleWorkerDuration:         10 * time.Second,
		DisableHeaderNamesNormalizing: false,
	}
	return s
}

// Serve accepts connections until the listener is closed or the server is shut down.
func (s *HTTPServer) Serve(l net.Listener) error { return s.http.Serve(l) }

// ShutdownWithContext closes the listeners and the idle connections, lets the requests that are being served
// end, and returns when all is closed or ctx ends. Only a request that has not wholly arrived is cut short:
// fasthttp would wait for it, or for the first byte of a connection that sends none, as long as ReadTimeout.
func (s *HTTPServer) ShutdownWithContext(ctx context.Context) error {
	ended := make(chan error, 1)
	go func() { ended <- s.http.ShutdownWithContext(ctx) }()
	deadline := time.Now().Add(arrivalGrace)
	again := time.NewTicker(hurryEvery)
	defer again.Stop()
	for {
		s.conns.hurry(deadline)
		select {
		case err := <-ended:
			return err
		case <-again.C:
		}
	}
}

// CloseIdle closes up to n connections that wait for a request, anonymous ones first. It returns at once.
func (s *HTTPServer) CloseIdle(n int) { s.conns.closeIdle(n) }

// introduced notes whether a connection's first request was authenticated.
func (s *HTTPServer) introduced(serve fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		serve(ctx)
		if ctx.ConnRequestNum() == 1 && ctx.UserValue(provenKey) != nil {
			s.conns.meet(ctx.Conn())
		}
	}
}

// refuse answers a request that can't be read. A connection on which nothing was asked is closed without an answer: a client
// would take it for that to its next request.
func (s *HTTPServer) refuse(answer func(*fasthttp.RequestCtx, error)) func(*fasthttp.RequestCtx, error) {
	return func(ctx *fasthttp.RequestCtx, err error) {
		if s.conns.isSilent(ctx.Conn()) {
			_ = ctx.Conn().Close()
			return
		}
		answer(ctx, err)
	}
}

func orDefault(d, fallback time.Duration) time.Duration {
	if d <= 0 {
		return fallback
	}
	return d
}

// quietLogger takes fasthttp's lines, which are about single connections, to the debug level.
type quietLogger struct{ logger *slog.Logger }

func (q quietLogger) Printf(format string, args ...any) {
	if q.logger.Enabled(context.Background(), slog.LevelDebug) {
		q.logger.Debug("connection", "event", identity.Errorf(identity.CodeInternal, format, args...).Message)
	}
}

// unchunk ends an answer of unknown length with the connection where the client speaks HTTP/1.0, which has no chunks (RFC 9112
// section 6.1). A proxy may do so for clients of later versions, as nginx does unless told otherwise. fasthttp sends chunks to
// all of them.
func (a *API) unchunk(ctx *fasthttp.RequestCtx) {
	response := &ctx.Response
	if ctx.Request.Header.IsHTTP11() || !response.IsBodyStream() || response.Header.ContentLength() >= 0 {
		return
	}
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(conn net.Conn) {
		defer func() { _ = response.CloseBodyStream() }()
		response.Header.Del(fasthttp.HeaderTransferEncoding)
		response.Header.SetConnectionClose()
		_ = conn.SetWriteDeadline(time.Now().Add(orDefault(a.Limits.WriteTimeout, defaultWrite))) // streams set their own from then on
		if _, err := conn.Write(response.Header.Header()); err == nil && !ctx.IsHead() {
			_, _ = io.Copy(conn, response.BodyStream())
		}
	})
}

// hideBody is fasthttp's hook between a request's header and its body. Whatever becomes of the request, the
// connection can't be used for another: its body is still on it.
func hideBody(h *fasthttp.RequestHeader) fasthttp.RequestConfig {
	if h.IsPost() && takesStream(h.RequestURI()) {
		h.Set(headerHidden, strconv.Itoa(h.ContentLength()))
		h.SetContentLength(0)
		h.SetConnectionClose()
	}
	return fasthttp.RequestConfig{}
}

// takesStream reports whether a request target is the route that reads its body as it arrives.
func takesStream(target []byte) bool {
	path, _ := CutAt(target, '?')
	return strings.HasSuffix(TextOf(path), SnapshotPath) // the path of the issuer may come before it
}

// receive serves a request from the network.
func (a *API) receive(ctx *fasthttp.RequestCtx) {
	if !ctx.IsPost() || !takesStream(ctx.Request.Header.RequestURI()) {
		a.router.Handler(ctx)
		a.unchunk(ctx)
		return
	}
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(conn net.Conn) { a.serveStream(ctx, conn) })
}
