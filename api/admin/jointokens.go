package admin

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var joinTokens = resource[*identity.JoinToken]{
	noun: "join token", path: "/api/v1/cluster/join-tokens", page: (*fsm.View).JoinTokens,
	key:  func(x *identity.JoinToken) (string, uint64) { return x.ID, 0 },
	show: func(c *api.Call, x *identity.JoinToken) any { return showJoinToken(x, c.Now()) },
}

func (a *handlers) joinTokenRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: joinTokens.path, Name: "createJoinToken", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery,
			Request: wire.JoinTokenRequest{}, Optional: true, Response: wire.JoinToken{}, Status: 201, Summary: "Create a single-use join token", Handler: a.createJoinToken,
		},
		{
			Method: "GET", Path: joinTokens.path, Name: "listJoinTokens", Kind: api.KindRead, Roles: api.Watchers, Query: api.Paging,
			Response: []wire.JoinTokenInfo{}, Status: 200, Summary: "List join tokens, without their secrets", Handler: joinTokens.list,
		},
		{
			Method: "DELETE", Path: joinTokens.path + "/{id}", Name: "deleteJoinToken", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery, Since: 2,
			Response: wire.Change{}, Status: 200, Summary: "Delete a join token, so that no node can join with it", Handler: a.deleteJoinToken,
		},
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
	seconds := cmp.Or(request.Duration, defaultJoinToken)
	if seconds < minJoinToken || seconds > maxJoinToken {
		return api.InvalidField("/duration_seconds", "is %d; it must be between %d and %d", seconds, minJoinToken, maxJoinToken)
	}
	warning, err := mayAddNodes(c)
	if err != nil {
		return err
	}
	secret := c.NewSecret("")
	hash := identity.HashSecret(secret)
	// Encode the token first, so that a secret is stored only if it can be returned.
	text, err := a.Cluster.JoinToken(secret)
	if err != nil {
		return err
	}
	command := fsm.CreateJoinToken{JoinToken: identity.JoinToken{
		ID: c.NewID(identity.PrefixJoinToken), Hash: hash[:], By: c.Caller().ID(), Created: c.Now(), Expires: c.Now() + identity.Instant(seconds*1000),
	}}
	return joinTokens.createShowing(c, command, func(token *identity.JoinToken) any {
		answer := wire.JoinToken{ID: token.ID, Token: text, ExpiresAt: token.Expires, Warning: warning}
		if shown(secret, token.Hash) == "" {
			answer.Token, answer.Hint = "", secretIsGone(joinTokens.path+"/"+token.ID)
		}
		return answer
	})
}

// mayAddNodes wants role admin of the caller, unless operators may let nodes in as well. The node that joins has a signing
// key that every service trusts: its owner can sign any token, and more than an operator could otherwise do.
func mayAddNodes(c *api.Call) (warning string, err error) {
	switch {
	case c.Caller().Token.Has(identity.RoleAdmin):
		return "", nil
	case !c.View().OperatorsAddNodes():
		return "", identity.Errorf(identity.CodeForbidden, "API token %s lacks the role: only an admin may add a node, because a node signs tokens that every service trusts", c.Caller().Token.ID).
			WithHint("ask an admin to create the join token, or to allow operators to do so: deputy cluster settings set --operators-add-nodes")
	case c.View().Format() < 2:
		return "operators can add nodes, and can therefore sign any token; after the upgrade an admin can disable this: " + endOperatorsAddNodes, nil
	}
	return "operators can add nodes, and can therefore sign any token; an admin can disable this: " + endOperatorsAddNodes, nil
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
