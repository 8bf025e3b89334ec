package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

func (a *app) clusterCommand() *cobra.Command {
	r := resource{app: a, path: "cluster", noun: "node", idName: "NODE", sample: "n4", idsFrom: "/api/v1/cluster/members"}
	return group(&cobra.Command{Use: "cluster", Short: "Manage nodes, keys, settings and backups"},
		r.command("members", "List the nodes as the responding node sees them", "", listMembers),
		r.command("status", "Show the leader, the health of each node, and how many voters may fail", "-o json | jq .may_fail", a.clusterStatus),
		a.clusterJoinToken(r), clusterDrain(r), a.clusterRemove(r), clusterTransfer(r), clusterRotateKeys(r), clusterRotateGossip(r),
		a.clusterSettings(), a.clusterSnapshot(), a.clusterRestore(r), clusterOpen(r), a.clusterFinishUpgrade(r),
	)
}

func listMembers(in *input) (any, error) {
	get := func(ctx context.Context, _ client.List) (*client.Page[wire.Member], error) {
		return in.client.Members(ctx)
	}
	return list(in, get, "ID STATE ROLE URL CLUSTER GOSSIP JOINED", func(s *sheet, m *wire.Member) {
		s.row(m.ID, m.State, memberRole(m), m.PublicURL, m.ClusterAddress, m.GossipAddress, s.when(m.JoinedAt))
	})
}

func memberRole(m *wire.Member) string {
	if m.Leader {
		return "leader"
	}
	return m.Suffrage
}

// clusterStatus is what an operator asks first: is there a leader, and how much may still fail.
type clusterStatus struct {
	Settings    wire.Settings `json:"settings"`
	Leader      string        `json:"leader"`
	Voters      int           `json:"voters"`
	VotersAlive int           `json:"voters_alive"`
	Nodes       int           `json:"nodes"`
	NodesAlive  int           `json:"nodes_alive"`
	// MayFail is how many more voters can fail before writes stop; -1 where they have stopped.
	MayFail int `json:"may_fail"`
	// MintingClosed explains why nothing is minted anywhere.
	MintingClosed string            `json:"minting_closed,omitempty"`
	Members       []wire.Member     `json:"members"`
	Freshness     []wire.NodeStatus `json:"freshness"`
}

func statusOf(settings *wire.Settings, members []wire.Member, nodes []wire.NodeStatus) *clusterStatus {
	status := &clusterStatus{Settings: *settings, Nodes: len(members), Members: members, Freshness: nodes}
	for i := range nodes {
		if status.MintingClosed == "" {
			status.MintingClosed = nodes[i].MintingClosed
		}
	}
	for i := range members {
		m := &members[i]
		alive := m.State == wire.MemberAlive
		if alive {
			status.NodesAlive++
		}
		if m.Leader {
			status.Leader = m.ID
		}
		if m.Suffrage == "voter" {
			status.Voters++
			if alive {
				status.VotersAlive++
			}
		}
	}
	quorum := status.Voters/2 + 1
	status.MayFail = max(status.VotersAlive-quorum, -1)
	return status
}

func writesText(mayFail int) string {
	switch {
	case mayFail < 0:
		return "stopped: too few voters are alive"
	case mayFail == 0:
		return "available, but stop if one more voter fails"
	}
	return fmt.Sprintf("available; %d more of the voters may fail", mayFail)
}

func (a *app) clusterStatus(in *input) (any, error) {
	settings, err := in.client.Settings(in.ctx)
	if err != nil {
		return nil, err
	}
	members, err := in.client.Members(in.ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := in.client.Status(in.ctx)
	if err != nil {
		return nil, err
	}
	status := statusOf(settings, members.Items, nodes.Items)
	if !settings.ProtectPolicies && slices.ContainsFunc(nodes.Items, func(n wire.NodeStatus) bool { return n.Format >= 2 }) {
		a.note("warning: policies are %s", protectionText(settings))
	}
	return nil, a.show(status, func(s *sheet) {
		s.field("Cluster", status.Settings.ClusterID)
		s.field("Issuer", status.Settings.Issuer)
		s.field("Leader", dash(status.Leader))
		s.field("Voters", fmt.Sprintf("%d of %d alive", status.VotersAlive, status.Voters))
		s.field("Nodes", fmt.Sprintf("%d of %d alive", status.NodesAlive, status.Nodes))
		s.field("Writes", writesText(status.MayFail))
		s.field("Minting", orOpen(status.MintingClosed))
		s.field("Format", formatText(status.Freshness))
		s.gap()
		s.row("NODE", "STATE", "ROLE", "FRESH", "APPLIED", "KEY", "VERSION", "NOTE")
		for i := range status.Members {
			m := &status.Members[i]
			s.node(m, nodeStatus(status.Freshness, m.ID))
		}
	})
}

func clusterTransfer(r resource) *cobra.Command {
	var to string
	cmd := r.command("transfer-leadership", "Make another voter the leader, for example before maintenance", "--to n2", func(in *input) (any, error) {
		transfer, err := in.client.TransferLeadership(in.ctx, to)
		return view{value: transfer, draw: func(s *sheet) {
			s.field("From", transfer.From)
			s.field("To", transfer.To)
		}}, err
	})
	cmd.Flags().StringVar(&to, "to", "", "id of the new leader (default: the voter with the most recent log)")
	return cmd
}

func orOpen(closed string) string {
	if closed == "" {
		return "open"
	}
	return "closed: " + closed + "; see deputy cluster open --help"
}

// nodeStatus returns a node's own report, or one with an error if the node was not asked.
func nodeStatus(nodes []wire.NodeStatus, id string) *wire.NodeStatus {
	if i := slices.IndexFunc(nodes, func(n wire.NodeStatus) bool { return n.ID == id }); i >= 0 {
		return &nodes[i]
	}
	return &wire.NodeStatus{ID: id, Error: "was not asked"}
}

// worthANote is how far a clock is off before the status shows it: a quarter of what costs a node its lease.
const worthANote = 500 * time.Millisecond

// node draws a member's row: what is known of it, and a note of all that is not as it should be.
func (s *sheet) node(m *wire.Member, n *wire.NodeStatus) {
	if n.Error != "" {
		s.row(m.ID, m.State, memberRole(m), "unknown", "", "", "", n.Error)
		return
	}
	fresh := "yes, as of " + millis(n.AgeMilliseconds) + " ago"
	var notes []string
	if !n.Fresh {
		fresh = "NO: " + n.Reason
		if n.Detail != "" && n.Detail != n.Reason {
			notes = append(notes, n.Detail)
		}
	}
	if n.Draining {
		notes = append(notes, "draining")
	}
	if n.PendingRevocations > 0 {
		notes = append(notes, fmt.Sprintf("%d revocations wait for a majority", n.PendingRevocations))
	}
	if off := time.Duration(n.ClockOffsetMilliseconds * float64(time.Millisecond)); off.Abs() > worthANote {
		notes = append(notes, "clock off by "+rounded(off))
	}
	keys := strings.TrimSpace(shortKey(n.KeyID) + " " + shortKey(n.ES256KeyID))
	s.row(m.ID, m.State, memberRole(m), fresh, fmt.Sprint(n.AppliedIndex), keys, versionText(n), commas(notes))
}

// shortKey returns enough of a key id to distinguish keys.
func shortKey(id string) string { return id[:min(len(id), 8)] }
