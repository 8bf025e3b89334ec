package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

// A node needs attention beyond these limits.
const (
	nodeLowDisk            = 1 << 30
	nodeClockOffsetMillis  = 500 // a quarter of the offset that costs a node its lease
	nodeCertificateWarning = 14 * 24 * time.Hour
)

// clusterHealth is the cluster as the serving node sees it.
type clusterHealth struct {
	Nodes                 []clusterNode
	Leader                string // empty unless the leader responded and holds a lease
	Healthy               int
	Voters, ReachedVoters int
	Format, NewestFormat  int64
	MintingClosed         string
}

type clusterNode struct {
	wire.Member
	Status          wire.NodeStatus
	Condition, Tone string
	Findings        []string
}

func loadClusterHealth(r *web.Request) (*clusterHealth, error) {
	members, err := r.API.Members(r.Context())
	if err != nil {
		return nil, err
	}
	statuses, err := r.API.Status(r.Context())
	if err != nil {
		return nil, err
	}
	return assessCluster(members.Items, statuses.Items, r.Now()), nil
}

func assessCluster(members []wire.Member, statuses []wire.NodeStatus, now time.Time) *clusterHealth {
	h := new(clusterHealth)
	for _, member := range members {
		n := clusterNode{Member: member, Status: wire.NodeStatus{Error: "it was not asked"}}
		if i := slices.IndexFunc(statuses, func(s wire.NodeStatus) bool { return s.ID == member.ID }); i >= 0 {
			n.Status = statuses[i]
		}
		n.assess(now)
		if len(n.Findings) == 0 {
			h.Healthy++
		}
		if n.Role() == "leader" {
			h.Leader = n.ID
		}
		if n.Suffrage == "voter" {
			h.Voters++
			if n.Responded() { // gossip notices a failure only seconds later
				h.ReachedVoters++
			}
		}
		h.Format, h.NewestFormat = max(h.Format, n.Status.Format), max(h.NewestFormat, n.Status.NewestFormat)
		h.MintingClosed = cmp.Or(h.MintingClosed, n.Status.MintingClosed)
		h.Nodes = append(h.Nodes, n)
	}
	return h
}

// MayFail returns how many more voters can fail. It is negative if the serving node reaches no quorum.
func (h *clusterHealth) MayFail() int { return h.ReachedVoters - (h.Voters/2 + 1) }

// NotUpgraded lists the nodes that are not known to read the newest format.
func (h *clusterHealth) NotUpgraded() (ids []string) {
	for _, n := range h.Nodes {
		if n.Status.NewestFormat < h.NewestFormat {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// assess lists the findings. The first and most serious one sets the condition.
func (n *clusterNode) assess(now time.Time) {
	n.Condition, n.Tone = "Healthy", "good"
	check := func(applies bool, tone, condition, finding string) {
		if !applies {
			return
		}
		if len(n.Findings) == 0 {
			n.Condition, n.Tone = condition, tone
		}
		n.Findings = append(n.Findings, finding)
	}
	s := &n.Status
	if !n.Responded() {
		check(true, "bad", "No response", "Its state is unknown: "+s.Error)
		return
	}
	check(!s.Fresh, "bad", "No lease", "It neither mints nor checks tokens: "+cmp.Or(s.Detail, s.Reason))
	for _, c := range *cmp.Or(s.Certificates, new([]wire.Certificate)) {
		left := c.ExpiresAt.Time().Sub(now)
		check(left <= 0, "bad", "Certificate", "The certificate in "+c.Setting+" has expired")
		check(left > 0 && left < nodeCertificateWarning, "warn", "Certificate", "The certificate in "+c.Setting+" expires in "+web.Duration(left))
	}
	check(s.Draining, "warn", "Draining", "It does not mint and avoids leadership")
	check(n.Suffrage == "none", "warn", "Joining", "It has not finished joining")
	check(n.State != wire.MemberAlive, "warn", "No gossip", "It responds, but gossip does not reach it")
	check(s.PendingRevocations > 0, "warn", "Pending stops", "It holds "+web.Count(s.PendingRevocations, "uncommitted revocation"))
	check(s.DiskFreeBytes > 0 && s.DiskFreeBytes < nodeLowDisk, "warn", "Low disk", "Its disk has only "+n.Disk()+" free")
	check(math.Abs(s.ClockOffsetMilliseconds) > nodeClockOffsetMillis, "warn", "Clock", fmt.Sprintf("Its clock is off by %.0f ms", s.ClockOffsetMilliseconds))
}

// Responded reports whether the node's status is known.
func (n clusterNode) Responded() bool { return n.Status.Error == "" }

// Role requires a lease of a leader, because a deposed leader may not know of its successor yet.
func (n clusterNode) Role() string {
	if n.Status.Leader && n.Status.Fresh {
		return "leader"
	}
	return n.Suffrage
}

// Disk returns the free space.
func (n clusterNode) Disk() string {
	if n.Status.DiskFreeBytes == 0 { // a node exits before its disk is full
		return "unknown"
	}
	if n.Status.DiskFreeBytes < 1<<30 {
		return fmt.Sprint(n.Status.DiskFreeBytes>>20, " MiB")
	}
	return fmt.Sprint(n.Status.DiskFreeBytes>>30, " GiB")
}
