package api

import (
	"encoding/json"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

// fillApproval fills in what the approval is about that was asked for, decided on or used up.
func (c *Call) fillApproval(r *audit.Record) {
	id, named := strings.CutPrefix(r.Target, "approvals/")
	if !named {
		return
	}
	r.Approval = id
	x, ok := c.api.FSM.View().Approval(id)
	if !ok {
		return
	}
	r.Agent, r.Principal, r.Session, r.Scope = x.Agent, x.Principal, x.Session, string(x.Scopes)
	r.Tool, r.ArgumentsHash, r.Audience, r.Expires = x.Tool, x.ArgumentsHash, x.Audience, x.Expires
	if x.Kind == identity.ApprovalTool {
		r.Audience = append(r.Audience, x.Application)
	}
	if x.Policy != "" {
		r.Policies = append(c.Audit.Policies[:0], x.Policy)
	}
	if r.Detail = x.Reason; x.Note != "" && c.route.Name != "requestApproval" {
		r.Detail = x.Note
	}
}

// DryRunDetail begins the detail of a dry run's record.
const DryRunDetail = "dry run, nothing was changed;"

// fillChange fills in what was changed, and how that went.
func (c *Call) fillChange(r *audit.Record) {
	if c.caller.Agent != nil {
		r.Agent, r.Principal = c.caller.Agent.Name, c.Audit.User
	}
	c.Audit.FillClaims(r, c.Audit.Claims)
	r.Target = c.targetOfChange()
	if user := c.Audit.pairUser; user != "" {
		r.Agent, _ = c.Param("id")
		r.Principal, r.Target = user, "agents/"+r.Agent+"/principals/"+user
	}
	r.Index = c.outcome.index
	handles := c.Audit.handles
	if len(c.outcome.handles) > 0 {
		handles = c.outcome.handles
	}
	if r.Kind == audit.KindRevoke {
		r.Time = c.Audit.stopped // the record is written after the fence, but must precede the calls that the stop ended
	}
	r.Handles = c.Audit.trail[:0]
	for _, h := range handles {
		r.Handles = append(r.Handles, string(h))
	}
	r.Detail = c.reasonOfChange()
	if c.outcome.receipt != "" {
		r.Detail = strings.TrimPrefix(r.Detail+"; receipt: "+c.outcome.receipt, "; ")
	}
	if c.outcome.status == fasthttp.StatusAccepted && r.Reason == "" {
		r.Detail = strings.TrimSpace("kept until a majority is back; " + r.Detail)
	}
	if dry, _ := c.Flag("dry_run"); dry {
		r.Detail = strings.TrimSpace(DryRunDetail + " " + r.Detail)
	}
}

// targetOfChange is the object of a write, as its path below /api/v1: agents/inbox-assistant.
func (c *Call) targetOfChange() string {
	const root = "/api/v1/"
	if location := c.outcome.created; location != "" {
		return strings.TrimPrefix(location, root)
	}
	template, found := strings.CutPrefix(c.route.Path, root)
	if !found {
		return c.revokedGlobally()
	}
	if c.route.Name == "registerGateway" && c.outcome.status == fasthttp.StatusOK {
		// Only the body names the instance, and the handler may have run on another node.
		var r wire.GatewayRegistration
		if json.Unmarshal(c.ctx.PostBody(), &r) == nil {
			return template + "/" + r.Instance
		}
	}
	parts := strings.Split(template, "/")
	last := 0
	for i, part := range parts {
		if strings.HasPrefix(part, "{") {
			parts[i], _ = c.Param(strings.Trim(part, "{}"))
			last = i
		}
	}
	if last == 0 {
		return template
	}
	return strings.Join(parts[:last+1], "/")
}

// reasonOfChange is the caller's reason, in the query or in the body.
func (c *Call) reasonOfChange() string {
	if reason := c.Query("reason"); reason != "" {
		return reason
	}
	if c.Audit.stated {
		return c.Audit.statement
	}
	var body struct {
		Reason string `json:"reason"`
	}
	if c.route.Media != "" || len(c.ctx.PostBody()) == 0 || // a backup comes as a stream, which is not to be read here
		json.Unmarshal(c.ctx.PostBody(), &body) != nil {
		return ""
	}
	return body.Reason
}
