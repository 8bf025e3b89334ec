package wire

import "github.com/deputy-id/deputy/identity"

// States of a gateway process.
const (
	GatewayActive  = "active"  // it holds a lease
	GatewaySilent  = "silent"  // it holds no lease
	GatewayUnknown = "unknown" // it may hold a lease from a node that is unreachable or has just restarted
)

// Gateway is a registered gateway process.
type Gateway struct {
	Instance     string           `json:"instance"`
	Name         string           `json:"name"`
	Applications []string         `json:"applications"`
	APIToken     string           `json:"api_token" doc:"id of the API token that registered it"`
	RegisteredAt identity.Instant `json:"registered_at"`
	State        string           `json:"state" doc:"active: it holds a lease; silent: it holds none; unknown: a node is unreachable or has just restarted"`
	CheckedInAt  identity.Instant `json:"checked_in_at,omitempty" doc:"the latest check-in that a reachable node remembers"`
	OpenCalls    int64            `json:"open_calls" doc:"calls in progress at that check-in"`
}
