package wire

import (
	"time"

	"github.com/deputy-id/deputy/identity"
)

// Stop is part of every answer to something that stops something: how far the stop has come.
type Stop struct {
	Committed       bool             `json:"committed" doc:"a quorum has it on disk"`
	Fenced          bool             `json:"fenced" doc:"true: no node serves from older state; requires wait=fenced"`
	Nodes           []FencedNode     `json:"nodes,omitempty" doc:"with wait=fenced: the state of each node"`
	Denied          *Denied          `json:"denied,omitempty" doc:"with wait=fenced: the nodes that denied the handles before the commit"`
	ValidatorsUntil identity.Instant `json:"validators_until,omitempty" doc:"once fenced: the time by which all validators with a lease enforce the stop"`
	OfflineUntil    identity.Instant `json:"offline_until,omitempty" doc:"once fenced: the time by which all tokens for offline verification have expired"`
	Receipt         *Receipt         `json:"receipt,omitempty" doc:"with wait=fenced, if the cluster has gateways: the calls that ended"`
	Detail          string           `json:"detail,omitempty" doc:"additional information"`
}

// Progress is how far the stop has come. It makes every answer that embeds a Stop one that can be asked.
func (s *Stop) Progress() *Stop { return s }

// States of a node in a fence.
const (
	NodeFenced       = "fenced"        // it has acknowledged
	NodeLeaseExpired = "lease-expired" // it may not speak any more until it has caught up
	NodeWaiting      = "waiting"       // neither, so far
)

// FencedNode is one node's part in a fence.
type FencedNode struct {
	ID     string           `json:"id"`
	State  string           `json:"state" doc:"fenced, lease-expired or waiting"`
	After  float64          `json:"after_ms" doc:"milliseconds from the commit; for a waiting node: the time so far"`
	Latest identity.Instant `json:"latest,omitempty" doc:"while waiting, in GET /api/v1/fences: when the wait ends at the latest"`
}

// Denied says how far a deny has come that did not wait for the commit.
type Denied struct {
	Nodes int     `json:"nodes" doc:"number of nodes that deny the handles"`
	Of    int     `json:"of" doc:"total number of nodes"`
	After float64 `json:"after_ms" doc:"milliseconds until the last of them had it"`
}

// Milliseconds writes a duration as the wire has it, to the microsecond.
func Milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
