package wire

import "github.com/deputy-id/deputy/identity"

// EventCheckIn is an event of the revocation stream that only gateways receive. It asks for a check-in now, because a fence
// waits for the event's index, or because an application or a policy has changed.
const EventCheckIn = "check-in"

// MaxEndedCalls bounds GatewayCheckIn.Ended.
const MaxEndedCalls = 2000

// GatewayRegistration announces a gateway process. Nodes grant leases only to registered processes, so a fence knows them all.
type GatewayRegistration struct {
	Instance     string   `json:"instance" doc:"random id of this process: 16 to 64 letters and digits"`
	Name         string   `json:"name" doc:"the gateway's name in receipts"`
	Replaces     []string `json:"replaces,omitempty" doc:"up to 16 earlier processes with the same spool, which have ended"`
	Applications []string `json:"applications" doc:"the applications behind the gateway"`
}

// GatewayCheckIn requests a lease, and acknowledges the state that the gateway enforces.
type GatewayCheckIn struct {
	Log          string       `json:"log,omitempty" doc:"the log of the acknowledged index"`
	Acknowledged uint64       `json:"acknowledged,omitempty" doc:"the applied index of an earlier lease; the gateway enforces all changes up to it, and has closed the calls that they stop"`
	Open         int64        `json:"open_calls,omitempty" doc:"number of calls in progress"`
	After        uint64       `json:"after,omitempty" doc:"ended contains the entries that changed after this sequence number; a node with a smaller one ignores the acknowledgement"`
	Sequence     uint64       `json:"sequence,omitempty" doc:"the sequence number of the latest change in ended"`
	Ended        []EndedCalls `json:"ended,omitempty" doc:"at most 2,000"`
}

// EndedCalls is the total of one gateway process for one revoked handle. Each call counts for one handle only.
type EndedCalls struct {
	Handle identity.Handle `json:"handle" doc:"as in a stream with hashed handles"`
	CallCounts
}

// CallCounts classifies the calls that were in progress at a stop.
type CallCounts struct {
	Ended         int64 `json:"ended" doc:"calls that had reached a tool; the gateway has closed them"`
	AskedToCancel int64 `json:"asked_to_cancel,omitempty" doc:"ended or unknown calls whose MCP server also received a cancellation, because a closed connection does not cancel them"`
	Unknown       int64 `json:"unknown,omitempty" doc:"calls that were in progress when an earlier process of the gateway died, and tasks or disconnected MCP calls that may have finished before the stop"`
}

// GatewayLease is a validator's lease with the settings that it covers.
type GatewayLease struct {
	ValidatorLease
	Applied      uint64               `json:"applied" doc:"log index of the settings; index covers all revocations up to it"`
	Sequence     uint64               `json:"sequence" doc:"this node has the gateway's ended calls up to this number; send it as after"`
	Issuer       string               `json:"issuer"`
	Applications []GatewayApplication `json:"applications" doc:"the registered applications that exist"`
}

// GatewayApplication contains an application's settings for a gateway.
type GatewayApplication struct {
	Name      string   `json:"name"`
	Audience  string   `json:"audience"`
	Addresses []string `json:"addresses,omitempty"`
	Scopes    []string `json:"scopes,omitempty"`
	AskNode   bool     `json:"ask_node" doc:"true: a node must decide each call, because a policy may apply or arguments are declared"`
}
