package node

import (
	"context"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// Servers are the members of the Raft configuration as this node sees them.
func (n *Node) Servers() []api.Server {
	servers := n.cluster.Servers()
	answer := make([]api.Server, len(servers))
	for i, server := range servers {
		answer[i] = api.Server{
			ID: server.ID, Suffrage: server.Suffrage, Leader: server.Leader, Alive: server.Alive, Applied: server.Applied,
		}
	}
	return answer
}

// self is this node as it wants to be listed.
func (n *Node) self() identity.Member {
	return identity.Member{
		ID: n.id, Key: n.o.Cluster.Key.Public(),
		ClusterAddr: n.cluster.ClusterAddr(), GossipAddr: n.cluster.GossipAddr(), PublicURL: n.o.PublicURL,
		Joined: n.now(),
	}
}

// memberIDs lists the member table, non-voters included.
func (n *Node) memberIDs() (ids []string) {
	for _, m := range n.fsm.View().Members() {
		ids = append(ids, m.ID)
	}
	return ids
}

func (n *Node) otherVoters() (ids []string) {
	for _, server := range n.cluster.Servers() {
		if server.Suffrage == cluster.SuffrageVoter && server.ID != n.id {
			ids = append(ids, server.ID)
		}
	}
	return ids
}

// changeMember commits a command that returns a member. Only a removal may name a removed member.
func (n *Node) changeMember(ctx context.Context, by string, body fsm.Body) (*identity.Member, uint64, error) {
	result, err := n.proposer.commit(ctx, by, body)
	if err != nil {
		return nil, 0, err
	}
	member, ok := result.Value.(*identity.Member)
	if !ok {
		return nil, 0, identity.Errorf(identity.CodeInternal, "BUG: the state machine answered %T to %s", result.Value, body.Type())
	}
	if !member.Removed.IsZero() && body.Type() != fsm.TypeRemoveMember {
		return nil, 0, identity.Errorf(identity.CodeMemberRemoved, "member %s was removed at %s", member.ID, member.Removed)
	}
	return member, result.Index, nil
}

// directory shows the replicated member table to the cluster, which checks every connection against it.
type directory struct{ fsm *fsm.FSM }

func (d directory) Member(id string) (cluster.Member, bool) {
	m, ok := d.fsm.View().Member(id)
	if !ok || !m.Removed.IsZero() {
		return cluster.Member{}, false
	}
	return peer(m), true
}

func (d directory) MemberByKey(key []byte) (cluster.Member, bool) {
	m, ok := d.fsm.View().MemberByKey(key)
	if !ok || !m.Removed.IsZero() {
		return cluster.Member{}, false
	}
	return peer(m), true
}

func (d directory) Members() []cluster.Member {
	members := d.fsm.View().Members()
	peers := make([]cluster.Member, len(members))
	for i, m := range members {
		peers[i] = peer(m)
	}
	return peers
}

func peer(m *identity.Member) cluster.Member {
	return cluster.Member{
		ID: m.ID, Key: m.Key, ClusterAddr: m.ClusterAddr, GossipAddr: m.GossipAddr, PublicURL: m.PublicURL,
	}
}
