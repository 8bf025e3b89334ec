package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// finishUpgrade has the cluster write the newest format. From then on no member can go back to a version that does not
// read it, so each of them has to say that it does.
func (a *handlers) finishUpgrade(c *api.Call) error {
	if err := a.allRead(c); err != nil {
		return err
	}
	result, err := a.Propose(c, fsm.SetFormat{Format: fsm.LatestFormat, Members: len(c.View().AllMembers())})
	if err != nil {
		return err
	}
	a.Logger.Warn("the upgrade is finished; no node can go back to a version that reads older formats only",
		"by", c.Caller().ID(), "format", fsm.LatestFormat, "index", result.Index)
	answer := wire.Change{Index: result.Index}
	var warnings []string
	for _, id := range c.View().AmbiguousSubjects(api.MaxWarnings) {
		warnings = append(warnings, fmt.Sprintf(
			"%q is the id of an agent and of a principal, so services can't distinguish their tokens by sub; delete or rename one of them", id))
		answer.Warnings = &warnings
	}
	return c.Answer(fasthttp.StatusOK, answer)
}

// allRead returns an error that names the members which can't read the newest format, or did not say that they can.
func (a *handlers) allRead(c *api.Call) error {
	ctx, cancel := context.WithTimeout(context.Background(), statusWait)
	defer cancel()
	said := map[string]api.NodeStatus{}
	for _, n := range a.Cluster.Status(ctx) {
		said[n.ID] = n
	}
	var why []string
	for _, m := range c.View().Members() {
		switch n, asked := said[m.ID]; {
		case !asked || n.Error != "":
			why = append(why, m.ID+" did not answer")
		case n.Reads() < fsm.LatestFormat:
			why = append(why, fmt.Sprintf("%s runs a version that reads formats up to %d", m.ID, n.Reads()))
		}
	}
	if why == nil {
		return nil
	}
	return identity.Errorf(identity.CodeUpgradeUnderWay, "every node must read format %d, and %s", fsm.LatestFormat, strings.Join(why, "; ")).
		WithHint("upgrade these nodes, start those that are down, and remove those that are permanently lost: deputy cluster remove NODE")
}
