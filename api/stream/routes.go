// Package stream serves validators that check tokens themselves: it streams the revocation set, and grants them leases.
package stream

import (
	"slices"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

type handlers struct {
	*api.API
	streams *streams
}

// Routes is this package's api.Module.
func Routes(frame *api.API) ([]api.Route, error) {
	streams, err := newStreams(frame.Registerer, &frame.Quotas.Streams, frame.Limits.Streams)
	if err != nil {
		return nil, err
	}
	return (&handlers{frame, streams}).routes(), nil
}

func (a *handlers) routes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: "/api/v1/revocations/stream", Name: "streamRevocations", Kind: api.KindRead, Roles: slices.Concat(validators, gateways), Applications: true,
			Query:    []api.Param{{Name: "from", Doc: "an index up to which the client has everything; absent: begin with a snapshot of the set", Type: "integer"}},
			Response: wire.RevocationEvent{}, Produces: api.MediaEvents, Status: 200,
			Summary: "Follow the revocation set as server-sent events; resumes from Last-Event-ID", Handler: a.streamRevocations,
		},
		{
			Method: "GET", Path: "/api/v1/revocations/lease", Name: "leaseRevocations", Kind: api.KindRead, Roles: validators, Applications: true,
			Query:    []api.Param{{Name: "seen", Doc: "the index up to which the validator has everything", Type: "integer"}},
			Response: wire.ValidatorLease{}, Status: 200,
			Summary: "Get a lease for a validator that follows the stream", Handler: a.leaseRevocations,
		},
		{
			Method: "POST", Path: "/api/v1/gateways/{id}/lease", Name: "checkInGateway", Kind: api.KindRead, Roles: gateways,
			Request: wire.GatewayCheckIn{}, Response: wire.GatewayLease{}, Status: 200,
			Summary: "Acknowledge stops, and get a lease for a registered gateway process", Handler: a.checkIn,
		},
	}
}

// validators may follow the set of revoked handles: those who may list it, and runtimes, who hold tokens.
// Applications may as well, with credentials of their own, as it is they who are shown tokens.
var validators = []identity.Role{identity.RoleAuditor, identity.RoleOperator, identity.RoleRuntime}

// gateways get leases only by check-in, so that a fence knows of them.
var gateways = []identity.Role{identity.RoleGateway}
