package node

import (
	"context"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// NodeStatus implements api.Cluster.
func (n *Node) NodeStatus() api.NodeStatus {
	lease := n.lease.State()
	state := api.NodeStatus{
		ID: n.id, Fresh: lease.Held, Reason: lease.Reason, Detail: lease.Detail,
		Age: lease.Age, Remaining: lease.Remaining, Applied: n.fsm.Applied(), Leader: n.cluster.IsLeader(),
		Version: n.o.Version, Format: n.fsm.View().Format(), NewestFormat: fsm.LatestFormat,
		Pending: n.pending.Pending(), ClockOffset: n.proposer.clock.Offset(), KeyID: n.tokenKeys.current.Load().KID(),
		ES256KeyID: n.es256Keys.kidInUse(),
	}
	stats := n.cluster.Stats()
	if stats.CommitIndex > state.Applied {
		state.Behind = stats.CommitIndex - state.Applied
	}
	if self, ok := n.fsm.View().Member(n.id); ok {
		state.Draining = !self.Draining.IsZero()
	}
	state.DiskFree = n.disk.free.Load()
	if n.o.Certificates != nil {
		for setting, expires := range n.o.Certificates {
			state.Certificates = append(state.Certificates, wire.Certificate{Setting: setting, ExpiresAt: identity.InstantOf(expires)})
		}
	}
	return state
}

// Status asks every member for its status. A member in quarantine has left gossip and still answers, so all get the full wait.
func (n *Node) Status(ctx context.Context) []api.NodeStatus {
	return gather(ctx, n, askWait, askWait, func(ctx context.Context, member string) api.NodeStatus {
		status, failure := n.rpc.status.ask(ctx, member, nil)
		status.ID, status.Error = member, failure
		return status
	})
}

func (n *Node) serveStatus(context.Context, cluster.Member, raw) (api.NodeStatus, error) {
	return n.NodeStatus(), nil
}

type hitsRequest struct {
	Policy string `json:"policy,omitempty"` // none: the totals of all
}

// PolicyHits asks every member what policies have denied there.
func (n *Node) PolicyHits(ctx context.Context, policy string) []api.NodeHits {
	return gather(ctx, n, askWait, askWaitDead, func(ctx context.Context, member string) api.NodeHits {
		hits, failure := n.rpc.policyHits.ask(ctx, member, hitsRequest{policy})
		hits.ID, hits.Error = member, failure
		return hits
	})
}
