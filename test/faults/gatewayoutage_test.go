package faults

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/deputy-id/deputy/test/testcluster"
)

type processFault string

const (
	faultNone      processFault = "healthy"
	faultKill      processFault = "killed"
	faultPause     processFault = "paused"
	faultPartition processFault = "partitioned"
)

// faultPairs are all combinations for a node and a gateway. The first three include each fault once.
var faultPairs = [][2]processFault{
	{faultPartition, faultKill},
	{faultKill, faultPause},
	{faultPause, faultPartition},
	{faultKill, faultNone},
	{faultNone, faultKill},
	{faultPause, faultNone},
	{faultNone, faultPause},
	{faultPartition, faultNone},
	{faultNone, faultPartition},
	{faultKill, faultKill},
	{faultPause, faultPause},
	{faultPartition, faultPartition},
	{faultPause, faultKill},
	{faultPartition, faultPause},
	{faultKill, faultPartition},
}

// outage is a fault of one node and one gateway at the same time.
type outage struct {
	node                    *node
	link                    *testcluster.Link // of the node
	gateway                 *gateway
	nodeFault, gatewayFault processFault
	hitsLeader              bool
	entry                   int // a node that can take stops meanwhile
	began, ended            time.Time
}

func (s *site) planOutage(t *testing.T, round int) *outage {
	leader, pair := slices.Index(s.nodes, s.leader(t)), faultPairs[round%len(faultPairs)]
	target := (leader + 1 + s.random.IntN(2)) % 3
	o := &outage{gateway: s.gateways[s.random.IntN(3)], nodeFault: pair[0], gatewayFault: pair[1], entry: leader}
	if o.hitsLeader = round%2 == 1 && o.nodeFault != faultNone; o.hitsLeader {
		if o.nodeFault != faultPartition { // behind a cut link, the leader still reaches the others
			o.entry = target
		}
		target = leader
	}
	o.node, o.link = s.nodes[target], s.links[s.nodes[target]]
	return o
}

func (o *outage) String() string {
	return fmt.Sprintf("%s %s (leader: %t), %s %s", o.node.id, o.nodeFault, o.hitsLeader, o.gateway.id, o.gatewayFault)
}

func (o *outage) faultOf(g *gateway) processFault {
	if g != o.gateway {
		return faultNone
	}
	return o.gatewayFault
}

// begin starts the faults, and returns the function that ends them.
func (o *outage) begin(t *testing.T) (end func()) {
	endGateway := o.gatewayFault.begin(t, o.gateway.node, o.gateway.link)
	endNode := o.nodeFault.begin(t, o.node, o.link)
	o.began = time.Now()
	return func() {
		o.ended = time.Now()
		endGateway()
		endNode()
	}
}

func (f processFault) begin(t *testing.T, process *node, link *testcluster.Link) (end func()) {
	switch f {
	case faultKill:
		process.kill(t)
		return func() { process.launch(t) }
	case faultPause:
		process.pause(t)
		return func() { process.resume(t) }
	case faultPartition:
		link.Cut()
		return link.Mend
	}
	return func() {}
}
