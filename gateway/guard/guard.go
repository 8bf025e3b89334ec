// Package guard admits calls to tools, whatever their transport. It checks the token and the scope, gets a decision, and records it.
// No call reaches a tool without a record, and a stop ends every admitted call.
package guard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/spool"
	"github.com/deputy-id/deputy/gateway/uplink"
)

// Options configure a Guard. Client, Name, Applications and SpoolDir are required.
type Options struct {
	Client       *client.Client // with an API token of role gateway
	Name         string
	Applications []string
	SpoolDir     string
	SpoolBytes   int64
	LeaseGrace   time.Duration // how long open calls survive without a lease
	Limits       Limits
	Logger       *slog.Logger
	Registerer   prometheus.Registerer
	// TryDecide, if set, is a faster first attempt at Client.DecideCall. It returns nil if it gets no decision.
	TryDecide func(context.Context, *wire.GatewayCall) *wire.GatewayDecision
}

// DefaultSpoolBytes holds the records of several million calls.
const DefaultSpoolBytes = 1 << 30

// Guard is the state that all routes of one process share. The order of use is Open, Run, Drain, the end of Run, and Close.
type Guard struct {
	name    string
	client  *client.Client
	try     func(context.Context, *wire.GatewayCall) *wire.GatewayDecision
	uplink  *uplink.Uplink
	spool   *spool.Spool
	load    *load
	metrics *metrics
	logger  *slog.Logger
}

// Open locks and reads the spool. It fails with spool.ErrInUse if another process has it.
func Open(o Options) (*Guard, error) {
	g := &Guard{name: o.Name, client: o.Client, try: o.TryDecide, load: newLoad(o.Limits), logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}
	var err error
	if g.metrics, err = newMetrics(o.Registerer, g); err != nil {
		return nil, err
	}
	g.spool, err = spool.Open(spool.Options{
		Dir: o.SpoolDir, MaxBytes: cmp.Or(o.SpoolBytes, DefaultSpoolBytes), Client: o.Client, Gateway: o.Name, Logger: g.logger, Registerer: o.Registerer,
	})
	if err != nil {
		return nil, err
	}
	var orphans []uplink.Orphan
	for _, orphan := range g.spool.Orphans() {
		orphans = append(orphans, uplink.Orphan(orphan))
	}
	g.uplink, err = uplink.New(uplink.Options{
		Client: o.Client, Name: o.Name, Instance: g.spool.Instance(), Replaces: g.spool.Previous(), Applications: o.Applications,
		Orphans: orphans, LeaseGrace: o.LeaseGrace, Logger: g.logger, Registerer: o.Registerer,
	})
	if err != nil {
		noUpload, cancel := context.WithCancel(context.Background())
		cancel()
		_ = g.spool.Close(noUpload) // the records stay on disk
		return nil, err
	}
	return g, nil
}

// Run follows the cluster and uploads records until ctx ends. It must run during Drain, because stops still apply then.
func (g *Guard) Run(ctx context.Context) error {
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return g.uplink.Run(ctx) })
	tasks.Go(func() error { return g.spool.Run(ctx) })
	return tasks.Wait()
}

// Ready waits for a lease. If ctx ends first, the error gives the cause.
func (g *Guard) Ready(ctx context.Context) error { return g.uplink.Ready(ctx) }

// Err returns the reason why the guard admits no calls now, or nil.
func (g *Guard) Err() error {
	if g.load.isDraining() {
		return errors.New("the gateway is shutting down")
	}
	if state := g.uplink.State(); !state.Fresh {
		return fmt.Errorf("the gateway has no lease: %s", state.Reason)
	}
	return g.spool.Err()
}

// Drain refuses new calls and ends listening streams. Other calls may finish until ctx ends. It returns when no call is open.
func (g *Guard) Drain(ctx context.Context) {
	idle := g.load.drain()
	g.load.cancel(func(c *Call) bool { return c.listening })
	select {
	case <-idle:
	case <-ctx.Done():
		g.load.cancel(func(*Call) bool { return true })
		<-idle
	}
}

// Close deregisters the process and uploads the last records until ctx ends. The next process uploads the rest.
func (g *Guard) Close(ctx context.Context) error {
	return errors.Join(g.uplink.Leave(ctx), g.spool.Close(ctx))
}
