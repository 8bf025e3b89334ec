package api

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// fill takes places without regard to the caller's share.
func (p *Quota) fill(caller string, n int64) { p.take(caller, n, math.MaxInt64) }

// A caller may have as much as it leaves free, so that there is always a share for the next.
func TestNoCallerTakesAllPlaces(t *testing.T) {
	var p Quota
	greedy := 0
	for p.Enter("greedy", 256) {
		greedy++
	}
	require.Equal(t, 128, greedy)
	for i := range 20 {
		caller := fmt.Sprint("caller ", i)
		require.True(t, p.Enter(caller, 256), caller)
		for p.Enter(caller, 256) {
			greedy++
		}
		require.LessOrEqual(t, p.taken(), int64(256))
		if i == 6 {
			break
		}
	}
	p.give("greedy", 128)
	require.True(t, p.Enter("one more", 256))
	for who, n := range p.of {
		p.give(who, n)
	}
	require.Empty(t, p.of)
	require.Zero(t, p.taken())
}

// Otherwise an agent would have a share for each user that it acts for.
func TestIdentityGrantsTakeTheShareOfTheirAgent(t *testing.T) {
	g := newGroup(t, 2)
	s := newSigner(t, "idp")
	s.trustWithGrants(g.nodes[0])
	g.nodes[0].applicationWithSecret(gmail)
	agent := basic("inbox-assistant", g.nodes[0].agentWithSecret(inboxAgent))
	share := &g.nodes[0].api.Quotas.writing
	share.fill("agent inbox-assistant", maxWriting/2)
	for i, n := range g.nodes { // the leader, and one that asks it
		n.send("POST", TokenPath, redeems(s.grant(g, fmt.Sprintf("ann%d@company.com", i), nil)), agent).refusedOAuth(503, "temporarily_unavailable")
	}
	share.give("agent inbox-assistant", maxWriting/2)
	n := g.nodes[1]
	n.api.Quotas.forwarding.fill("agent inbox-assistant", maxForwarded/2)
	n.send("POST", TokenPath, redeems(s.grant(g, "bob@company.com", nil)), agent).refusedOAuth(503, "temporarily_unavailable")
}

// A caller whose writes fill its share at a node keeps neither others from writing nor anybody from a stop.
func TestWritesLeaveRoomForOthersAndForStops(t *testing.T) {
	g := newGroup(t, 2)
	for i, n := range g.nodes {
		ok[wire.Agent](n.send("POST", "/api/v1/agents", fmt.Sprintf(`{"profile":{"name":"a%d","agent_type":"autonomous"},"default_scopes":["x.read"]}`, i)), 201)
	}
	provisioner := "token " + g.addToken(t, "dpt_busy", identity.APIToken{Name: "busy", Roles: []identity.Role{identity.RoleProvisioner}}).ID
	for i, n := range g.nodes {
		require.Zero(t, n.api.Quotas.writing.taken()+n.api.Quotas.forwarding.taken())
		n.api.Quotas.writing.fill(provisioner, maxWriting/2)
		n.api.Quotas.forwarding.fill(provisioner, maxForwarded/2)
		person := fmt.Sprintf(`{"id":"user%d@example.com"}`, i)
		n.send("POST", "/api/v1/principals", person, token("dpt_busy")).refused(identity.CodeOverloaded)
		ok[wire.Principal](n.send("POST", "/api/v1/principals", person), 201)
		ok[wire.Kill](n.send("POST", fmt.Sprintf("/api/v1/agents/a%d/revoke", i), nil, token("dpt_busy")), 200)
	}
}
