package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	// yieldEvery is how often a node that leads and should not looks for another.
	yieldEvery = 500 * time.Millisecond
	// yieldAsk bounds the question to a voter whether it would lead.
	yieldAsk = time.Second
	// yieldWait bounds a transfer; raft itself gives up after an election timeout.
	yieldWait = 5 * time.Second
)

// DrainMember has a node mint nothing and lead no more, or ends that; it runs at the leader. The node itself sees
// it in the log: see yieldLeadership and the api's check before each mint.
func (n *Node) DrainMember(ctx context.Context, id, by string, draining bool) (*identity.Member, uint64, error) {
	member, index, err := n.changeMember(ctx, by, fsm.DrainMember{ID: id, Draining: draining})
	if err != nil {
		return nil, 0, err
	}
	n.logger.Info("node is to drain or to serve", "member", id, "draining", draining, "by", by, "index", index)
	return member, index, nil
}

// whyNotLead says why this node should not lead while another could, or "".
func (n *Node) whyNotLead() string {
	if m, ok := n.fsm.View().Member(n.id); ok {
		switch {
		case !m.Barred.IsZero():
			return "it is being removed"
		case !m.Draining.IsZero():
			return "it is draining"
		}
	}
	if n.disk.isLow() {
		return "its disk is nearly full"
	}
	return ""
}

// yieldLeadership hands leadership over whenever this node has it and should not: an election may bring it back.
func (n *Node) yieldLeadership(ctx context.Context) error {
	return every(ctx, yieldEvery, func() error {
		leads := n.cluster.IsLeader()
		wrongClock := n.proposer.clock.ShouldYield(leads)
		if !leads {
			return nil
		}
		why := n.whyNotLead()
		if why == "" && wrongClock {
			// Only of a leader it is sure that the wrong clock is its own, so no successor is refused for this.
			why = "its clock is wrong"
		}
		if why != "" {
			n.yieldOnce(ctx, why)
		}
		return nil
	})
}

// yieldOnce offers leadership to the voters that could take it, the furthest first.
func (n *Node) yieldOnce(ctx context.Context, why string) {
	for _, id := range n.successors() {
		ask, cancel := context.WithTimeout(ctx, yieldAsk)
		_, err := n.rpc.mayLead.call(ask, id, nil)
		cancel()
		if err != nil {
			n.logger.Debug("a voter can't take leadership", "member", id, "error", err)
			continue
		}
		transfer, cancel := context.WithTimeout(ctx, yieldWait)
		err = n.cluster.TransferLeadership(transfer, id)
		cancel()
		if err == nil {
			n.logger.Info("leadership handed over", "to", id, "why", why)
			return
		}
		n.logger.Info("handing leadership over", "to", id, "error", err)
	}
}

// successors are the voters that leadership could go to.
func (n *Node) successors() []string {
	view := n.fsm.View()
	servers := slices.DeleteFunc(n.cluster.Servers(), func(server cluster.Server) bool {
		m, ok := view.Member(server.ID)
		return server.ID == n.id || server.Suffrage != cluster.SuffrageVoter || !server.Healthy ||
			!ok || !m.Removed.IsZero() || !m.Barred.IsZero() || !m.Draining.IsZero()
	})
	slices.SortStableFunc(servers, func(a, b cluster.Server) int { return cmp.Compare(b.LastIndex, a.LastIndex) })
	ids := make([]string, len(servers))
	for i, server := range servers {
		ids[i] = server.ID
	}
	return ids
}

// serveMayLead answers the leader that wants to hand over; the error says why not to this node.
func (n *Node) serveMayLead(context.Context, cluster.Member, []byte) ([]byte, error) {
	if why := n.whyNotLead(); why != "" {
		return nil, errors.New("not to this node: " + why)
	}
	return nil, nil
}

// TransferLeadership hands over to a voter, or to the one furthest along where to is empty.
func (n *Node) TransferLeadership(ctx context.Context, to string) error {
	if len(n.otherVoters()) == 0 {
		return identity.Errorf(identity.CodeConflict, "no other member has a vote, so no other member can lead").
			WithHint("join more nodes, or wait until `deputy cluster members` shows another voter")
	}
	err := n.cluster.TransferLeadership(ctx, to)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cluster.ErrUnknownMember):
		return identity.Errorf(identity.CodeNotFound, "there is no voter %q", to).WithHint("`deputy cluster members` lists them")
	case errors.Is(err, cluster.ErrNoVote):
		return identity.Errorf(identity.CodeConflict, "member %q has no vote, so it can't lead", to).
			WithHint("name a voter, or none; `deputy cluster members` lists them")
	case errors.Is(err, cluster.ErrSuccessorDown):
		return identity.Errorf(identity.CodeConflict, "member %q does not answer, so it can't lead", to).
			WithHint("name a running voter, or none; `deputy cluster members` lists them").WithCause(err)
	case errors.Is(err, cluster.ErrNotHandedOver):
		return identity.Errorf(identity.CodeOutcomeUnknown, "leadership was not handed over in time; the other may still take it").
			WithHint("`deputy cluster members` shows who leads; ask again where it is the same").WithCause(err)
	}
	return clusterError(err)
}
