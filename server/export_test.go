package server

import (
	"context"
	"crypto/rand"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/fsm"
)

// GossipKeys are the keys that are listed, as this node has heard of them.
func (s *Server) GossipKeys() [][]byte { return s.node.View().Settings().GossipKeys }

// GossipKeysInUse are the keys that this node gossips with.
func (s *Server) GossipKeysInUse() [][]byte { return s.node.Cluster().GossipKeys() }

// Commit proposes a command at the leader, past the api's checks.
func (s *Server) Commit(ctx context.Context, body fsm.Body) error {
	c := fsm.Command{By: "test", Body: body}
	rand.Read(c.ID[:])
	result, err := s.node.WithPorts(api.Options{}).Proposer.Propose(ctx, c)
	if result.Err != nil {
		return result.Err
	}
	return err
}

// View is the state as this node has it.
func (s *Server) View() *fsm.View { return s.node.View() }

// Alive are the members that this node's gossip holds for alive.
func (s *Server) Alive() (ids []string) {
	for _, server := range s.node.Cluster().Servers() {
		if server.Alive {
			ids = append(ids, server.ID)
		}
	}
	return ids
}
