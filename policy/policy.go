// Package policy decides whether an agent gets a session, may call a tool, or may receive a delegation.
//
// Only the built-in rules allow anything. Those for a session are in rules.go: status, chain, delegation, scopes,
// audience and lifetime. Operators' policies run after the rules and can only forbid more. This package knows them
// through the Policies interface, which policy/cedar implements.
//
// The package is pure: it has no I/O, no clock and no state between requests. A Grant has only unexported fields, so a
// valid Grant proves that every rule passed.
package policy

import (
	"cmp"
	"net/netip"

	"github.com/deputy-id/deputy/identity"
)

// Applications is the part of the read model that the rules about audiences look things up in.
type Applications interface {
	// Application finds one by its name.
	Application(name string) (*identity.Application, bool)
	// ApplicationByAudience finds one by its audience URI.
	ApplicationByAudience(uri string) (*identity.Application, bool)
	// ApplicationOwning finds the one that a scope belongs to; a scope belongs to at most one.
	ApplicationOwning(scope string) (*identity.Application, bool)
}

// Request is everything that a decision rests on. All of it must come from one View, so that the decision
// holds for one state of the cluster. Decide reads it and keeps no pointer into it except for strings.
type Request struct {
	Now        identity.Instant
	SessionID  string              // ses_…, made by the caller
	Agent      *identity.Agent     // the agent that will act
	Credential string              // crd_… or tok_… that the caller proved itself with
	Principal  *identity.Principal // nil: an autonomous run
	Delegation *identity.Delegation

	// ClientCredential authenticated the client if Credential is a refresh chain. Such a delegation has no lender handle, so it fits.
	ClientCredential string

	// Parent is the session that a sub-agent's hop starts from, nil if this is no hop. The hop acts for the
	// parent's principal, under the parent's delegation.
	Parent        *identity.Session
	ParentHandles []identity.Handle // all that the parent token lists, and that of its signing key

	Requested     identity.Scopes // empty: the agent's defaults, as far as delegation and parent allow
	Audience      []string        // application names or audience URIs; empty: those that own a granted scope
	TriggerReason string
	Confirmation  string // thumbprint of the key that the token is bound to; empty: none
	MaxSeconds    int64  // the longest session that the caller requests; 0: the agent's maximum

	Applications      Applications
	Issuer            string // the audience of a token whose scopes belong to no application
	OfflineTTLSeconds int64  // the longest token for an application that verifies offline; 0: the default
	SourceIP          netip.Addr

	Policies Policies           // nil: only the built-in rules
	Approval *identity.Approval // what a human said to this very request, nil: nothing
	// AsAsked says that approvals are for the words of a request, as nodes of the first release have it: see SessionTerms.
	AsAsked bool
}

// Engine decides requests. It has no state and is safe for concurrent use.
type Engine struct{}

// NewEngine returns an engine.
func NewEngine() *Engine { return &Engine{} }

// Decide makes g a valid Grant, or invalidates g and returns an *identity.Error with the refusing rule's code and a hint.
// The broadest rule runs first, so a suspended agent is reported before a missing scope. Policies run last. They also
// run after a rule has refused, and the error then names a policy that agrees.
//
// The parent of the request must not be the session of g itself.
func (e *Engine) Decide(r *Request, g *Grant) error {
	if err := e.decide(r, g, nil); err != nil {
		return err
	}
	return nil
}

// Explain decides as Decide does, and tells how it came to that.
func (e *Engine) Explain(r *Request) *Explanation {
	g, x := new(Grant), new(Explanation)
	x.Refusal = e.decide(r, g, x)
	x.Allowed = x.Refusal == nil
	x.Session = g.Session()
	x.Diagnostics = *g.Diagnostics()
	x.finish(sessionRules.names(), r.Policies, g.evaluated)
	return x
}

// rules are checks in order, each of which fills in its part of what is decided.
type rules[R, D any] []struct {
	name  string
	check func(R, D) *identity.Error
}

// run asks the rules until one refuses.
func (list rules[R, D]) run(r R, d D, x *Explanation) *identity.Error {
	for i := range list {
		err := list[i].check(r, d)
		if x != nil {
			x.addRule(list[i].name, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (list rules[R, D]) names() []string {
	out := make([]string, len(list))
	for i := range list {
		out[i] = list[i].name
	}
	return out
}

// decide is the one path of Decide and Explain. g is worth nothing until all rules and policies have agreed; what is
// left of it after a refusal are the diagnostics.
func (e *Engine) decide(r *Request, g *Grant, x *Explanation) *identity.Error {
	*g = Grant{}
	err := sessionRules.run(r, g, x)
	if g.evaluated = wellFormed(err); g.evaluated {
		g.diagnostics.Delegation = g.session.Delegation
		if applies(r.Policies, CreateSession, r.Agent) {
			g.diagnostics.Forbidding, g.diagnostics.Monitored = g.policySpace[0:0:2], g.policySpace[2:2]
			verdict := r.Policies.Evaluate(r.facts(g, err == nil), &g.diagnostics, x)
			err = combine(err, &verdict, CreateSession)
		}
	}
	if err != nil {
		*g = Grant{diagnostics: g.diagnostics, evaluated: g.evaluated, policySpace: g.policySpace}
		return err
	}
	g.applications = nil // Decide keeps nothing of the request but strings
	g.self = g
	return nil
}

// wellFormed reports whether the rules found the request complete enough for policies to evaluate it.
func wellFormed(refusal *identity.Error) bool {
	return refusal == nil || refusal.Code != identity.CodeInternal && refusal.Code != identity.CodeInvalid
}

func applies(p Policies, action Action, agent *identity.Agent) bool {
	return p != nil && p.Applies(action, agent.Type)
}

// combine joins the results of rules and policies. A rule's refusal keeps its code, and names a policy that agrees.
func combine(refusal *identity.Error, v *Verdict, action Action) *identity.Error {
	switch {
	case v.Policy == nil:
		return refusal
	case refusal != nil:
		return refusal.WithPolicy(v.Policy.ID)
	}
	return v.refusal(action)
}

// facts describes the session that would be granted. If a rule refused, it describes the request, without applications.
func (r *Request) facts(g *Grant, passed bool) Facts {
	s := &g.session
	f := Facts{
		Action: CreateSession, Now: r.Now, Agent: r.Agent, User: r.Principal,
		Scopes: cmp.Or(s.Scopes, r.Requested, r.Agent.DefaultScopes), Depth: 1,
		Reason: r.TriggerReason, SourceIP: r.SourceIP.Unmap(), Seconds: r.Agent.MaxSessionSeconds,
		Approved:     r.Approval != nil && r.Approval.Covers(r.Agent.Name, SessionBinding(r), r.Now),
		SelfApproved: r.Approval != nil && r.Approval.DecidedByUser,
	}
	if r.Parent != nil {
		f.Depth += int64(len(r.Parent.Chain))
		f.ParentAgent = r.Parent.Actor().Agent
	}
	if s.Expires > 0 {
		f.Seconds = int64(s.Expires-s.Issued) / 1000
	} else if r.MaxSeconds > 0 {
		f.Seconds = min(f.Seconds, r.MaxSeconds)
	}
	if passed {
		f.Applications, f.Audience = g.applications, s.Audience
	}
	return f
}
