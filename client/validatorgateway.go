package client

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// Enforcer is the part of a gateway that tracks open calls. Its methods must not block, or call a GatewayValidator method that takes a lock.
type Enforcer interface {
	// Stop cancels the calls that depend on the entries. They are in the set already, and no lease covers them before Stop returns.
	Stop(entries []wire.RevokedHandle)
	// Install receives the settings of a lease after the stream has reached its index, and before the lease becomes usable.
	Install(lease *wire.GatewayLease)
	// Reset reports that the cluster has begun another log, as it does after a restore.
	Reset()
	// CheckIn returns the message for a node that has the ended calls up to the sequence number after.
	CheckIn(after uint64) wire.GatewayCheckIn
}

// GatewayValidatorOptions configure a GatewayValidator. Logger and Boot are optional.
type GatewayValidatorOptions struct {
	Client       *Client
	Registration wire.GatewayRegistration
	Enforcer     Enforcer
	Logger       *slog.Logger
	Boot         func() time.Duration // as in ValidatorOptions
}

// GatewayValidator is a Validator for all audiences of a gateway. It obtains its leases by check-ins, so a fence waits for it.
// All methods except Deregister are safe for concurrent use.
type GatewayValidator struct {
	validator    *Validator
	registration wire.GatewayRegistration
	enforcer     Enforcer

	due      chan struct{} // requests a check-in
	wanted   atomic.Uint64 // the highest index that a fence may wait for; only the stream writes it
	leaseEnd atomic.Int64  // boot time; the start, before the first lease

	// Only check-ins use these, one at a time.
	sequences []uint64      // by address: how far the node has the ended calls
	usual     time.Duration // the duration of a healthy node's lease
}

// NewGatewayValidator makes a validator for a gateway. It sends no requests before Run.
func NewGatewayValidator(o GatewayValidatorOptions) (*GatewayValidator, error) {
	if o.Client == nil || o.Enforcer == nil || o.Registration.Instance == "" {
		return nil, errors.New("GatewayValidatorOptions need a Client, an Enforcer and a Registration with an Instance")
	}
	v, err := newValidator(ValidatorOptions{Client: o.Client, Logger: o.Logger, Boot: o.Boot})
	if err != nil {
		return nil, err
	}
	v.gateway = &GatewayValidator{
		validator: v, registration: o.Registration, enforcer: o.Enforcer,
		due: make(chan struct{}, 1), sequences: make([]uint64, len(o.Client.addresses)),
	}
	v.gateway.leaseEnd.Store(int64(v.boot()))
	return v.gateway, nil
}

// Run is Validator.Run. It also registers the process whenever a node does not know it.
func (g *GatewayValidator) Run(ctx context.Context) error { return g.validator.Run(ctx) }

// Ready is Validator.Ready.
func (g *GatewayValidator) Ready(ctx context.Context) error { return g.validator.Ready(ctx) }

// State is Validator.State.
func (g *GatewayValidator) State() ValidatorState { return g.validator.State() }

// Validate is Validator.ValidateShown for one audience.
func (g *GatewayValidator) Validate(ctx context.Context, audience string, shown Shown) (*Claims, error) {
	return g.validator.validateShown(ctx, audience, shown)
}

// Revoked reports whether the set contains one of the handles, which come from identity.Handle.Hidden. It takes no lock.
func (g *GatewayValidator) Revoked(hidden []identity.Handle) bool {
	return g.validator.set.Revoked(hidden...)
}

// HasKey reports whether the cluster publishes the signing key. It takes no lock.
func (g *GatewayValidator) HasKey(kid string) bool {
	ring := g.validator.keys.ring()
	return ring != nil && ring.Has(kid)
}

// WithoutLease returns the time since the last lease ended, or 0 while it lasts. It takes no lock.
func (g *GatewayValidator) WithoutLease() time.Duration {
	return max(0, g.validator.boot()-time.Duration(g.leaseEnd.Load()))
}

// UnderLease notes the lease, calls check, and then checks that same lease. It returns check's error or one that wraps ErrNotFresh.
func (g *GatewayValidator) UnderLease(check func() error) error {
	for range 2 { // a newer lease may have replaced the noted one
		held := g.validator.lease.Load()
		if err := check(); err != nil || g.validator.holds(held) {
			return err
		}
	}
	return g.validator.notFresh()
}

// CheckInNow requests a check-in, because the enforcer can acknowledge more. It takes no lock.
func (g *GatewayValidator) CheckInNow() {
	select {
	case g.due <- struct{}{}:
	default:
	}
}

// received handles an event of the stream before the position advances.
func (g *GatewayValidator) received(e *RevocationEvent) {
	if len(e.Entries) > 0 {
		g.enforcer.Stop(e.Entries)
	}
	if e.Type == wire.EventCheckIn {
		g.wanted.Store(max(g.wanted.Load(), e.Index))
		g.CheckInNow()
	}
}

// install runs under validator.mu, so the log cannot change meanwhile.
func (g *GatewayValidator) install(granted *grantedLease) {
	g.enforcer.Install(&granted.GatewayLease)
	g.leaseEnd.Store(max(g.leaseEnd.Load(), int64(granted.until)))
}

// logChanged drops the indexes of the old log. Nodes would refuse requests that carry them.
func (g *GatewayValidator) logChanged() {
	g.validator.client.index.Store(0)
	g.wanted.Store(0)
	g.enforcer.Reset()
	g.CheckInNow()
}
