package decide

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy/arguments"
)

// maxCalledName fits an MCP resource's URI of 8 KiB, even if every byte needs percent-encoding.
const maxCalledName = 25 << 10

// decideCall decides a call that a gateway is about to forward. It is an evaluation with another request and response.
func (a *handlers) decideCall(c *api.Call) error {
	if err := a.Authorize(c); err != nil {
		return err
	}
	if err := c.RequireRouteFormat(); err != nil {
		return err
	}
	e, err := readCall(c)
	if err != nil {
		return err
	}
	out, err := a.evaluate(c, e)
	if err != nil {
		return err
	}
	done := []evaluated{out}
	if err := a.finishEvaluations(c, done); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, a.showCall(c, &done[0]))
}

func readCall(c *api.Call) (*evaluation, error) {
	call := new(wire.GatewayCall)
	if err := c.DeepBody(call, 1+arguments.MaxDepth); err != nil {
		return nil, err
	}
	switch token := c.Caller().Token; {
	case !c.AdoptID(call.ID):
		return nil, api.InvalidField("/id", "must have 1 to 64 letters, digits, '-', '_' or '.'")
	case !token.MayGuard(call.Application):
		return nil, identity.Errorf(identity.CodeForbidden, "API token %s does not guard application %.64q", token.ID, call.Application).
			WithHint("an admin can create one that does: deputy api-token create NAME --role gateway --application APPLICATION")
	case call.Gateway == "" || len(call.Gateway) > maxToolName:
		return nil, api.InvalidField("/gateway", "must have 1 to %d bytes", maxToolName)
	case call.Tool == "" || len(call.Tool) > maxCalledName:
		return nil, api.InvalidField("/tool", "must have 1 to %d bytes", maxCalledName)
	case len(call.Arguments) > wire.MaxCallArguments:
		return nil, identity.Errorf(identity.CodeTooLarge, "the arguments have %d bytes; at most %d are allowed", len(call.Arguments), wire.MaxCallArguments)
	case validToolCall(call.RequiredScope, "") != nil:
		return nil, api.InvalidField("/required_scope", "must be one scope")
	case validToolCall("", call.OpaqueHash) != nil:
		return nil, api.InvalidField("/opaque_hash", "must be a SHA-256 in hexadecimal")
	}
	text := contentText(&call.CallContent)
	e := &evaluation{
		call: call, alone: !call.ReportOnly, subject: wire.AccessSubject{Type: subjectToken, ID: call.Token},
		application: call.Application, tool: call.Tool, requiredScope: call.RequiredScope, argumentsHash: identity.HashArguments(text),
	}
	if call.SourceIP != "" {
		var err error
		if e.source, err = netip.ParseAddr(call.SourceIP); err != nil {
			return nil, api.InvalidField("/source_ip", "is %.64q; it must be an IP address", call.SourceIP)
		}
	}
	return e, nil
}

// contentText is what the hash in the call's record covers. It is cheaper than canonicalCall, which only approvals need.
func contentText(content *wire.CallContent) string {
	if content.Target == "" && len(content.Parameters) == 0 && content.OpaqueHash == "" {
		return cmp.Or(string(content.Arguments), "{}")
	}
	head := *content
	head.Arguments, head.Extra, head.Body, head.Hidden = nil, nil, "", ""
	return "HTTP " + string(api.EncodeJSON(head)) + string(content.Arguments)
}

// content is what the call passes to its tool.
func (e *evaluation) content() arguments.Content {
	if e.call == nil {
		return arguments.Text(e.arguments)
	}
	content := arguments.Content{JSON: e.call.Arguments, Opaque: e.call.OpaqueHash != "", Upload: e.call.Upload}
	for _, p := range e.call.Parameters {
		content.Parameters = append(content.Parameters, arguments.Parameter(p))
	}
	return content
}

// concludeCall is conclude for a gateway. In report-only mode, the policies that forbid count as monitored.
func (e *evaluated) concludeCall(call *wire.GatewayCall, refusal *identity.Error) {
	e.refusal, e.Decision = refusal, refusal == nil
	if refusal == nil || !call.ReportOnly {
		return
	}
	switch refusal.Code {
	case identity.CodeScopeNotAllowed, identity.CodeArgumentInvalid, identity.CodePolicyDenied, identity.CodeApprovalRequired:
		e.Decision = true
		for i := range e.hits {
			d := &e.hits[i].diagnostics
			d.Forbidding, d.Monitored = nil, slices.Concat(d.Forbidding, d.Monitored)
		}
	}
}

// fillCall turns the record of an evaluation into that of a gateway's call.
func fillCall(r *audit.Record, call *wire.GatewayCall, out *evaluated) {
	r.Kind, r.Detail = audit.KindProxy, "gateway "+call.Gateway
	r.TraceID, r.SpanID = audit.ParseTraceparent(call.Traceparent)
	if out.Decision && out.refusal != nil {
		r.Detail, r.Policies = "report-only; "+r.Detail, nil
	}
}

func (a *handlers) showCall(c *api.Call, out *evaluated) *wire.GatewayDecision {
	shown := &wire.GatewayDecision{Allowed: out.Decision}
	if out.sequence != 0 {
		shown.Record = &wire.AuditReceipt{Node: a.NodeID, Sequence: out.sequence}
	}
	if out.approval != nil {
		shown.Approval = out.approval.ID
	}
	if refusal := out.refusal; refusal != nil {
		shown.Code, shown.Message, shown.PolicyID, shown.Approval = refusal.Code, refusal.Redacted().Error(), refusal.Policy, refusal.Approval
		switch refusal.Code {
		case identity.CodeSubjectInvalid, identity.CodeRevoked, identity.CodeDelegationExpired,
			identity.CodeAgentSuspended, identity.CodeAgentDeactivated, identity.CodePrincipalSuspended:
			shown.Stopped = true
		}
	}
	shown.ApprovalURL = c.ApprovalPage(shown.Approval)
	return shown
}
