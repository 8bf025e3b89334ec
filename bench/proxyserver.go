package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sync"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/gateway"
	"github.com/deputy-id/deputy/internal/machine"
	"github.com/deputy-id/deputy/server"
)

// Kinds of proxySpec.
const (
	proxyTool    = "tool" // the upstream of all others
	proxyBare    = "proxy"
	proxyTuned   = "tuned proxy"
	proxyGateway = "gateway"
	proxyNginx   = "nginx"
)

// proxySpec configures one process of the gateway benchmark.
type proxySpec struct {
	Kind     string
	Upstream string // URL, for a bare or tuned proxy
	Config   string // of a gateway or nginx
	Dir      string // for nginx's files
}

// ServeProxy is the child process for a tool, or a proxy in front of it.
func ServeProxy(ctx context.Context, in io.Reader, out io.Writer) error {
	var spec proxySpec
	if err := json.NewDecoder(io.LimitReader(in, maxSpec)).Decode(&spec); err != nil {
		return fmt.Errorf("reading the proxy's configuration: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks, ctx := errgroup.WithContext(ctx)
	if spec.Kind == proxyGateway || spec.Kind == proxyTuned {
		go server.KeepHeadroom(ctx, machine.AvailableMemory()) // as `deputy gateway` does
	}
	address, err := spec.start(ctx, tasks)
	if err == nil {
		err = json.NewEncoder(out).Encode(address)
	}
	if err == nil {
		awaitParent(ctx, in)
	}
	cancel()
	return errors.Join(err, tasks.Wait())
}

// start returns once the server is ready. It serves until ctx ends.
func (s *proxySpec) start(ctx context.Context, tasks *errgroup.Group) (nodeAddress, error) {
	switch s.Kind {
	case proxyTool:
		address, stop, err := serveLoopback(func(c *fasthttp.RequestCtx) { c.SuccessString("application/json", toolResponse) })
		if err == nil {
			context.AfterFunc(ctx, stop)
		}
		return nodeAddress{Public: "http://" + address}, err
	case proxyBare, proxyTuned:
		return s.startReverseProxy(ctx)
	case proxyGateway:
		return s.startGateway(ctx, tasks)
	case proxyNginx:
		return s.startNginx(ctx, tasks)
	}
	return nodeAddress{}, fmt.Errorf("%q is not a kind of proxy", s.Kind)
}

func (s *proxySpec) startGateway(ctx context.Context, tasks *errgroup.Group) (nodeAddress, error) {
	config, err := gateway.ParseConfig([]byte(s.Config))
	if err != nil {
		return nodeAddress{}, err
	}
	g, err := gateway.New(gateway.Options{Config: config, Logger: config.Log.Logger(os.Stderr)})
	if err != nil {
		return nodeAddress{}, err
	}
	tasks.Go(func() error { return g.Run(ctx) })
	starting, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	return nodeAddress{Public: g.URL(), Ops: hostOf(g.OpsURL())}, g.Ready(starting)
}

func (s *proxySpec) startReverseProxy(ctx context.Context) (nodeAddress, error) {
	target, err := url.Parse(s.Upstream)
	if err != nil {
		return nodeAddress{}, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nodeAddress{}, err
	}
	handler := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport: &http.Transport{MaxIdleConnsPerHost: load.MaxConnections, DisableCompression: true}, // the default keeps two connections
	}
	if s.Kind == proxyTuned {
		handler.BufferPool = &copyBuffers{sync.Pool{New: func() any { return new(copyBuffer) }}}
	}
	go func() { _ = http.Serve(listener, handler) }() // the generator counts any errors
	context.AfterFunc(ctx, func() { listener.Close() })
	return nodeAddress{Public: "http://" + listener.Addr().String()}, nil
}

// copyBuffer has the size that httputil.ReverseProxy otherwise allocates for each response.
type copyBuffer [32 << 10]byte

type copyBuffers struct{ pool sync.Pool }

func (b *copyBuffers) Get() []byte       { return b.pool.Get().(*copyBuffer)[:] }
func (b *copyBuffers) Put(buffer []byte) { b.pool.Put((*copyBuffer)(buffer)) }
