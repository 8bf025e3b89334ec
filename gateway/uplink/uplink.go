// Package uplink connects a gateway's open calls to the cluster. It ends them at a stop, and acknowledges the stop once they are closed.
//
// Three orderings keep a receipt true:
//   - A revocation enters the set before the open calls are searched, and a call enters the table before it reads the set.
//     One of the two therefore finds the other.
//   - The stream's position advances only after that search, and a lease needs the position. No lease covers a stopped call.
//   - The acknowledged index does not advance past a stopped call until that call is closed and counted.
package uplink

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/metricset"
)

const (
	// defaultGrace outlasts an election and a node's restart. Ending calls sooner would make agents repeat them.
	defaultGrace = 30 * time.Second
	// watchEvery is the precision of the grace period.
	watchEvery = 250 * time.Millisecond
	// warnEvery limits the warnings about a missing lease.
	warnEvery = 10 * time.Second
)

// Options configure an Uplink.
type Options struct {
	Client       *client.Client
	Name         string   // appears in receipts
	Instance     string   // the id of this process
	Replaces     []string // earlier processes with the same spool
	Applications []string
	Orphans      []Orphan
	LeaseGrace   time.Duration         // how long calls stay open without a lease; 0: 30 s
	Logger       *slog.Logger          // may be nil
	Registerer   prometheus.Registerer // may be nil

	boot func() time.Duration // replaces the boot clock in tests
}

// Orphan is a call that was in progress when an earlier process died. Its tool may still be working.
type Orphan struct {
	Handles []identity.Handle // as in Claims.Handles
	Expires identity.Instant  // of its token
}

// Uplink holds one revocation stream and one lease for all applications of a gateway. All methods are safe for concurrent use.
type Uplink struct {
	logger    *slog.Logger
	validator *client.GatewayValidator
	table     *table

	leaving context.Context
	leave   context.CancelFunc
	running chan struct{} // holds a value while the validator runs
}

// New makes an uplink. It sends no requests before Run.
func New(o Options) (*Uplink, error) {
	if o.LeaseGrace < 0 {
		return nil, fmt.Errorf("the lease grace is %s; use a positive duration", o.LeaseGrace)
	}
	u := &Uplink{
		logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)),
		table:  newTable(cmp.Or(o.LeaseGrace, defaultGrace), o.Orphans), running: make(chan struct{}, 1),
	}
	var err error
	u.validator, err = client.NewGatewayValidator(client.GatewayValidatorOptions{
		Client: o.Client, Enforcer: u.table, Logger: u.logger, Boot: o.boot,
		Registration: wire.GatewayRegistration{Instance: o.Instance, Name: o.Name, Replaces: o.Replaces, Applications: o.Applications},
	})
	if err != nil {
		return nil, err
	}
	u.table.validator = u.validator
	var metrics metricset.Set
	metrics.Gauge("deputy_gateway_lease_remaining_seconds", "Time until the lease ends. At 0 the gateway accepts no calls.",
		func() float64 { return u.State().Remaining.Seconds() })
	metrics.Gauge("deputy_gateway_stopping_calls", "Stopped calls that are not closed yet. They delay the receipt.",
		func() float64 { _, stopping := u.table.size(); return float64(stopping) })
	if err := metrics.Register(o.Registerer); err != nil {
		return nil, err
	}
	u.leaving, u.leave = context.WithCancel(context.Background())
	return u, nil
}

// Run registers the process, follows revocations and renews the lease until ctx ends or Leave is called. It retries all failures;
// State reports them. Calls that are still open at its end get ErrLeaseLost. Call it once.
func (u *Uplink) Run(ctx context.Context) error {
	u.running <- struct{}{}
	defer func() { <-u.running }()
	if u.leaving.Err() != nil {
		return nil
	}
	defer u.table.shut()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(u.leaving, cancel)()
	done := make(chan error, 1)
	go func() { done <- u.validator.Run(ctx) }()
	u.watch(ctx)
	return <-done
}

// watch enforces the grace period, and logs the loss and the return of the lease.
func (u *Uplink) watch(ctx context.Context) {
	ticker := time.NewTicker(watchEvery)
	defer ticker.Stop()
	var warned time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		u.table.sweep(time.Now())
		switch without := u.validator.WithoutLease(); {
		case without > time.Second && time.Since(warned) > warnEvery:
			warned = time.Now()
			u.logger.Warn("the gateway has no lease and accepts no calls", "for", without.Round(time.Second), "reason", u.State().Reason)
		case without == 0 && !warned.IsZero():
			warned = time.Time{}
			u.logger.Info("the gateway has a lease")
		}
	}
}

// Leave ends Run and deregisters the process, so that fences stop waiting for it. All calls must be closed.
func (u *Uplink) Leave(ctx context.Context) error {
	u.table.shut()
	u.leave()
	select { // a running validator would register again
	case u.running <- struct{}{}:
		defer func() { <-u.running }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if open, _ := u.table.size(); open > 0 {
		return fmt.Errorf("the gateway stays registered, because %d calls are still open", open)
	}
	if err := u.validator.Deregister(ctx); err != nil {
		return fmt.Errorf("deregistering the gateway: %w", err)
	}
	return nil
}

// Ready waits for a lease. If ctx ends first, the error gives the reason.
func (u *Uplink) Ready(ctx context.Context) error { return u.validator.Ready(ctx) }

// State describes the lease and the stream.
func (u *Uplink) State() client.ValidatorState { return u.validator.State() }

// Application returns an application's latest settings, which are shared and must not be changed.
func (u *Uplink) Application(name string) (*wire.GatewayApplication, bool) {
	application, ok := u.table.settings.Load().applications[name]
	return application, ok
}

// Issuer returns the cluster's issuer, or "" before the first lease.
func (u *Uplink) Issuer() string { return u.table.settings.Load().issuer }

// Validate checks a token. Its error is a *client.TokenError, or wraps client.ErrNotFresh.
func (u *Uplink) Validate(ctx context.Context, audience string, shown client.Shown) (*client.Claims, error) {
	return u.validator.Validate(ctx, audience, shown)
}
