package wire

import "github.com/deputy-id/deputy/identity"

// MaxReceiptGateways bounds Receipt.Gateways. The totals cover all gateways.
const MaxReceiptGateways = 100

// Receipt reports the effect of a stop at the gateways. It contains only what is certain.
type Receipt struct {
	Complete     bool             `json:"complete" doc:"true: every gateway has acknowledged the stop, or its lease has expired"`
	NoCallsAfter identity.Instant `json:"no_calls_after,omitempty" doc:"no gateway accepts a new call after this time; a gateway that has not acknowledged may still send a call that it checked before a pause"`
	CallCounts
	Acknowledged int             `json:"acknowledged" doc:"number of gateways in state fenced"`
	Expired      int             `json:"expired" doc:"number of gateways in state lease-expired"`
	Waiting      int             `json:"waiting" doc:"number of gateways in state waiting"`
	Gateways     []FencedGateway `json:"gateways" doc:"at most 100, in this order: waiting, with calls, lease expired (latest first), others"`
	Summary      string          `json:"summary" doc:"the receipt in words"`
	Partial      bool            `json:"partial,omitempty" doc:"true: the numbers of calls are lower bounds"`
}

// FencedGateway is one gateway's part in a receipt.
type FencedGateway struct {
	Name     string           `json:"name"`
	Instance string           `json:"instance"`
	State    string           `json:"state" doc:"fenced, lease-expired or waiting; only a fenced gateway has counts"`
	After    float64          `json:"after_ms" doc:"milliseconds from the commit"`
	Latest   identity.Instant `json:"latest,omitempty" doc:"while waiting, in GET /api/v1/fences: when the wait ends at the latest"`
	CallCounts
}
