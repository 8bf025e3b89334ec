// Package upstream forwards admitted calls to a tool over HTTP/1.1. It sends each request at most once, replaces the agent's
// credentials with the tool's secret, and cuts both connections when a call must end.
package upstream

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/http1"
)

// Defaults of Options. A deployment or a build can be silent for many minutes.
const (
	DefaultConnectTimeout = 5 * time.Second
	DefaultIdleTimeout    = 30 * time.Minute
)

// Options configure an Upstream. Route and URL are required.
type Options struct {
	Route          *guard.Route
	URL            *url.URL
	Secret         *Secret
	TLS            func() *tls.Config // nil: the system's authorities
	ConnectTimeout time.Duration
	IdleTimeout    time.Duration // a call ends after this time without progress
	Logger         *slog.Logger
}

// Upstream is the tool behind one route.
type Upstream struct {
	o       Options
	pool    *http1.Pool
	buffers buffers
	silent  *log.Logger // for httputil, because the records contain its errors
}

// New makes an Upstream. It opens no connection.
func New(o Options) *Upstream {
	o.ConnectTimeout, o.IdleTimeout = cmp.Or(o.ConnectTimeout, DefaultConnectTimeout), cmp.Or(o.IdleTimeout, DefaultIdleTimeout)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return &Upstream{o: o, pool: http1.NewPool(o.URL, o.TLS, o.ConnectTimeout), silent: log.New(io.Discard, "", 0)}
}

// Close closes the idle connections.
func (u *Upstream) Close() { u.pool.Close() }

// Call is an admitted call with a connection to the tool. Call Forward once, and then Finish.
type Call struct {
	*guard.Call
	upstream *Upstream
	conn     *http1.Conn
	secret   string
}

// Admit connects to the tool and has the route admit the call. It sets request.Prepare.
func (u *Upstream) Admit(ctx context.Context, request *guard.Request) (*Call, *guard.Refusal) {
	c := &Call{upstream: u}
	request.Prepare = c.connect
	var refusal *guard.Refusal
	if c.Call, refusal = u.o.Route.Admit(ctx, request); refusal == nil {
		return c, nil
	}
	if c.conn != nil {
		u.pool.Put(c.conn)
	}
	return nil, refusal
}

func (c *Call) connect(ctx context.Context) *guard.Refusal {
	u := c.upstream
	var err error
	if c.secret, err = u.o.Secret.value(); err == nil {
		c.conn, err = u.pool.Get(ctx)
	}
	if err == nil {
		return nil
	}
	if ctx.Err() == nil {
		u.o.Logger.Warn("the tool cannot be called", "error", err)
	}
	return guard.Refuse(http.StatusServiceUnavailable, guard.CodeToolUnreachable,
		"the gateway cannot connect to the tool, and its log has the cause; the tool was not called, so retry shortly")
}

// Ask sends a message of the gateway's own, such as a cancellation, and passes the response to read. ctx must have a deadline.
func (u *Upstream) Ask(ctx context.Context, header http.Header, body []byte, read func(*http.Response) error) error {
	c := &Call{upstream: u}
	if refusal := c.connect(ctx); refusal != nil {
		return refusal
	}
	defer c.conn.Close()
	defer context.AfterFunc(ctx, c.conn.Abort)()
	request, err := http.NewRequest(http.MethodPost, u.o.URL.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = header.Clone()
	u.o.Secret.set(request.Header, c.secret)
	response, err := c.conn.RoundTrip(request)
	if err != nil {
		return err
	}
	return read(response)
}
