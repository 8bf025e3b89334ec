// Package gateway protects tools that know nothing of Deputy. It runs beside them as an HTTP proxy, without Raft.
// This package has the configuration, the listener, and routes of kind http. DESIGN.md describes the packages below it.
package gateway

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/net/netutil"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/http1"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/gateway/upstream"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/tlsfiles"
)

const (
	maxHeaderBytes = 32 << 10 // a token and a DPoP proof need 8 KiB
	headerTimeout  = 10 * time.Second
	keepAlive      = 2 * time.Minute // longer than in common load balancers, so that they close first
)

// Options configure a Gateway. Logger may be nil.
type Options struct {
	Config Config
	Logger *slog.Logger
}

// Gateway is one proxy process.
type Gateway struct {
	config    Config
	logger    *slog.Logger
	registry  *prometheus.Registry
	tls       tlsfiles.Watcher
	public    net.Listener
	ops       net.Listener
	nodes     *nodes
	guard     *guard.Guard
	upstreams []*upstream.Upstream
	router    router
}

// New reads the files, binds the listeners and locks the spool. Run releases them.
func New(o Options) (*Gateway, error) {
	g := &Gateway{config: o.Config, logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), registry: prometheus.NewRegistry()}
	g.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	g.tls = tlsfiles.Watcher{Logger: g.logger, Registerer: g.registry, Clock: time.Now}
	opened, err := openFiles(&g.config, &g.tls)
	if err != nil {
		return nil, err
	}
	for _, step := range []func(*files) error{g.listen, g.openGuard, g.addRoutes} {
		if err := step(opened); err != nil {
			g.release()
			return nil, err
		}
	}
	return g, nil
}

// URL returns the address that agents use.
func (g *Gateway) URL() string { return g.config.URL }

// OpsURL returns the address of the metrics and health checks.
func (g *Gateway) OpsURL() string { return "http://" + g.ops.Addr().String() }

// Ready waits until the gateway has a lease. If ctx ends first, the error gives the cause.
func (g *Gateway) Ready(ctx context.Context) error { return g.guard.Ready(ctx) }

// Reload reads the certificates now.
func (g *Gateway) Reload() { g.tls.Reload() }

func (g *Gateway) listen(opened *files) (err error) {
	c := &g.config
	if g.public, err = net.Listen("tcp", c.Listen); err != nil {
		return fmt.Errorf("%w; set listen to a free address", err)
	}
	if g.ops, err = net.Listen("tcp", c.Ops.Listen); err != nil {
		return fmt.Errorf("%w; set ops.listen to a free address", err)
	}
	g.public = netutil.LimitListener(http1.Listener{Listener: g.public}, int(c.Limits.Connections))
	scheme := "http://"
	if opened.certificate != nil {
		g.public, scheme = opened.certificate.Listener(g.public), "https://"
	}
	g.public = framingListener{g.public}
	host, _, _ := net.SplitHostPort(c.Listen)
	_, port, _ := net.SplitHostPort(g.public.Addr().String())
	c.URL = cmp.Or(strings.TrimRight(c.URL, "/"), scheme+net.JoinHostPort(host, port))
	return nil
}

func (g *Gateway) openGuard(opened *files) error {
	c := &g.config
	var err error
	if g.nodes, err = newNodes(c.Cluster.Addresses, opened.token, opened.cluster); err != nil {
		return err
	}
	g.guard, err = guard.Open(guard.Options{
		Client: g.nodes.client, TryDecide: g.nodes.tryDecide,
		Name: c.Name, Applications: c.Applications(), SpoolDir: c.Spool.Dir, SpoolBytes: c.Spool.MaxMiB << 20,
		Limits:     guard.Limits{Calls: c.Limits.OpenCalls, CallsPerCaller: c.Limits.OpenCallsPerCaller, BufferBytes: c.Limits.BufferMiB << 20},
		LeaseGrace: c.Timeouts.LeaseGrace, Logger: g.logger, Registerer: g.registry,
	})
	return err
}

func (g *Gateway) addRoutes(opened *files) error {
	// Gateways behind one load balancer share an API token, and thus accept each other's MCP sessions.
	key, err := hkdf.Key(sha256.New, []byte(opened.token), nil, "deputy gateway: sealed ids", sha256.Size)
	if err != nil {
		return err
	}
	for i := range g.config.Routes {
		if err := g.addRoute(&g.config.Routes[i], opened.upstreams[i], key); err != nil {
			return fmt.Errorf("routes/%d: %w", i, err)
		}
	}
	slices.SortFunc(g.router.routes, func(a, b route) int { return len(b.Path) - len(a.Path) })
	for _, origin := range g.config.AllowedOrigins {
		g.router.origins = append(g.router.origins, identity.ResourceKey(origin))
	}
	g.router.unrouted = promauto.With(g.registry).NewCounterVec(prometheus.CounterOpts{
		Name: "deputy_gateway_unrouted_total", Help: "Requests that were refused before they reached a route.",
	}, []string{"reason"})
	return nil
}

func (g *Gateway) addRoute(r *RouteConfig, o upstream.Options, key []byte) (err error) {
	c := &g.config
	if o.URL, err = url.Parse(r.Upstream); err != nil {
		return err
	}
	o.ConnectTimeout, o.IdleTimeout, o.Logger = c.Timeouts.Connect, c.Timeouts.Idle, g.logger.With("route", r.Path)
	o.Route = g.guard.Route(guard.RouteOptions{
		Application: r.Application, ReportOnly: r.Mode == ModeReportOnly, Scopes: r.scopes(), InitialScopes: r.InitialScopes,
		Origin: c.URL, Path: r.prefix(), Proxies: c.TrustedProxies,
	})
	tool, added := upstream.New(o), route{Route: o.Route}
	if r.Kind == KindMCP {
		added.handler, err = mcp.NewHandler(mcp.Options{Route: o.Route, Upstream: tool, Rules: r.rules(), MaxBody: c.Limits.BodyKiB << 10, Key: key, Logger: o.Logger})
	} else {
		handler := &httpRoute{route: o.Route, upstream: tool, maxBody: c.Limits.BodyKiB << 10}
		handler.operations, err = newOperations(r.Operations)
		added.handler, added.subtree = handler, true
	}
	g.upstreams, g.router.routes = append(g.upstreams, tool), append(g.router.routes, added)
	return err
}
