package admin

import (
	"context"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) clusterRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: "/api/v1/cluster/rotate-keys", Name: "rotateKeys", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Rotate the signing keys of all nodes", Handler: a.rotateKeys,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/rotate-gossip-key", Name: "rotateGossipKey", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Start rotating the gossip encryption key", Handler: a.rotateGossipKey,
		},
		{
			Method: "GET", Path: "/api/v1/cluster/freshness", Name: "getFreshness", Kind: api.KindRead, Roles: api.Watchers,
			Response: wire.NodeStatus{}, Status: 200, Summary: "Get this node's lease status", Handler: a.getFreshness,
		},
		{
			Method: "GET", Path: "/api/v1/cluster/status", Name: "getStatus", Kind: api.KindRead, Roles: api.Watchers,
			Response: []wire.NodeStatus{}, Status: 200, Summary: "Get the status of every node", Handler: a.getStatus,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/open", Name: "openMinting", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Resume minting after a restore or recovery; replay later revocations first", Handler: a.openMinting,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/finish-upgrade", Name: "finishUpgrade", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Finish an upgrade: switch to the newest format once every node can read it", Handler: a.finishUpgrade, Before: a.allRead,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/transfer-leadership", Name: "transferLeadership", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery, Once: true,
			Request: wire.TransferRequest{}, Optional: true, Response: wire.Transfer{}, Status: 200, Summary: "Transfer leadership to another voter", Handler: a.transferLeadership,
		},
	}
}

// operation runs what the cluster does in several steps, such as a change of members, in bounded time.
func operation() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), api.MembershipDeadline)
}

func (a *handlers) rotateKeys(c *api.Call) error {
	return a.change(c, func(ctx context.Context, by string) (uint64, error) { return a.Cluster.RotateKey(ctx, "", by) })
}

func (a *handlers) rotateGossipKey(c *api.Call) error { return a.change(c, a.Cluster.RotateGossip) }

func (a *handlers) openMinting(c *api.Call) error { return a.change(c, a.Cluster.OpenMinting) }

// change runs a cluster operation and responds with its index.
func (a *handlers) change(c *api.Call, do func(ctx context.Context, by string) (uint64, error)) error {
	ctx, cancel := operation()
	defer cancel()
	index, err := do(ctx, c.Caller().ID())
	if err != nil {
		return err
	}
	c.SetCommitted(index)
	return c.Answer(fasthttp.StatusOK, wire.Change{Index: index})
}

func (a *handlers) getFreshness(c *api.Call) error {
	state := showNodeStatus(a.Cluster.NodeStatus())
	state.MintingClosed = c.View().Closed()
	return c.Answer(fasthttp.StatusOK, state)
}

// statusWait bounds the question to all nodes: one that does not answer is listed as such.
const statusWait = 3 * time.Second

func (a *handlers) getStatus(c *api.Call) error {
	ctx, cancel := context.WithTimeout(context.Background(), statusWait)
	defer cancel()
	all := []wire.NodeStatus{}
	for _, n := range a.Cluster.Status(ctx) {
		state := showNodeStatus(n)
		state.MintingClosed = c.View().Closed()
		all = append(all, state)
	}
	return c.Answer(fasthttp.StatusOK, all)
}

func showNodeStatus(n api.NodeStatus) wire.NodeStatus {
	status := wire.NodeStatus{
		ID: n.ID, Fresh: n.Fresh, Reason: n.Reason, Detail: n.Detail,
		AgeMilliseconds: wire.Milliseconds(n.Age), RemainingMilliseconds: wire.Milliseconds(n.Remaining),
		AppliedIndex: n.Applied, Behind: n.Behind, Leader: n.Leader, Draining: n.Draining,
		PendingRevocations: int64(n.Pending), ClockOffsetMilliseconds: wire.Milliseconds(n.ClockOffset),
		DiskFreeBytes: n.DiskFree, KeyID: n.KeyID, ES256KeyID: n.ES256KeyID, Error: n.Error,
		Version: n.Version, Format: int64(n.Format), NewestFormat: int64(n.NewestFormat),
	}
	if len(n.Certificates) > 0 {
		status.Certificates = &n.Certificates
	}
	return status
}

func (a *handlers) transferLeadership(c *api.Call) error {
	var request wire.TransferRequest
	if err := c.OptionalBody(&request); err != nil {
		return err
	}
	if request.To != "" {
		if m, ok := c.View().Member(request.To); !ok || !m.Removed.IsZero() {
			return api.NotFound("member", request.To)
		}
	}
	ctx, cancel := operation()
	defer cancel()
	err := a.Cluster.TransferLeadership(ctx, request.To)
	if identity.CodeOf(err) == identity.CodeNoLeader {
		// It may be this very transfer that made this node lose the lead.
		return identity.Errorf(identity.CodeOutcomeUnknown, "leadership was lost while it was being handed over").
			WithHint("GET /api/v1/cluster/members shows the current leader").WithCause(err)
	}
	if err != nil {
		return err
	}
	c.SetCommitted(a.FSM.Applied())
	return c.Answer(fasthttp.StatusOK, wire.Transfer{From: a.NodeID, To: request.To})
}
