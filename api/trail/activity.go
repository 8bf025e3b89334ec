package trail

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
)

// clockSkew is the largest difference between the clocks of two nodes.
const clockSkew = 4 * time.Second

// myActivity omits the addresses, credentials, policies and notes in a record, which can belong to other people.
func (a *handlers) myActivity(c *api.Call) error {
	if err := c.RequireRouteFormat(); err != nil {
		return err
	}
	answer := wire.ActivityPage{Records: []wire.Activity{}, Nodes: []wire.AuditNode{}, Complete: true}
	user, known := c.View().Principal(c.Caller().User.Principal)
	if !known || user.ID == audit.Autonomous { // the trail uses that name for all runs without a user
		return c.Answer(fasthttp.StatusOK, &answer)
	}
	q := audit.Query{
		Agent: c.QueryID("agent"), Principal: user.ID, Spellings: c.Spellings(user.ID), From: user.Created,
		Kinds: []audit.Kind{
			audit.KindMint, audit.KindExchange, audit.KindRefuse, audit.KindIntrospect, audit.KindEvaluate,
			audit.KindTool, audit.KindProxy, audit.KindApproval, audit.KindRevoke,
		},
	}
	// Records from before the principal existed belong to an earlier owner of the address.
	for _, id := range q.Spellings {
		if p, ok := c.View().Principal(id); ok {
			q.From = min(q.From, p.Created.Add(-clockSkew))
		}
	}
	page, err := a.readTrail(c, q)
	if err != nil {
		return err
	}
	answer.Complete, answer.Nodes = page.Complete, page.Nodes
	for i := range page.Records {
		var r struct {
			wire.Activity
			Detail string `json:"detail"`
		}
		if err := json.Unmarshal(page.Records[i].Line, &r); err != nil {
			return fmt.Errorf("reading an audit record: %w", err)
		}
		dryRun := r.Kind == string(audit.KindRevoke) && strings.HasPrefix(r.Detail, api.DryRunDetail)
		if r.Agent != "" && !dryRun {
			answer.Records = append(answer.Records, r.Activity)
		}
	}
	return c.Answer(fasthttp.StatusOK, &answer)
}
