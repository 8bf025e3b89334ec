// Package server turns a configuration into a running process: it binds the listeners and connects the packages.
//
// New binds every listener, so that addresses with port 0 can be read before anything runs; Start brings the
// node into its cluster and returns once it really is in; Stop takes it down in the reverse order. Several
// servers live in one process without sharing anything.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/admin"
	"github.com/deputy-id/deputy/api/decide"
	"github.com/deputy-id/deputy/api/oauth"
	"github.com/deputy-id/deputy/api/stream"
	"github.com/deputy-id/deputy/api/trail"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/console"
	"github.com/deputy-id/deputy/internal/machine"
	"github.com/deputy-id/deputy/internal/ops"
	"github.com/deputy-id/deputy/internal/tlsfiles"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/node"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/policy"
	"github.com/deputy-id/deputy/proofs"
	"github.com/deputy-id/deputy/web"
)

// Options are what a server needs besides its configuration; each has a default.
type Options struct {
	Config   Config
	Dev      bool // one node in memory: bootstrapped, nothing kept on disk except for a temporary key folder
	Logger   *slog.Logger
	Registry *prometheus.Registry
	Clock    func() time.Time
	Version  string         // of the binary, for metrics and the OpenAPI document
	Tuning   cluster.Tuning // zero: production values

	LeaseRenewal   time.Duration // zero: once a second
	GossipStepWait time.Duration // how long a rotation of the gossip key waits for a silent member; zero: a minute

	// RecoverQuorum makes this node the only one of its cluster before it starts, where the others are lost for
	// good; see docs/operations.md for what that risks.
	RecoverQuorum bool

	// DemoSignIn lets any local user sign in as an admin. It has no configuration key, so that no deployment enables it by mistake.
	DemoSignIn bool

	FreeBytes func(path string) (uint64, error) // of a file system; nil: as the kernel says
}

// Server is one node.
type Server struct {
	config   Config
	dev      bool
	logger   *slog.Logger
	registry *prometheus.Registry
	clock    func() time.Time
	version  string

	node *node.Node
	api  *api.API

	outbound        *outbound.Client
	remoteKeys      *outbound.KeySource[*proofs.Keys]
	webhooks        *outbound.Webhooks
	approvalTargets []string // ids in webhooks

	tls        tlsfiles.Watcher
	public     net.Listener
	publicPort *boundedPort // below public, which may speak TLS
	ops        net.Listener
	httpServer httpServer
	opsHTTP    *http.Server

	running    *errgroup.Group
	background context.Context // of everything that runs; its cause says why it ended
	cancel     context.CancelCauseFunc
	closers    []func() error // of New, closed in reverse by Stop
	stopped    atomic.Bool
}

// httpServer is what this package needs of the public surface's server.
type httpServer interface {
	Serve(l net.Listener) error
	ShutdownWithContext(ctx context.Context) error
	CloseIdle(n int)
}

// stopWait bounds each step of a graceful stop.
const stopWait = 10 * time.Second

// New makes a node and binds its listeners. On an error nothing is left behind.
func New(o Options) (_ *Server, err error) {
	s := &Server{config: o.Config, dev: o.Dev, logger: o.Logger, registry: o.Registry, clock: o.Clock, version: o.Version}
	if s.logger == nil {
		s.logger = o.Config.Logger(os.Stderr)
	}
	if s.registry == nil {
		s.registry = prometheus.NewRegistry()
		s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	if s.clock == nil {
		s.clock = time.Now
	}
	s.tls = tlsfiles.Watcher{Logger: s.logger, Registerer: s.registry, Clock: s.clock}
	s.background, s.cancel = context.WithCancelCause(context.Background())
	defer func() {
		if err != nil {
			_ = s.close()
		}
	}()
	if s.dev {
		if err := s.prepareDev(); err != nil {
			return nil, err
		}
		if o.Tuning == (cluster.Tuning{}) {
			o.Tuning = devTuning() // a lone node needs no timeouts
		}
	}
	if err := s.config.Validate(); err != nil {
		return nil, fmt.Errorf("the configuration is not valid: %w", err)
	}
	if err := s.listen(); err != nil {
		return nil, err
	}
	if err := s.openOutbound(); err != nil {
		return nil, err
	}
	if err := s.openNode(o); err != nil {
		return nil, err
	}
	if err := s.openAPI(o); err != nil {
		return nil, errors.Join(err, s.node.CloseAudit(), s.node.Cluster().Stop(context.Background()))
	}
	return s, nil
}

func (s *Server) listen() (err error) {
	public, ops := connectionLimits(machine.MaxOpenFiles())
	if s.publicPort, err = s.bind("public.listen", s.config.Public.Listen, public); err != nil {
		return err
	}
	s.publicPort.expose(s.registry)
	if s.ops, err = s.bind("ops.listen", s.config.Ops.Listen, ops); err != nil {
		return err
	}
	s.public = s.publicPort
	if s.config.Public.TLSCert != "" {
		files, err := s.tls.Open("public.tls_cert", tlsfiles.Paths{Cert: s.config.Public.TLSCert, Key: s.config.Public.TLSKey})
		if err != nil {
			return fmt.Errorf("public.tls_cert: %w", err)
		}
		s.public = files.Listener(s.public)
	}
	return nil
}

// bind listens for at most so many connections.
func (s *Server) bind(key, address string, most int) (*boundedPort, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; another process may have the port: choose another or stop it", key, err)
	}
	p := newBoundedPort(l, key, most, s.logger)
	s.closers = append(s.closers, p.Close)
	return p, nil
}

func (s *Server) openNode(o Options) error {
	auditOptions, err := s.auditOptions()
	if err != nil {
		return err
	}
	c := &s.config
	s.node, err = node.New(node.Options{
		Cluster: cluster.Options{
			NodeID: c.NodeID, DataDir: c.DataDir, InMemory: s.dev, Tuning: o.Tuning,
			ClusterBind: c.Cluster.Listen, ClusterAdvertise: c.Cluster.Advertise,
			GossipBind: c.Gossip.Listen, GossipAdvertise: c.Gossip.Advertise,
		},
		Audit: auditOptions, Bootstrap: c.Bootstrap, JoinToken: c.JoinToken, RecoverQuorum: o.RecoverQuorum,
		Issuer: c.Issuer, ExternalURLs: c.ExternalURLs, RootTokenFile: c.RootTokenFile, PublicURL: s.publicURL(),
		DiskReserveMiB: c.Disk.ReserveMiB, FreeBytes: o.FreeBytes, SessionsMiB: c.Sessions.IndexMiB,
		LeaseRenewal: o.LeaseRenewal, GossipStepWait: o.GossipStepWait,
		Webhooks: s.webhooks, ApprovalTargets: s.approvalTargets, Certificates: s.tls.Expiries,
		Go: s.run, Fail: s.cancel, Clock: s.clock, Logger: s.logger, Registerer: s.registry, Version: s.version,
	})
	return err
}

func (s *Server) openAPI(o Options) (err error) {
	pages := web.New(web.Options{NodeID: s.config.NodeID, Clock: s.clock, Logger: s.logger}, console.Section(), login.Section())
	s.api, err = api.New(s.node.WithPorts(api.Options{
		Policy: policy.NewEngine(), RemoteKeys: s.remoteKeys, ClientDocuments: s.outbound, Providers: s.outbound, DemoSignIn: o.DemoSignIn, Clock: s.clock,
		Introspections:    api.Introspections(s.config.Audit.Introspections),
		UnrecordedAnswers: s.config.Audit.Full == string(audit.FullDropAndCount),
		Logger:            s.logger, Registerer: s.registry, Version: s.version,
		TrustedProxies: s.config.Public.TrustedProxies,
		Pages:          pages.Serve,
		Limits: api.Limits{
			RequestsPerSecond: s.config.Limits.RequestsPerSecond, ConnectionsPerAddress: s.config.Limits.ConnectionsPerAddress,
			Streams: s.publicPort.most / 2,
		},
	}), oauth.Routes, admin.Routes, decide.Routes, stream.Routes, trail.Routes)
	if err != nil {
		return err
	}
	s.httpServer, s.opsHTTP = s.api.Server(), ops.NewServer(s.registry, s.serveReady)
	s.publicPort.closeIdle = s.httpServer.CloseIdle
	s.node.SetAPI(s.api)
	s.exposeState()
	return nil
}

// Start brings the node up. It returns nil once the node is in its cluster, has caught up and holds a lease; an
// error leaves everything stopped.
func (s *Server) Start(ctx context.Context) (err error) {
	s.running, s.background = errgroup.WithContext(s.background)
	begun := context.WithoutCancel(ctx)
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Stop(begun))
		}
	}()
	// What fails in the background, such as the news that this node was removed, ends the start.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.background, func() { cancel(context.Cause(s.background)) })()
	s.running.Go(func() error { return ignoreClosed(s.opsHTTP.Serve(s.ops)) })
	s.run(s.tls.Run)
	if err := s.node.Start(ctx); err != nil {
		return err
	}
	s.run(s.remoteKeys.Run)
	s.run(s.webhooks.Run)
	s.running.Go(func() error { return ignoreClosed(s.httpServer.Serve(s.public)) })
	if err := s.node.AwaitReady(ctx); err != nil {
		return err
	}
	s.logger.Info("serving", "public", s.PublicAddr(), "cluster", s.ClusterAddr(), "gossip", s.GossipAddr(), "ops", s.OpsAddr())
	return nil
}

// run starts a task that lasts until the server stops. An error of the task stops the server.
func (s *Server) run(task func(context.Context) error) {
	s.running.Go(func() error { return task(s.background) })
}

// Reload reads the certificates, keys and authorities now. The node logs unusable files and keeps their earlier content.
func (s *Server) Reload() { s.tls.Reload() }
