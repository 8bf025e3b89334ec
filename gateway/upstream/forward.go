package upstream

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"

	"github.com/deputy-id/deputy/gateway/guard"
)

// Exchange contains what a route adds to the agent's request. All fields are optional.
type Exchange struct {
	Path  string // decoded; it is appended to the upstream's path
	Query string // encoded; it replaces the upstream's query
	Body  []byte
	// Context, a child of the call's context, closes the connection to the tool without ending the call.
	Context context.Context
	// Header changes the request's headers, after the removal of hop-by-hop headers and before the secret is added.
	Header func(http.Header)
	// Response may change the response and replace its body. An error ends the call; a *guard.Refusal explains that to the agent.
	Response func(*http.Response) error
	// LastEvent returns the event that explains the early end of an event stream. It is written only between two events.
	// If final is true, the event answers the request and the response ends normally. Otherwise the response ends broken.
	LastEvent func(*guard.Refusal) (event []byte, final bool)
}

// Result describes a forwarded call. Pass its Outcome to Finish.
type Result struct {
	guard.Outcome
	Sent bool // the whole request has left the gateway
	// Refusal is set if the call ended before its response began. The caller must then write a response.
	Refusal *guard.Refusal
}

// forwarding is the state of one Forward. It is the transport of httputil's proxy, and the body of the tool's response.
type forwarding struct {
	*Call
	exchange *Exchange
	agent    agentWriter
	timeout  *time.Timer

	body      io.Reader
	status    int
	keepAlive bool
	complete  bool // the tool's response was read to its end
	err       error
}

// Forward sends the request and streams the response. When it returns, nothing more of the call can reach the tool.
func (c *Call) Forward(w http.ResponseWriter, r *http.Request, x *Exchange) Result {
	u := c.upstream
	if c.conn.Stale() { // the decision was slow
		c.conn.Close()
		if refusal := c.connect(c.Context()); refusal != nil {
			refusal = cmp.Or(c.Ended(), refusal)
			return Result{Outcome: guard.Outcome{Code: refusal.Code}, Refusal: refusal}
		}
	}
	f := &forwarding{Call: c, exchange: x, agent: agentWriter{ResponseWriter: w, call: c.Call}}
	f.timeout = time.AfterFunc(u.o.IdleTimeout, func() { c.Cancel(guard.ErrTimeout) })
	defer f.timeout.Stop()

	var interrupting sync.WaitGroup
	interrupting.Add(1)
	disarm := context.AfterFunc(cmp.Or(x.Context, c.Context()), func() {
		defer interrupting.Done()
		c.conn.Abort()
		f.agent.hurry()
	})
	f.proxy(r)
	intact := disarm()
	if !intact {
		interrupting.Wait()
	}
	result := Result{Sent: u.pool.Finish(c.conn, intact && f.complete && f.keepAlive)}
	f.conclude(&result)
	if !intact {
		f.agent.relax()
	}
	return result
}

func (f *forwarding) proxy(r *http.Request) {
	defer func() {
		// httputil panics if the copy of a body fails. The call still needs its last event and its outcome.
		if cause := recover(); cause != nil {
			if cause != http.ErrAbortHandler {
				f.upstream.o.Logger.Error("BUG: forwarding a call panicked", "call", f.ID, "panic", cause)
			}
			f.err = errors.Join(f.err, http.ErrAbortHandler)
		}
	}()
	proxy := httputil.ReverseProxy{
		Rewrite: f.rewrite, Transport: f, ModifyResponse: f.inspect, BufferPool: &f.upstream.buffers, ErrorLog: f.upstream.silent,
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) { f.err = err },
	}
	proxy.ServeHTTP(&f.agent, r)
}

func (f *forwarding) rewrite(p *httputil.ProxyRequest) {
	out, x := p.Out, f.exchange
	*out.URL, out.Host = *f.upstream.o.URL, ""
	if x.Path != "" {
		out.URL.Path, out.URL.RawPath = strings.TrimSuffix(out.URL.Path, "/")+x.Path, ""
	}
	if x.Query != "" {
		out.URL.RawQuery = x.Query
	}
	// The tool always gets a Content-Length, so it cannot disagree with the gateway about the end of the body.
	out.Body, out.ContentLength, out.TransferEncoding, out.Trailer = nil, int64(len(x.Body)), nil, nil
	if len(x.Body) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(x.Body))
	}
	Identify(out.Header, f.Call.Call)
	if x.Header != nil {
		x.Header(out.Header)
	}
	f.upstream.o.Secret.set(out.Header, f.secret)
}

// RoundTrip implements http.RoundTripper.
func (f *forwarding) RoundTrip(request *http.Request) (*http.Response, error) {
	if err := f.AwaitLease(); err != nil {
		return nil, err
	}
	response, err := f.conn.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	f.body, f.status, f.keepAlive, f.complete = response.Body, response.StatusCode, !response.Close, response.Body == http.NoBody
	response.Body = f
	return response, nil
}

// Read reads the tool's response.
func (f *forwarding) Read(p []byte) (int, error) {
	n, err := f.body.Read(p)
	switch err {
	case nil:
		f.timeout.Reset(f.upstream.o.IdleTimeout)
	case io.EOF:
		f.complete = true
	}
	return n, err
}

// Close does nothing, because Forward decides about the connection.
func (f *forwarding) Close() error { return nil }

func (f *forwarding) inspect(response *http.Response) error {
	if response.StatusCode == http.StatusUnauthorized { // the agent would discard its own token
		return guard.Refuse(http.StatusBadGateway, guard.CodeToolError, "the tool refused the gateway's credentials; an operator must check the route's secret_header")
	}
	f.cleanResponse(response)
	if f.exchange.Response != nil {
		if err := f.exchange.Response(response); err != nil {
			return err
		}
	}
	f.agent.expect(response)
	return f.AwaitLease()
}

// conclude classifies the call, and ends a response that has begun.
func (f *forwarding) conclude(result *Result) {
	result.Status = f.status
	if f.err == nil {
		if f.status >= http.StatusBadRequest {
			result.Code = guard.CodeToolError
		}
		return
	}
	refusal := f.explain()
	refusal.CallID = f.ID
	result.Code, result.Interrupted = refusal.Code, result.Sent && !f.complete
	if !f.agent.started {
		result.Refusal = refusal
		return
	}
	f.agent.cut(refusal, f.exchange.LastEvent)
}

func (f *forwarding) explain() *guard.Refusal {
	if ended := f.Ended(); ended != nil {
		return ended
	}
	if refusal, ok := errors.AsType[*guard.Refusal](f.err); ok {
		return refusal
	}
	if f.agent.failed {
		return guard.Refuse(http.StatusBadGateway, guard.CodeAgentLeft, "the agent closed its connection")
	}
	return guard.Refuse(http.StatusBadGateway, guard.CodeToolError, "the tool's response is missing or broken; the tool may have run, so check before you repeat the call")
}
