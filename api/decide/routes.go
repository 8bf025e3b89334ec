// Package decide serves decisions that mint nothing: AuthZEN evaluations, explanations of tokens, simulations, and replays of
// draft policies over the audit trail.
package decide

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

type handlers struct{ *api.API }

// Routes is this package's api.Module.
func Routes(frame *api.API) ([]api.Route, error) {
	return (&handlers{API: frame}).routes(), nil
}

// A runtime that starts sessions for agents may also stand in front of what they call, so role runtime may ask about the
// agents of its token.
func (a *handlers) routes() []api.Route {
	deciders := []identity.Role{identity.RoleRuntime, identity.RoleAuditor}
	return []api.Route{
		{
			Method: "POST", Path: "/api/v1/policies/simulate", Name: "simulatePolicies", Kind: api.KindRead, Roles: api.Readers,
			Request: wire.SimulateRequest{}, Response: wire.Simulation{}, Or: wire.Replay{}, Status: 200, Summary: "Simulate a request, or replay the audit trail, with optional draft policies", Handler: a.simulate,
		},
		{
			Method: "POST", Path: "/api/v1/tokens/explain", Name: "explainToken", Kind: api.KindRead, Roles: api.Auditors,
			Request: wire.ExplainRequest{}, Response: wire.Explanation{}, Status: 200, Summary: "Explain why a token is valid or invalid", Handler: a.explain,
		},
		{
			Method: "POST", Path: evaluationPath, Name: "evaluateAccess", Kind: api.KindMint, Echoes: true, Roles: deciders,
			Request: wire.AccessEvaluation{}, Response: wire.AccessDecision{}, Status: 200,
			Summary: "Evaluate an agent's access (AuthZEN Authorization API 1.0), with an application's credentials or an API token", Handler: a.evaluateAccess,
		},
		{
			Method: "POST", Path: evaluationsPath, Name: "evaluateManyAccesses", Kind: api.KindMint, Echoes: true, Roles: deciders,
			Request: wire.AccessEvaluations{}, Response: wire.AccessDecisions{}, Status: 200,
			Summary: "Evaluate up to 100 access requests at once", Handler: a.evaluateManyAccesses,
		},
		{
			Method: "POST", Path: wire.CallDecisionsPath, Name: "decideCall", Kind: api.KindMint, Roles: []identity.Role{identity.RoleGateway}, Since: 2,
			Request: wire.GatewayCall{}, Response: wire.GatewayDecision{}, Status: 200,
			Summary: "Decide and record a call that a gateway is about to forward", Handler: a.decideCall,
		},
		{
			Method: "GET", Path: "/.well-known/authzen-configuration", Name: "decisionPoint", Kind: api.KindPublic, Echoes: true, Open: true, Response: wire.DecisionPoint{}, Status: 200,
			Summary: "Get the decision point's metadata (AuthZEN Authorization API 1.0)", Handler: a.decisionPoint,
		},
	}
}

const (
	evaluationPath  = "/access/v1/evaluation"
	evaluationsPath = "/access/v1/evaluations"
)
