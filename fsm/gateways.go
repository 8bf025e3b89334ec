package fsm

import (
	"slices"
	"time"

	"github.com/deputy-id/deputy/identity"
)

const (
	// MaxGateways bounds the gateway processes, including retired ones. A fence visits each of them.
	MaxGateways = 10_000
	// MaxGatewaysPerToken keeps a token that is shared by many laptops from locking other gateways out.
	MaxGatewaysPerToken = 4000

	// keepRetired exceeds the longest lease of a minute, plus clock drift and skew.
	keepRetired = 2 * time.Minute

	tableGateways = "gateways"
)

// Gateway is one gateway process. A fence finds in this table every process that may hold a lease.
type Gateway struct {
	Instance     string           `codec:"i"`
	Name         string           `codec:"n"`
	Token        string           `codec:"t"` // id of the only API token that may check in
	Applications []string         `codec:"a,omitempty"`
	Index        uint64           `codec:"x,omitempty"` // of the first registration
	Registered   identity.Instant `codec:"c,omitempty"`
	Retired      identity.Instant `codec:"r,omitempty"` // it gets no more leases, but may still hold one
	Left         bool             `codec:"l,omitempty"` // it retired itself, so it accepts no calls
}

func (g *Gateway) purgeAt() identity.Instant {
	if g.Retired.IsZero() {
		return 0
	}
	return after(g.Retired, keepRetired)
}

// CheckOwner refuses all API tokens except the one that registered the process.
func (g *Gateway) CheckOwner(token string) *identity.Error {
	if g.Token == token {
		return nil
	}
	return identity.Errorf(identity.CodeForbidden, "another API token registered gateway process %s", g.Instance).
		WithHint("restart the gateway to change its token; an operator removes a dead process with: deputy gateway forget")
}

// mayReplace allows a restart with a rotated token, if the new process guards all applications of the old one.
func (g *Gateway) mayReplace(old *Gateway) bool {
	return g.Token == old.Token || !slices.ContainsFunc(old.Applications, func(name string) bool { return !slices.Contains(g.Applications, name) })
}

// Gateway returns a gateway process, which may be retired.
func (v *View) Gateway(instance string) (*Gateway, bool) {
	return first[Gateway](v.small, tableGateways, indexID, instance)
}

// Gateways lists gateway processes by instance, strictly after the one given. It includes retired ones.
func (v *View) Gateways(after string, limit int) []*Gateway {
	return list[Gateway](v.small, tableGateways, after, limit)
}

// HasGateways reports whether the table has any process.
func (v *View) HasGateways() bool { return len(v.Gateways("", 1)) > 0 }

// GatewaySettingsVersion changes with every application, policy and cluster setting.
func (v *View) GatewaySettingsVersion() [3]uint64 {
	return [3]uint64{v.applicationsSum, v.policiesRevision, v.settings.Revision}
}

func (s *state) gateway(instance string) (*Gateway, bool) {
	return first[Gateway](s.rows(), tableGateways, indexID, instance)
}

func (s *state) registerGateway(b RegisterGateway) *identity.Error {
	if b.Instance == "" {
		return invalid("the gateway process lacks its instance")
	}
	g := &Gateway{Instance: b.Instance, Name: b.Name, Token: s.by, Applications: b.Applications, Index: s.index, Registered: s.time}
	if known, ok := s.gateway(g.Instance); ok {
		if err := known.CheckOwner(s.by); err != nil {
			return err
		}
		if known.Left {
			return identity.Errorf(identity.CodeConflict, "gateway process %s has deregistered", g.Instance).WithHint("register with a new instance")
		}
		g.Index = known.Index // its earlier leases may still run
	} else if err := s.checkGatewayLimits(); err != nil {
		return err
	}
	for _, instance := range b.Replaces {
		if old, ok := s.gateway(instance); ok && g.mayReplace(old) {
			s.retireGateway(old, false) // the old process is alive if its spool was copied
		}
	}
	s.put(tableGateways, g)
	return nil
}

func (s *state) checkGatewayLimits() *identity.Error {
	const hint = "remove dead processes with `deputy gateway forget`, and try again in three minutes"
	all := 0
	own := count(s.rows(), tableGateways, func(g *Gateway) bool {
		all++
		return g.Token == s.by
	})
	switch {
	case all >= MaxGateways:
		return limitReached("gateway processes", MaxGateways).WithHint(hint)
	case own >= MaxGatewaysPerToken:
		return limitReached("gateway processes of one API token", MaxGatewaysPerToken).WithHint(hint)
	}
	return nil
}

func (s *state) deregisterGateway(b DeregisterGateway) *identity.Error {
	g, ok := s.gateway(b.Instance)
	if !ok {
		return nil
	}
	if err := g.CheckOwner(s.by); err != nil {
		return err
	}
	s.retireGateway(g, true)
	return nil
}

func (s *state) forgetGateway(b ForgetGateway) *identity.Error {
	g, ok := s.gateway(b.Instance)
	if !ok {
		return notFound("gateway process", b.Instance).WithHint("`deputy gateway list` shows the instances")
	}
	s.retireGateway(g, false)
	return nil
}

func (s *state) retireGateway(g *Gateway, left bool) {
	retired := *g
	retired.Retired, retired.Left = s.stamp(g.Retired), g.Left || left
	s.put(tableGateways, &retired)
}
