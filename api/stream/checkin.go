package stream

import (
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// maxCalls bounds each count in a check-in, so that no sum overflows.
const maxCalls = 1_000_000_000

// checkIn records a gateway's acknowledgement, and grants it a lease.
func (a *handlers) checkIn(c *api.Call) error {
	instance, err := c.Param("id")
	if err != nil {
		return err
	}
	var in wire.GatewayCheckIn
	if err := c.Body(&in); err != nil {
		return err
	}
	if err := checkCounts(&in); err != nil {
		return err
	}
	noted := c.Lease()
	sequence, err := a.Gateways.CheckIn(instance, c.Caller().ID(), &in, a.Freshness.Remaining(noted))
	if err != nil {
		return err
	}
	// A fence may have passed since the request arrived. The lease must not rest on older state than CheckIn recorded.
	if err := a.RereadState(c); err != nil {
		return err
	}
	view := c.View()
	gateway, ok := view.Gateway(instance)
	if !ok {
		return api.NotFound("gateway process", instance)
	}
	answer := wire.GatewayLease{Applied: view.Index(), Sequence: sequence, Issuer: view.Settings().Issuer, Applications: a.settingsOf(c, gateway.Applications)}
	if answer.ValidatorLease, err = a.grant(noted, in.Acknowledged); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, answer)
}

func (a *handlers) settingsOf(c *api.Call, applications []string) []wire.GatewayApplication {
	settings := make([]wire.GatewayApplication, 0, len(applications))
	for _, name := range applications {
		if app, ok := c.View().Application(name); ok && c.Caller().Token.MayGuard(name) {
			settings = append(settings, wire.GatewayApplication{
				Name: app.Name, Audience: app.Audience, Addresses: app.Addresses, Scopes: app.Scopes.List(), AskNode: a.NodeDecidesCalls(c, app),
			})
		}
	}
	return settings
}

func checkCounts(in *wire.GatewayCheckIn) error {
	if in.Open < 0 || in.Open > maxCalls {
		return api.InvalidField("/open_calls", "must be between 0 and %d", maxCalls)
	}
	if len(in.Ended) > wire.MaxEndedCalls {
		return api.InvalidField("/ended", "has %d entries; at most %d are allowed", len(in.Ended), wire.MaxEndedCalls)
	}
	for i, e := range in.Ended {
		if e.Handle == "" || len(e.Handle) > identity.MaxHandleLength {
			return api.InvalidField(fmt.Sprintf("/ended/%d/handle", i), "must have 1 to %d characters", identity.MaxHandleLength)
		}
		if min(e.Ended, e.AskedToCancel, e.Unknown) < 0 || max(e.Ended, e.AskedToCancel, e.Unknown) > maxCalls {
			return api.InvalidField(fmt.Sprint("/ended/", i), "must have counts between 0 and %d", maxCalls)
		}
	}
	return nil
}

// requestCheckIn sends a gateway the latest request for a check-in, once. It returns a channel that closes with the next one.
func (s *eventStream) requestCheckIn() <-chan struct{} {
	if !s.gateway {
		return nil
	}
	index, next := s.api.Gateways.Requested()
	if index > s.requested {
		s.requested = index
		s.event(wire.EventCheckIn, 0, &wire.RevocationEvent{Index: index}) // no id: revocations up to the index may follow
	}
	return next
}
