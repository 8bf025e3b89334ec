package admin

import (
	"context"
	"crypto/sha256"
	"encoding/base64"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) memberRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: "/api/v1/cluster/members", Name: "listMembers", Kind: api.KindRead, Roles: api.Watchers,
			Response: []wire.Member{}, Status: 200, Summary: "List the members as this node sees them", Handler: a.listMembers,
		},
		{
			Method: "DELETE", Path: "/api/v1/cluster/members/{id}", Name: "removeMember", Kind: api.KindWrite, Roles: api.Operators, Slow: true,
			Query: api.WriteQueryWith(api.QueryReason, api.Param{Name: "force", Doc: "true: remove the node even if too few live voters would remain", Type: "boolean"},
				api.Param{Name: "compromised", Doc: "true: the node's keys may have leaked, so revoke all tokens that it signed", Type: "boolean"}),
			Response: wire.RemovedMember{}, Status: 200, Summary: "Remove a node permanently", Handler: a.removeMember,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/members/{id}/drain", Name: "drainMember", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Request: wire.DrainRequest{}, Optional: true, Response: wire.Drain{}, Status: 200, Summary: "Start or stop draining a node; a drained node neither mints nor leads", Handler: a.drainMember,
		},
		{
			Method: "POST", Path: "/api/v1/cluster/members/{id}/rotate-key", Name: "rotateKey", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Response: wire.Change{}, Status: 200, Summary: "Rotate a node's signing key; the old key verifies until its last token expires", Handler: a.rotateKey,
		},
	}
}

func (a *handlers) listMembers(c *api.Call) error {
	servers := map[string]api.Server{}
	for _, s := range a.Cluster.Servers() {
		servers[s.ID] = s
	}
	members := []wire.Member{}
	for _, m := range c.View().Members() {
		s, configured := servers[m.ID]
		member := showMember(m)
		if configured {
			member.Suffrage, member.Leader, member.AppliedIndex = s.Suffrage, s.Leader, s.Applied
		}
		if s.Alive {
			member.State = wire.MemberAlive
		}
		members = append(members, member)
	}
	return c.Answer(fasthttp.StatusOK, members)
}

func showMember(m *identity.Member) wire.Member {
	fingerprint := sha256.Sum256(m.Key)
	return wire.Member{
		ID: m.ID, State: wire.MemberUnreachable, Suffrage: "none", ClusterAddress: m.ClusterAddr, GossipAddress: m.GossipAddr,
		PublicURL: m.PublicURL, KeyFingerprint: base64.RawURLEncoding.EncodeToString(fingerprint[:]),
		JoinedAt: m.Joined, JoinTokenID: m.JoinToken, JoinedFrom: m.JoinedFrom, InvitedBy: m.InvitedBy,
	}
}

func (a *handlers) removeMember(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	if _, ok := c.View().Member(id); !ok {
		return api.NotFound("member", id)
	}
	options := api.RemoveOptions{}
	if options.Reason, err = readReason(c); err != nil {
		return err
	}
	if options.Force, err = c.Flag("force"); err != nil {
		return err
	}
	if options.Compromised, err = c.Flag("compromised"); err != nil {
		return err
	}
	ctx, cancel := operation()
	defer cancel()
	member, index, err := a.Cluster.RemoveMember(ctx, id, c.Caller().ID(), options)
	if err != nil {
		return err
	}
	c.SetCommitted(index)
	return c.Answer(fasthttp.StatusOK, wire.RemovedMember{ID: member.ID, RemovedAt: member.Removed, Index: index})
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
	ctx, cancel := operation()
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
