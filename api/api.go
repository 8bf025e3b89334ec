// Package api is the frame of a node's HTTP API: the route table, authentication, errors, forwarding and audit records.
//
// The handlers are in five packages: oauth, admin, decide, stream and trail. They import this package, never each other. Each
// adds rows to the one route table, from which the router, the metrics and the OpenAPI document are made.
//
// A request is served from one fsm.View. Mints and introspections are local. Every other change is a command that the leader
// proposes: a follower forwards the client's request with the client's own credential, and the leader checks it again.
package api

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fasthttp/router"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/policy/cedar"
	"github.com/deputy-id/deputy/revocation"
	"github.com/deputy-id/deputy/tokens"
)

// Limits bounds what callers may ask. The zero value is the default.
type Limits struct {
	RequestsPerSecond     int           // per caller; 0: no limit
	Burst                 int           // requests that a caller may save up; 0: two seconds' worth
	ConnectionsPerAddress int           // 0: no limit
	Connections           int           // in all; 0: 256 Ki, as fasthttp has it
	Streams               int           // of the revocation set, each of which holds a connection; 0: 4096, which is also the most
	ReadTimeout           time.Duration // of a whole request; 0: 10 s
	WriteTimeout          time.Duration // of a whole answer; 0: 30 s
	IdleTimeout           time.Duration // of a connection between requests; 0: 120 s
	StreamHeartbeat       time.Duration // between two events of a quiet stream; 0: 3 s
	StreamStall           time.Duration // that a follower may read nothing; 0: 10 s
}

// Options are what the surface is built from. All but the marked ones are needed.
type Options struct {
	Proposer    Proposer
	FSM         *fsm.FSM
	Policy      *policy.Engine
	Minter      *tokens.Minter
	Verifier    *tokens.Verifier
	Revocations tokens.Checker
	Journal     *revocation.Journal // of what Revocations asks
	Keys        func() *tokens.Keyring
	Freshness   Freshness
	Cluster     Cluster
	Denials     Denials
	OneTime     OneTime
	RemoteKeys  RemoteKeys
	Providers   ProviderClient
	Sessions    Sessions
	Gateways    GatewayTracker
	PolicyHits  PolicyHitsAsker
	Audit       Auditor
	Trail       Trail
	NodeID      string

	Clock      func() time.Time      // optional: time.Now
	Entropy    io.Reader             // optional: crypto/rand
	Logger     *slog.Logger          // optional: nothing is logged
	Registerer prometheus.Registerer // optional: a registry of its own
	Limits     Limits                // optional
	// Introspections says which are recorded. Optional: those that name a tool.
	Introspections Introspections
	// UnrecordedAnswers has answers go out whose record can't be written; they are counted. Optional: there is none then.
	UnrecordedAnswers bool
	// DemoSignIn lets local requests sign in as the people of the demo. Optional.
	DemoSignIn bool
	// Suspect returns why the state may be wrong, and not only old. The node then answers nothing but its status. Optional.
	Suspect func() error

	// Pages serves /console and the consent page. Optional.
	Pages PageHandler
	// ClientDocuments fetches the metadata of OAuth clients. Optional: admins must paste it.
	ClientDocuments DocumentFetcher

	// TrustedProxies are the peers whose X-Forwarded-For is believed. Optional: none.
	TrustedProxies []netip.Prefix
	Version        string // optional; shown in the OpenAPI document
}

func (o *Options) validate() error {
	missing := func(absent bool, name string) error {
		if absent {
			return errors.New("api: Options." + name + " is missing")
		}
		return nil
	}
	return errors.Join(
		missing(o.Proposer == nil, "Proposer"), missing(o.FSM == nil, "FSM"), missing(o.Policy == nil, "Policy"),
		missing(o.Minter == nil, "Minter"), missing(o.Verifier == nil, "Verifier"),
		missing(o.Revocations == nil, "Revocations"), missing(o.Journal == nil, "Journal"), missing(o.Keys == nil, "Keys"),
		missing(o.Freshness == nil, "Freshness"), missing(o.Cluster == nil, "Cluster"),
		missing(o.Denials == nil, "Denials"), missing(o.OneTime == nil, "OneTime"), missing(o.RemoteKeys == nil, "RemoteKeys"), missing(o.Sessions == nil, "Sessions"),
		missing(o.PolicyHits == nil, "PolicyHits"), missing(o.Gateways == nil, "Gateways"),
		missing(o.Audit == nil, "Audit"), missing(o.Trail == nil, "Trail"), missing(o.Providers == nil, "Providers"),
	)
}

// API serves the public surface of one node.
type API struct {
	Options
	Quotas     Quotas
	metrics    *metrics
	limiter    *limiter      // nil: no limit
	readWait   time.Duration // tests may have more patience
	anonymous  *anonymousRefusals
	mintGate   mintGate
	barrier    barrier
	started    identity.Instant
	parsedKeys parsedKeys
	urls       atomic.Pointer[accepted]
	mounts     atomic.Pointer[mounts]
	routes     []Route
	router     *router.Router
	awaiting   *router.Router              // for requests whose bodies have not come yet
	openapi    func() (description, error) // made when it is first asked for
	calls      callPool
	policies   cedar.Cache // as of the states that are being read
	declaring  sync.Mutex  // held from a declarationCheck until its write is applied
	Hits       hitCounter  // of policies, at this node
}

// New builds the surface. It starts nothing.
func New(o Options, modules ...Module) (*API, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	if o.Clock == nil {
		o.Clock = time.Now
	}
	if o.Entropy == nil {
		o.Entropy = rand.Reader
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	a := &API{Options: o, readWait: readWait}
	a.started = a.Now()
	a.anonymous = newAnonymousRefusals(a)
	a.limiter = newLimiter(o.Limits.RequestsPerSecond, o.Limits.Burst)
	a.routes = []Route{{
		Method: "GET", Path: "/openapi.json", Name: "openapi", Kind: KindPublic, Response: map[string]any{}, Status: 200, Unchanged: true, Open: true,
		Summary: "Get this OpenAPI document", Handler: a.serveOpenAPI,
	}}
	for _, module := range modules {
		routes, err := module(a)
		if err != nil {
			return nil, err
		}
		a.routes = append(a.routes, routes...)
	}
	m, err := newMetrics(o.Registerer, a.routes)
	if err != nil {
		return nil, err
	}
	a.metrics = m
	a.openapi = sync.OnceValues(func() (description, error) { return describe(a.routes, o.Version) })
	a.router, a.awaiting = a.newRouter(a.serve), a.newRouter(a.serveHeaders)
	a.policies.Compiled = a.notePolicies
	if err := o.Registerer.Register(&a.Hits); err != nil {
		return nil, fmt.Errorf("registering the hits of policies: %w", err)
	}
	return a, nil
}

// Handler serves every route.
func (a *API) Handler() fasthttp.RequestHandler { return a.router.Handler }

// newRouter makes a router to the handlers that serve makes of the routes.
func (a *API) newRouter(serve func(*Route) fasthttp.RequestHandler) *router.Router {
	r := router.New()
	// A redirect would have clients repeat a body, or a credential, at a path they did not mean.
	r.RedirectTrailingSlash, r.RedirectFixedPath = false, false
	for i := range a.routes {
		route := &a.routes[i]
		handler := serve(route)
		if route.Path == consentPagePath {
			handler = a.orPage(handler)
		}
		if route.Proxied {
			r.ANY(route.Path, handler)
			continue
		}
		r.Handle(route.Method, route.Path, handler)
		if route.Open {
			r.OPTIONS(route.Path, a.serve(&routePreflight))
		}
		if route.Method == fasthttp.MethodGet {
			r.HEAD(route.Path, handler) // fasthttp leaves the body out
		}
	}
	r.GlobalOPTIONS = func(ctx *fasthttp.RequestCtx) { a.serve(&routeOptions)(ctx) }
	r.NotFound = a.mounted(r, a.orPage(a.serve(&routeNotFound)))
	r.MethodNotAllowed = a.orPage(a.serve(&routeMethodNotAllowed))
	return r
}
