package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/result"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// WriteOptions configure Writes.
type WriteOptions struct {
	Host
	Turns
	Nodes   int    // of each cluster
	Folder  string // for the nodes' data; "" is the system's temporary folder
	Profile string // file for a CPU profile of the leader; the other nodes append their ids
}

// DefaultWriteNodes is the default of WriteOptions.Nodes.
const DefaultWriteNodes = 3

// DefaultWriteTurns returns the other defaults of Writes.
func DefaultWriteTurns() Turns {
	return Turns{Connections: 512, Duration: DefaultDuration, WarmUp: 2 * time.Second, Rounds: 5}
}

// Subjects of Writes.
const (
	writeAtLeader = "delegations, at the leader"
	writeAtAll    = "delegations, at all nodes in turn"
	writeHTTP     = "ceiling: handler + bare raft"
	writeRaw      = "ceiling: bare raft, callers beside the leader"
)

// Writes creates delegations in a cluster of real nodes, in turns with bare raft applying commands of the same size.
func Writes(ctx context.Context, o WriteOptions) (*result.Result, error) {
	o.Nodes = cmp.Or(o.Nodes, DefaultWriteNodes)
	if err := o.check(DefaultWriteTurns(), maxRaftTurn); err != nil {
		return nil, err
	}
	if err := cmp.Or(within("--nodes", o.Nodes, 1, MaxOwnNodes), within("--callers", o.Connections, o.Nodes, load.MaxConnections)); err != nil {
		return nil, err
	}
	return setup{Host: o.Host, count: o.Nodes, folder: o.Folder}.run(ctx, o.measure)
}

func (o *WriteOptions) measure(ctx context.Context, b *testbed) (*result.Result, error) {
	idle := b.measureIdle(ctx, o.Duration)
	people, err := b.addPopulation(ctx)
	if err != nil {
		return nil, err
	}
	command, err := fsm.Encode(fsm.Command{
		ID: fsm.CommandID{1}, Time: people.now, By: people.id(identity.PrefixAPIToken), Body: fsm.CreateDelegation{Delegation: people.delegation(0)},
	})
	if err != nil {
		return nil, fmt.Errorf("encoding a delegation: %w", err)
	}
	members, err := b.startBareRaft(ctx, o.Nodes, len(command))
	if err != nil {
		return nil, err
	}
	leader, err := b.leader(ctx)
	if err != nil {
		return nil, err
	}
	op := b.delegate(people)
	exchange, err := b.probe(ctx, op)
	if err != nil {
		return nil, err
	}
	overHTTP := ceilingSubject(writeHTTP, "handler + raft", members[0].HTTP, op)
	raw := &subject{name: writeRaw, ceiling: "raft", run: func(ctx context.Context, length time.Duration) (*load.Sample, error) {
		return members[0].drive(ctx, o.Connections, length)
	}}
	plan := &schedule{Turns: o.Turns, timeout: raftApplyTimeout, subjects: []*subject{
		{name: writeAtLeader, nodes: b.nodes[leader : leader+1], op: op},
		{name: writeAtAll, nodes: b.nodes, op: op},
		overHTTP, raw,
	}}
	if err := b.warmUp(ctx, plan); err != nil {
		return nil, err
	}
	profiled := profile(ctx, o.Profile, slices.Concat(b.own[leader:], b.own[:leader]), o.Duration*time.Duration(len(plan.subjects)))
	before := b.scrape(ctx)
	if err := b.takeTurns(ctx, plan); err != nil && ctx.Err() == nil {
		return nil, err
	}

	r := plan.result("delegations", fmt.Sprintf(
		"delegations created in a cluster of %d nodes with their logs on disk, in turns with bare raft over boltdb with the same settings and commands of %d bytes",
		o.Nodes, len(command)))
	r.Exchange, r.Nodes = exchange, nodeCosts(idle, b.usageSince(ctx, before))
	for i, s := range plan.subjects[:2] {
		r.Subjects[i].Shares = []result.Share{s.shareOf(raw), s.shareOf(overHTTP)}
	}
	share := &r.Subjects[0].Shares[0] // the target applies to the leader; forwarding is only shown
	share.Target, share.Met = new(DelegationsTarget), new(share.Rounds.Median >= DelegationsTarget)
	note(r, "the callers of bare raft are goroutines in its leader's process and need no HTTP")
	return r, cmp.Or(ctx.Err(), profiled())
}
