package admin

import (
	"context"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) clusterRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: "/api/v1/cluster/members", Name: "listMembers", Kind: api.KindRead, Roles: api.Watchers,
			Response: []wire.Member{}, Status: 200, Summary: "List the nodes, as this one sees them", Handler: a.listMembers,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/join-tokens", Name: "createJoinToken", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Request: wire.JoinTokenRequest{}, Optional: true, Response: wire.JoinToken{}, Status: 201, Summary: "Make a token that lets one node join, once", Handler: a.createJoinToken,
		},
		{
			Method: "GET", Path: "/api/v1/cluster/join-tokens", Name: "listJoinTokens", Kind: api.KindRead, Roles: api.Watchers, Query: api.Paging,
			Response: []wire.JoinTokenInfo{}, Status: 200, Summary: "List join tokens, without their secrets", Handler: a.listJoinTokens,
		},
		{
			Method: "DELETE", Path: "/api/v1/cluster/join-tokens/{id}", Name: "deleteJoinToken", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery, Since: 2,
			Response: wire.Change{}, Status: 200, Summary: "Delete a join token, so that no node can join with it", Handler: a.deleteJoinToken,
		},
		{
			Method: "DELETE", Path: "/api/v1/cluster/members/{id}", Name: "removeMember", Kind: api.KindWrite, Roles: api.Operators, Slow: true,
			Query: api.WriteQueryWith(api.QueryReason, api.Param{Name: "force", Doc: "true: also where too few live voters would remain", Type: "boolean"},
				api.Param{Name: "compromised", Doc: "true: its keys may be in wrong hands, so revoke whatever it signed", Type: "boolean"}),
			Response: wire.RemovedMember{}, Status: 200, Summary: "Remove a node for good", Handler: a.removeMember,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/members/{id}/drain", Name: "drainMember", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Request: wire.DrainRequest{}, Optional: true, Response: wire.Drain{}, Status: 200, Summary: "Have a node mint nothing and lead no more, or end that", Handler: a.drainMember,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/members/{id}/rotate-key", Name: "rotateKey", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Have a node make a new token key; the one before verifies until its last token ends", Handler: a.rotateKey,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/rotate-keys", Name: "rotateKeys", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Have every node make a new token key", Handler: a.rotateKeys,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/rotate-gossip-key", Name: "rotateGossipKey", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Begin to replace the key that gossip is encrypted with: add, use, remove", Handler: a.rotateGossipKey,
		},
		{
			Method: "GET", Path: "/api/v1/cluster/freshness", Name: "getFreshness", Kind: api.KindRead, Roles: api.Watchers,
			Response: wire.NodeStatus{}, Status: 200, Summary: "Tell whether this node may speak, and why not", Handler: a.getFreshness,
		},
		{
			Method: "GET", Path: "/api/v1/cluster/status", Name: "getStatus", Kind: api.KindRead, Roles: api.Watchers,
			Response: []wire.NodeStatus{}, Status: 200, Summary: "Ask every node how it is", Handler: a.getStatus,
		},
		{
			Method: "GET", Path: api.SnapshotPath, Name: "saveSnapshot", Kind: api.KindRead, Roles: api.Admins, Produces: api.MediaBinary,
			Response: []byte{}, Status: 200, Summary: "Back the state up: no signing keys, join tokens or members, but the hashes of secrets", Handler: a.saveSnapshot,
		},
		{
			Method: "POST", Path: api.SnapshotPath, Name: "restoreSnapshot", Kind: api.KindLead, Roles: api.Admins, Media: api.MediaBinary,
			Request: []byte{}, Response: wire.Restored{}, Status: 200, Summary: "Restore a backup into a cluster that holds nothing yet; asked of the leader", Handler: a.restoreSnapshot,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/open", Name: "openMinting", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Mint again after a restore or a recovery, once later revocations were replayed", Handler: a.openMinting,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/finish-upgrade", Name: "finishUpgrade", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Begin to write the newest format, once every node can read it", Handler: a.finishUpgrade, Before: a.allRead,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/transfer-leadership", Name: "transferLeadership", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery, Once: true,
			Request: wire.TransferRequest{}, Optional: true, Response: wire.Transfer{}, Status: 200, Summary: "Have another voter lead", Handler: a.transferLeadership,
		},
		{
			Method: "POST", Path: "/api/v1/api-tokens", Name: "createAPIToken", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Request: wire.APITokenRequest{}, Response: wire.APIToken{}, Status: 201, Summary: "Make an API token, shown once", Handler: a.createAPIToken,
		},
		{
			Method: "GET", Path: "/api/v1/api-tokens", Name: "listAPITokens", Kind: api.KindRead, Roles: api.Auditors, Query: api.Paging,
			Response: []wire.APIToken{}, Status: 200, Summary: "List API tokens, without their secrets", Handler: a.listAPITokens,
		},
		{
			Method: "DELETE", Path: "/api/v1/api-tokens/{id}", Name: "deleteAPIToken", Kind: api.KindWrite, Roles: api.Admins,
			Query: api.WriteQueryWith(api.Param{Name: "compromised", Doc: "true: it has leaked, so end whatever it has made as well", Type: "boolean"},
				api.QueryDryRun),
			QuerySince: map[string]fsm.Format{"compromised": 2, "dry_run": 2},
			Response:   wire.Deleted{}, Status: 200, Summary: "Delete an API token and end what was minted with it", Handler: a.deleteAPIToken, Stops: a.stopAPIToken,
		},
		{
			Method: "GET", Path: "/api/v1/settings", Name: "getSettings", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Settings{}, Status: 200, Summary: "What holds for the whole cluster", Handler: a.getSettings,
		},
		{
			Method: "PATCH", Path: "/api/v1/settings", Name: "patchSettings", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.SettingsUpdate{}, Response: wire.Settings{}, Status: 200, Summary: "Change some of the settings (RFC 7396)", Handler: a.patchSettings,
		},
	}
}

// findMember finds the member that the path names; one that was removed is none.
func findMember(c *api.Call) (*identity.Member, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	member, ok := c.View().Member(id)
	if !ok || !member.Removed.IsZero() {
		return nil, api.NotFound("member", id)
	}
	return member, nil
}

// operation runs what the cluster does in several steps, such as a change of members, in bounded time.
func operation(c *api.Call) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), api.MembershipDeadline)
}

func (a *handlers) drainMember(c *api.Call) error {
	member, err := findMember(c)
	if err != nil {
		return err
	}
	var request wire.DrainRequest
	if err := c.OptionalBody(&request); err != nil {
		return err
	}
	draining := request.Draining == nil || *request.Draining
	ctx, cancel := operation(c)
	defer cancel()
	drained, index, err := a.Cluster.DrainMember(ctx, member.ID, c.Caller().ID(), draining)
	if err != nil {
		return err
	}
	c.SetCommitted(index)
	return c.Answer(fasthttp.StatusOK, wire.Drain{ID: drained.ID, Draining: !drained.Draining.IsZero(), Index: index})
}

func (a *handlers) rotateKey(c *api.Call) error {
	member, err := findMember(c)
	if err != nil {
		return err
	}
	return a.change(c, func(ctx context.Context, by string) (uint64, error) { return a.Cluster.RotateKey(ctx, member.ID, by) })
}

func (a *handlers) rotateKeys(c *api.Call) error {
	return a.change(c, func(ctx context.Context, by string) (uint64, error) { return a.Cluster.RotateKey(ctx, "", by) })
}

func (a *handlers) rotateGossipKey(c *api.Call) error { return a.change(c, a.Cluster.RotateGossip) }

func (a *handlers) openMinting(c *api.Call) error { return a.change(c, a.Cluster.OpenMinting) }

// change has the cluster do something that only has an index to tell.
func (a *handlers) change(c *api.Call, do func(ctx context.Context, by string) (uint64, error)) error {
	ctx, cancel := operation(c)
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
	return wire.NodeStatus{
		ID: n.ID, Fresh: n.Fresh, Reason: n.Reason, Detail: n.Detail,
		AgeMilliseconds: wire.Milliseconds(n.Age), RemainingMilliseconds: wire.Milliseconds(n.Remaining),
		AppliedIndex: n.Applied, Behind: n.Behind, Leader: n.Leader, Draining: n.Draining,
		PendingRevocations: int64(n.Pending), ClockOffsetMilliseconds: wire.Milliseconds(n.ClockOffset),
		DiskFreeBytes: n.DiskFree, KeyID: n.KeyID, ES256KeyID: n.ES256KeyID, Error: n.Error,
		Version: n.Version, Format: int64(n.Format), NewestFormat: int64(n.NewestFormat),
	}
}
