package receipt

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// MaxSilence is how long receipts name a process that no longer checks in. A longer time would fill them with closed laptops.
const MaxSilence = time.Hour

// Presence lists the latest check-ins at one member.
type Presence struct {
	Restarted bool                   `json:"restarted,omitempty"`
	Uptime    time.Duration          `json:"uptime"`
	CheckIns  map[string]LastCheckIn `json:"check_ins,omitempty"` // by instance
}

// LastCheckIn is a process's latest check-in at one member.
type LastCheckIn struct {
	Age    time.Duration `json:"age"`
	Leased bool          `json:"leased,omitempty"`
	Open   int64         `json:"open,omitempty"`
}

// covers reports whether the member remembers all its check-ins of the last period.
func (p *Presence) covers(period time.Duration) bool { return !p.Restarted || p.Uptime >= period }

// Presence returns this node's latest check-ins of some processes.
func (t *Tracker) Presence(instances []string) *Presence {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.o.Now()
	answer := &Presence{Restarted: t.o.Restarted, Uptime: now - t.started, CheckIns: map[string]LastCheckIn{}}
	for _, instance := range instances {
		if p := t.processes[instance]; p != nil {
			answer.CheckIns[instance] = LastCheckIn{Age: now - p.checkedIn, Leased: p.leaseBefore(math.MaxUint64, now) > 0, Open: p.open}
		}
	}
	return answer
}

// List returns up to limit processes after an instance, with their latest check-in at any member. It omits retired ones.
func (t *Tracker) List(ctx context.Context, view *fsm.View, after string, limit int) []wire.Gateway {
	list, _ := t.survey(ctx, view, after, limit)
	return list
}

// Abandoned returns the processes without a check-in for MaxSilence at any reachable member. An unreachable member does not
// count, or one dead node would let the table fill up. A mistake is harmless: the process registers again.
func (t *Tracker) Abandoned(ctx context.Context) (instances []string) {
	list, members := t.survey(ctx, t.o.FSM.View(), "", fsm.MaxGateways)
	if slices.ContainsFunc(members, func(p *Presence) bool { return p != nil && !p.covers(MaxSilence) }) {
		return nil
	}
	since := identity.InstantOf(t.o.Clock().Add(-MaxSilence))
	for _, g := range list {
		if max(g.RegisteredAt, g.CheckedInAt) < since {
			instances = append(instances, g.Instance)
		}
	}
	return instances
}

func (t *Tracker) survey(ctx context.Context, view *fsm.View, after string, limit int) (list []wire.Gateway, members []*Presence) {
	var instances []string
	for _, g := range view.Gateways(after, fsm.MaxGateways) {
		if g.Retired.IsZero() && len(list) < limit {
			instances = append(instances, g.Instance)
			list = append(list, wire.Gateway{Instance: g.Instance, Name: g.Name, Applications: g.Applications, APIToken: g.Token, RegisteredAt: g.Registered})
		}
	}
	if len(list) == 0 {
		return nil, nil
	}
	asked := t.o.Clock()
	members = t.o.Survey(ctx, instances)
	withoutLease := wire.GatewaySilent
	if slices.ContainsFunc(members, func(p *Presence) bool { return p == nil || !p.covers(withDrift(view.LeaseBound())) }) {
		withoutLease = wire.GatewayUnknown
	}
	for i := range list {
		list[i].State = withoutLease
		for _, p := range members {
			if p != nil {
				p.describe(&list[i], asked)
			}
		}
	}
	return list, members
}

func (p *Presence) describe(g *wire.Gateway, asked time.Time) {
	last, ok := p.CheckIns[g.Instance]
	if at := identity.InstantOf(asked.Add(-last.Age)); ok && at > g.CheckedInAt {
		g.CheckedInAt, g.OpenCalls = at, last.Open
	}
	if last.Leased {
		g.State = wire.GatewayActive
	}
}
