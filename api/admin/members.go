package admin

import (
	"crypto/sha256"
	"encoding/base64"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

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

// Lifetimes of a join token, in seconds.
const (
	minJoinToken     = 60
	defaultJoinToken = 15 * 60
	maxJoinToken     = 24 * 3600
)

func (a *handlers) createJoinToken(c *api.Call) error {
	var request wire.JoinTokenRequest
	if err := c.OptionalBody(&request); err != nil {
		return err
	}
	seconds := request.Duration
	if seconds == 0 {
		seconds = defaultJoinToken
	}
	if seconds < minJoinToken || seconds > maxJoinToken {
		return api.InvalidField("/duration_seconds", "is %d; it must be between %d and %d", seconds, minJoinToken, maxJoinToken)
	}
	warning, err := mayAddNodes(c)
	if err != nil {
		return err
	}
	secret := c.NewSecret("")
	hash := identity.HashSecret(secret)
	// Spelled first: a secret that can't be told must not be stored.
	text, err := a.Cluster.JoinToken(secret)
	if err != nil {
		return err
	}
	token, _, err := api.Propose[*identity.JoinToken](c, fsm.CreateJoinToken{JoinToken: identity.JoinToken{
		ID: c.NewID(identity.PrefixJoinToken), Hash: hash[:], By: c.Caller().ID(), Created: c.Now(), Expires: c.Now() + identity.Instant(seconds*1000),
	}})
	if err != nil {
		return err
	}
	answer := wire.JoinToken{ID: token.ID, Token: text, ExpiresAt: token.Expires}
	if shown(secret, token.Hash) == "" {
		answer.Token, answer.Hint = "", secretIsGone("/api/v1/cluster/join-tokens/"+token.ID)
	}
	answer.Warning = warning
	return c.Created("/api/v1/cluster/join-tokens", token.ID, answer)
}

// mayAddNodes wants role admin of the caller, unless operators may let nodes in as well. The node that joins has a signing
// key that every service trusts: its owner can sign any token, and more than an operator could otherwise do.
func mayAddNodes(c *api.Call) (warning string, err error) {
	switch {
	case c.Caller().Token.Has(identity.RoleAdmin):
		return "", nil
	case !c.View().OperatorsAddNodes():
		return "", identity.Errorf(identity.CodeForbidden, "API token %s lacks the role: only an admin may let a node in, as it signs tokens that every service trusts", c.Caller().Token.ID).
			WithHint("have an admin make the join token, or allow it to operators: deputy cluster settings set --operators-add-nodes")
	case c.View().Format() < 2:
		return "operators can let nodes in, and so sign any token; after the upgrade an admin can end that: " + endOperatorsAddNodes, nil
	}
	return "operators can let nodes in, and so sign any token; an admin can end that: " + endOperatorsAddNodes, nil
}

const endOperatorsAddNodes = "deputy cluster settings set --operators-add-nodes=false"

func showJoinToken(t *identity.JoinToken, now identity.Instant) wire.JoinTokenInfo {
	state := "open"
	switch {
	case !t.Used.IsZero():
		state = "used"
	case t.Expires <= now:
		state = "expired"
	}
	return wire.JoinTokenInfo{ID: t.ID, State: state, CreatedBy: t.By, CreatedAt: t.Created, ExpiresAt: t.Expires, UsedAt: t.Used, UsedBy: t.UsedBy}
}

func (a *handlers) listJoinTokens(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	list := c.View().JoinTokens(c.QueryID("after"), limit+1)
	return api.AnswerList(c, list, limit, func(t *identity.JoinToken) wire.JoinTokenInfo { return showJoinToken(t, c.Now()) }, func(t *identity.JoinToken) string { return t.ID })
}

func (a *handlers) deleteJoinToken(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	_, result, err := api.ProposeStop[*identity.JoinToken](c, fsm.DeleteJoinToken{ID: id})
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, wire.Change{Index: result.Index})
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
	ctx, cancel := operation(c)
	defer cancel()
	member, index, err := a.Cluster.RemoveMember(ctx, id, c.Caller().ID(), options)
	if err != nil {
		return err
	}
	c.SetCommitted(index)
	return c.Answer(fasthttp.StatusOK, wire.RemovedMember{ID: member.ID, RemovedAt: member.Removed, Index: index})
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
	ctx, cancel := operation(c)
	defer cancel()
	err := a.Cluster.TransferLeadership(ctx, request.To)
	if identity.CodeOf(err) == identity.CodeNoLeader {
		// It may be this very transfer that made this node lose the lead.
		return identity.Errorf(identity.CodeOutcomeUnknown, "leadership was lost while it was being handed over").
			WithHint("GET /api/v1/cluster/members tells who leads").WithCause(err)
	}
	if err != nil {
		return err
	}
	c.SetCommitted(a.FSM.Applied())
	return c.Answer(fasthttp.StatusOK, wire.Transfer{From: a.NodeID, To: request.To})
}
