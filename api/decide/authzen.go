package decide

import (
	"fmt"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
)

// The decision point speaks AuthZEN's Authorization API 1.0: enforcement points, which are applications or gateways in
// front of them, ask whether the agent that calls may do what it wants. A denial is an answer like any other; a status
// of 4xx or 5xx says that there is no decision.

// identifyDecider lets in who may ask for decisions: an application, by HTTP Basic, or an API token.
func (a *handlers) identifyDecider(c *api.Call) error {
	if scheme, _ := api.Authorization(c.HTTP()); api.EqualFold(scheme, "basic") {
		return a.Authenticate(c, (*api.Call).IdentifyByHeader)
	}
	return a.Authorize(c)
}

func (a *handlers) evaluateAccess(c *api.Call) error {
	if err := a.identifyDecider(c); err != nil {
		return err
	}
	var request wire.AccessEvaluation
	if err := c.OpenBody(&request); err != nil {
		return err
	}
	one, err := a.evaluateAlone(c, &request)
	if err != nil {
		return err
	}
	return a.answerAccess(c, []evaluated{one}, one.AccessDecision)
}

// evaluateAlone answers the only question of a request. What no evaluation can be made of is a refused request, and what
// is about nothing that Deputy knows is denied: a denial is a decision like any other, and a status of 4xx says that the
// request was at fault (AuthZEN 1.0, Error Responses).
func (a *handlers) evaluateAlone(c *api.Call, r *wire.AccessEvaluation) (evaluated, error) {
	e, err := readEvaluation(c, r, "")
	if err != nil {
		return evaluated{}, err
	}
	e.alone = true
	return a.evaluate(c, e)
}

func (a *handlers) evaluateManyAccesses(c *api.Call) error {
	if err := a.identifyDecider(c); err != nil {
		return err
	}
	var request wire.AccessEvaluations
	if err := c.OpenBody(&request); err != nil {
		return err
	}
	if len(request.Evaluations) > wire.MaxEvaluations {
		return api.InvalidField("/evaluations", "has %d entries; at most %d are allowed", len(request.Evaluations), wire.MaxEvaluations)
	}
	semantic, err := readSemantic(request.Options)
	if err != nil {
		return err
	}
	if len(request.Evaluations) == 0 {
		whole, err := accessOr(&request.AccessEvaluationItem, &wire.AccessEvaluationItem{}, "")
		if err != nil {
			return err
		}
		one, err := a.evaluateAlone(c, whole)
		if err != nil {
			return err
		}
		return a.answerAccess(c, []evaluated{one}, wire.AccessDecisions{Decision: &one.Decision, Context: one.Context})
	}
	all := make([]*wire.AccessEvaluation, len(request.Evaluations))
	for i := range all {
		if all[i], err = accessOr(&request.Evaluations[i], &request.AccessEvaluationItem, fmt.Sprintf("/evaluations/%d", i)); err != nil {
			return err
		}
	}
	var answer wire.AccessDecisions
	done := make([]evaluated, 0, len(all))
	for i, one := range all {
		e, err := a.evaluateOneOfMany(c, one, fmt.Sprintf("/evaluations/%d", i))
		if err != nil {
			return err
		}
		done, answer.Evaluations = append(done, e), append(answer.Evaluations, e.AccessDecision)
		if semantic == wire.DenyOnFirstDeny && !e.Decision || semantic == wire.PermitOnFirstPermit && e.Decision {
			break
		}
	}
	return a.answerAccess(c, done, answer)
}

func (a *handlers) answerAccess(c *api.Call, done []evaluated, answer any) error {
	if err := a.finishEvaluations(c, done); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, answer)
}

// finishEvaluations waits for the records, checks the lease, and only then counts the policies' hits.
func (a *handlers) finishEvaluations(c *api.Call, done []evaluated) error {
	err := a.awaitEvaluations(c, done)
	if err == nil {
		err = a.RequireLease(c)
	}
	if err != nil {
		for i := range done {
			err = api.AfterSpending(done[i].approval, err)
		}
		return err
	}
	for i := range done {
		for j := range done[i].hits {
			a.Hits.Note(&done[i].hits[j].diagnostics, done[i].hits[j].hit)
		}
	}
	return nil
}

// evaluateOneOfMany answers one of several questions: one that makes no sense is denied, and the others are answered
// (AuthZEN 1.0, Access Evaluations API, Errors). What is wrong with this node fails all.
func (a *handlers) evaluateOneOfMany(c *api.Call, r *wire.AccessEvaluation, pointer string) (evaluated, error) {
	c.Audit.Reason, c.Audit.Claims = "", nil // of the question before
	e, err := readEvaluation(c, r, pointer)
	if err != nil {
		return a.denyUnknown(c, &evaluation{subject: r.Subject, action: r.Action.Name}, api.AsError(err))
	}
	out, err := a.evaluate(c, e)
	if err != nil && api.Problems[api.AsError(err).Code].Status < fasthttp.StatusInternalServerError {
		return a.denyUnknown(c, e, api.AsError(err))
	}
	return out, err
}

// decisionPoint is the metadata of the decision point.
func (a *handlers) decisionPoint(c *api.Call) error {
	issuer := c.View().Settings().Issuer
	if issuer == "" {
		if err := a.RequireLease(c); err != nil {
			return err
		}
	}
	c.HTTP().Response.SetStatusCode(fasthttp.StatusOK)
	c.HTTP().Response.Header.SetContentType(api.ContentTypeJSON)
	c.HTTP().Response.Header.Set(fasthttp.HeaderCacheControl, "public, max-age=300")
	c.HTTP().Response.SetBodyRaw(api.EncodeJSON(wire.DecisionPoint{
		PolicyDecisionPoint:       issuer,
		AccessEvaluationEndpoint:  strings.TrimRight(issuer, "/") + evaluationPath,
		AccessEvaluationsEndpoint: strings.TrimRight(issuer, "/") + evaluationsPath,
	}))
	return nil
}
