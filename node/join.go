package node

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// joinTimeout bounds one question to one member.
const joinTimeout = 15 * time.Second

// join has this node admitted to a running cluster. It returns once a member's answer says so; the node is
// really in when it has applied the index of that answer.
func (n *Node) join(ctx context.Context) (answer joinAnswer, err error) {
	token, err := ParseJoinToken(n.o.JoinToken)
	if err != nil {
		return answer, err
	}
	self := n.self()
	request := joinRequest{
		Secret: token.Secret, NodeID: self.ID,
		ClusterAddr: self.ClusterAddr, GossipAddr: self.GossipAddr, PublicURL: self.PublicURL, NewestFormat: fsm.LatestFormat,
	}
	err = n.retry(ctx, "joining the cluster", func(ctx context.Context) (err error) {
		var failures []error
		for _, target := range token.Members {
			if answer, err = n.callJoin(ctx, target, joinTimeout, request); err == nil {
				return nil
			}
			if e := answer.Error; e != nil && e.Code != identity.CodeNoLeader && e.Code != identity.CodeOutcomeUnknown && e.Code != identity.CodeInternal {
				return finalError{e}
			}
			failures = append(failures, fmt.Errorf("%s: %w", target.Address, err))
		}
		return errors.Join(failures...)
	})
	return answer, err
}

// callJoin uses the one protocol that members serve to unknown nodes. It returns a refusal as the error, too.
func (n *Node) callJoin(ctx context.Context, target JoinTarget, wait time.Duration, request joinRequest) (joinAnswer, error) {
	body, err := encode(request)
	if err != nil {
		return joinAnswer{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	answer, err := decode[joinAnswer](cluster.JoinCall(ctx, target.Address, target.Key, n.o.Cluster.Key, body))
	if answer.Error != nil {
		return answer, answer.Error
	}
	return answer, err
}

// serveJoin answers a new node on any member; the decision is the leader's.
func (n *Node) serveJoin(ctx context.Context, key ed25519.PublicKey, remote net.Addr, body []byte) ([]byte, error) {
	var request joinRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return json.Marshal(joinAnswer{Error: identity.Errorf(identity.CodeInvalid, "the join request is not JSON")})
	}
	request.Key, request.From = key, remote.String()
	answer, err := n.rpc.admit.callLeader(ctx, request)
	if err != nil {
		n.logger.Warn("passing on a join request", "joiner", request.NodeID, "from", request.From, "error", err)
		return json.Marshal(joinAnswer{Error: asError(clusterError(err))})
	}
	return json.Marshal(answer)
}

// serveAdmit is the leader's side: into the member table first, then into the Raft configuration. Both can be
// repeated, so a joiner that lost the answer asks again with the same token.
func (n *Node) serveAdmit(ctx context.Context, _ cluster.Member, request joinRequest) (joinAnswer, error) {
	answer, err := n.admit(ctx, request)
	if err != nil {
		n.logger.Info("a node was not admitted", "joiner", request.NodeID, "from", request.From, "error", err)
		return joinAnswer{Error: asError(err)}, nil
	}
	n.logger.Info("node admitted", "joiner", request.NodeID, "from", request.From, "index", answer.Index)
	return answer, nil
}

func (n *Node) admit(ctx context.Context, request joinRequest) (joinAnswer, error) {
	if !n.proposer.IsLeader() {
		return joinAnswer{}, clusterError(cluster.ErrNotLeader)
	}
	if gone := n.removed(request.Key); gone != nil {
		return joinAnswer{}, gone
	}
	if err := request.validate(); err != nil {
		return joinAnswer{}, err
	}
	hash := identity.HashSecret(request.Secret)
	// An unknown node with a made-up secret must not get to write to the log, not even a refusal.
	if _, ok := n.fsm.View().JoinTokenByHash(hash[:]); !ok {
		return joinAnswer{}, identity.Errorf(identity.CodeJoinTokenInvalid, "the join token is not one of this cluster's").
			WithHint("make a new one on a member: deputy cluster join-token")
	}
	if have, reads := n.fsm.View().Format(), max(request.NewestFormat, fsm.FirstFormat); reads < have {
		return joinAnswer{}, identity.Errorf(identity.CodeConflict, "the cluster's format is %d, and the node's version reads formats up to %d", have, reads).
			WithHint("install the version on it that the cluster runs")
	}
	result, err := n.proposer.commit(ctx, request.NodeID, fsm.AdmitMember{
		Member: identity.Member{
			ID: request.NodeID, Key: request.Key,
			ClusterAddr: request.ClusterAddr, GossipAddr: request.GossipAddr, PublicURL: request.PublicURL,
			Joined: n.now(), JoinedFrom: request.From,
		},
		JoinTokenHash: hash[:],
	})
	if err != nil {
		return joinAnswer{}, err
	}
	if err := n.cluster.AddNonvoter(ctx, request.NodeID, request.ClusterAddr); err != nil {
		return joinAnswer{}, clusterError(err)
	}
	view := n.fsm.View()
	answer := joinAnswer{Index: result.Index, Cluster: view.Settings().ClusterID, GossipKeys: view.Settings().GossipKeys}
	for _, m := range view.Members() {
		answer.Members = append(answer.Members, *m)
	}
	return answer, nil
}

// removed says that the holder of a key was removed, or nil.
func (n *Node) removed(key []byte) *identity.Error {
	m, ok := n.fsm.View().MemberByKey(key)
	if !ok || m.Removed.IsZero() {
		return nil
	}
	return identity.Errorf(identity.CodeMemberRemoved, "node %s was removed from the cluster at %s", m.ID, m.Removed).
		WithHint("an id is never used again: to come back, empty the data folder, choose a new node_id and join with a new token")
}
