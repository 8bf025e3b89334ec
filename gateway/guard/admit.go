package guard

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/spool"
	"github.com/deputy-id/deputy/gateway/uplink"
	"github.com/deputy-id/deputy/identity"
)

const (
	callPrefix = "call_"
	// decisionTimeout leaves time to try every node, and to wait for an election.
	decisionTimeout = 10 * time.Second
	// maxTool is the longest tool name that fits into an audit record.
	maxTool = 320
)

// Request describes a call before its admission.
type Request struct {
	Caller *Caller
	Tool   string
	Scope  string // that the tool requires; "": the route does not list the tool
	// AllScopes is set for a message that needs several scopes. A challenge names them all, so one new token is enough.
	AllScopes []string
	// Content returns the arguments. It runs only if a node decides, and may be nil.
	Content func() wire.CallContent
	// Protocol marks a message that runs no tool, such as a handshake or a list. It needs no scope, decision or record.
	Protocol bool
	// Continues marks input for running work. The limit of detached calls does not refuse it.
	Continues bool
	// Listening marks a stream without an end of its own. It ends when the token expires, and at the start of a shutdown.
	Listening bool
	// Prepare, if set, connects to the tool before the decision, which may use up an approval.
	Prepare func(context.Context) *Refusal
}

// Admit decides and records a call. The caller must Finish an admitted call. The call is cancelled when ctx ends.
func (r *Route) Admit(ctx context.Context, request *Request) (*Call, *Refusal) {
	decision := r.newDecision(request)
	if refusal := r.checkScope(request); refusal != nil {
		if !r.ReportOnly {
			return nil, r.refuse(decision, refusal)
		}
		decision.Reason = string(refusal.Code)
	}
	// The call is open before the last check of its token. A stop therefore either fails that check or finds the call.
	c := &Call{ID: decision.ID, Caller: request.Caller, route: r, began: time.Now()}
	c.open = r.guard.uplink.Open(ctx, request.Caller.Claims)
	if refusal := r.guard.load.enter(c, !request.Protocol && !request.Continues); refusal != nil {
		c.open.Close(uplink.Ending{})
		return nil, r.Count(refusal)
	}
	if refusal := r.admit(c, request, decision); refusal != nil {
		c.Finish(Outcome{Code: refusal.Code})
		refusal.CallID = c.ID
		return nil, refusal
	}
	if request.Listening {
		c.Listen()
	}
	return c, nil
}

func (r *Route) admit(c *Call, request *Request, decision *spool.Decision) *Refusal {
	if decision.Time >= c.Caller.Claims.ExpiresAt() { // the body may have been slow
		return r.refuse(decision, r.expired())
	}
	if request.Prepare != nil {
		if refusal := request.Prepare(c.Context()); refusal != nil {
			return r.refuse(decision, r.checkOr(c, refusal))
		}
	}
	// A valid lease covers the settings that decide reads.
	if refusal := r.checkOr(c, nil); refusal != nil {
		return r.refuse(decision, refusal)
	}
	if request.Protocol {
		return nil
	}
	if refusal := r.decide(c, request, decision); refusal != nil {
		return r.refuse(decision, refusal)
	}
	var err error
	if c.ticket, err = r.guard.spool.Start(decision); err != nil {
		return r.Count(noRecord())
	}
	c.recorded = true
	if decision.Reason != "" {
		r.guard.metrics.reported.WithLabelValues(r.label, decision.Reason).Inc()
	}
	return r.checkOr(c, nil) // the decision and the disk may have been slow
}

func (r *Route) checkScope(request *Request) *Refusal {
	switch {
	case request.Protocol:
		return nil
	case request.Scope == "":
		return Refuse(http.StatusNotFound, CodeUnknownTool, "the gateway's configuration does not list %.128q; check the name, or ask an operator to add it", request.Tool)
	case !request.Caller.Claims.Scopes.Contains(request.Scope):
		return r.insufficientScope(request)
	}
	return nil
}

// checkOr checks the token's handles and the lease. If both are good, it returns otherwise.
func (r *Route) checkOr(c *Call, otherwise *Refusal) *Refusal {
	switch err := c.open.Check(); {
	case err == nil:
		return otherwise
	case errors.Is(err, uplink.ErrStopped):
		return r.revoked()
	}
	return noLease()
}

// decide asks a node if the application needs that, and adds the result to decision.
func (r *Route) decide(c *Call, request *Request, decision *spool.Decision) *Refusal {
	application, refusal := r.Settings()
	if refusal != nil || !application.AskNode || request.Scope == "" {
		return refusal
	}
	if r.guard.spool.Err() != nil { // before an approval is used up
		return noRecord()
	}
	answer, err := r.guard.ask(c.Context(), r.question(c, request))
	if err != nil {
		if c.Context().Err() == nil {
			r.guard.logger.Warn("no node has decided a call", "call", c.ID, "route", r.label, "error", err)
		}
		return r.checkOr(c, undecided(err))
	}
	decision.ByNode, decision.Record, decision.Reason = true, answer.Record, string(answer.Code)
	switch {
	case answer.Allowed:
		return nil
	case answer.Stopped:
		return r.invalidToken(answer.Code, answer.Message)
	}
	return &Refusal{Status: http.StatusForbidden, Code: answer.Code, Message: answer.Message, Decision: answer}
}

func (g *Guard) ask(ctx context.Context, question *wire.GatewayCall) (*wire.GatewayDecision, error) {
	if g.try != nil {
		if answer := g.try(ctx, question); answer != nil {
			return answer, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, decisionTimeout)
	defer cancel()
	return g.client.DecideCall(ctx, question)
}

func (r *Route) question(c *Call, request *Request) *wire.GatewayCall {
	question := &wire.GatewayCall{
		ID: c.ID, Gateway: r.guard.name, Token: c.Caller.token, Application: r.Application, Tool: request.Tool,
		RequiredScope: request.Scope, Traceparent: c.Caller.traceparent, ReportOnly: r.ReportOnly,
	}
	if c.Caller.SourceIP.IsValid() {
		question.SourceIP = c.Caller.SourceIP.String()
	}
	if request.Content != nil {
		question.CallContent = request.Content()
	}
	return question
}

// undecided separates a call that no node can read from a cluster that does not answer.
func undecided(err error) *Refusal {
	switch identity.CodeOf(err) {
	case identity.CodeInvalid, identity.CodeValidation, identity.CodeTooLarge:
		return Invalid("the call's name or arguments exceed what policies can check; send fewer or shorter arguments")
	}
	return unavailable(identity.CodeNotFresh, "no node has decided the call")
}

func noRecord() *Refusal {
	return unavailable(identity.CodeAuditUnavailable, "the gateway cannot record the call")
}

func (r *Route) newDecision(request *Request) *spool.Decision {
	var entropy [10]byte
	rand.Read(entropy[:])
	now, caller := identity.InstantOf(time.Now()), request.Caller
	return &spool.Decision{
		ID: identity.NewID(callPrefix, now, entropy), Time: now, Claims: caller.Claims, Application: r.Application,
		Tool: strings.ToValidUTF8(request.Tool[:min(len(request.Tool), maxTool)], ""), RequiredScope: request.Scope,
		Traceparent: caller.traceparent, SourceIP: caller.SourceIP,
	}
}

// refuse records a refusal, unless a node has done so.
func (r *Route) refuse(decision *spool.Decision, refusal *Refusal) *Refusal {
	refusal.CallID, decision.Reason = decision.ID, string(refusal.Code)
	if !decision.ByNode && decision.Tool != "" {
		_ = r.guard.spool.Refuse(decision) // the call is refused either way, and the spool reports its own failures
	}
	return r.Count(refusal)
}
