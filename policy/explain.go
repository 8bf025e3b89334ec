package policy

import (
	"slices"

	"github.com/deputy-id/deputy/identity"
)

// Outcome is what one rule or policy came to in one decision.
type Outcome string

// The outcomes. Rules pass, refuse, or are not reached as one before them refused.
const (
	OutcomePasses           Outcome = "passes"
	OutcomeRefuses          Outcome = "refuses"
	OutcomeNotReached       Outcome = "not-reached"
	OutcomeForbids          Outcome = "forbids"           // an enforced policy
	OutcomeRequiresApproval Outcome = "requires-approval" // an enforced policy that an approval would lift
	OutcomeApproved         Outcome = "approved"          // a policy that would forbid without the approval
	OutcomeWouldForbid      Outcome = "would-forbid"      // a policy in mode monitor
	OutcomeError            Outcome = "error"             // it can't be told; an enforced policy then forbids
	OutcomeNotApplicable    Outcome = "not-applicable"    // a policy about other actions or other types of agent
	OutcomeOff              Outcome = "off"
)

// Explanation lists every rule and policy that a decision went through, and what each came to. It is written by the
// decision itself.
type Explanation struct {
	Allowed     bool
	Refusal     *identity.Error   // nil where it is allowed
	Session     *identity.Session // what is granted, for a session that is allowed
	Rules       []RuleOutcome     // in the order in which they speak
	Policies    []PolicyOutcome   // by id
	Diagnostics Diagnostics
}

// RuleOutcome is what one of the model's own rules came to.
type RuleOutcome struct {
	Rule    string
	Outcome Outcome
	Detail  string // of a refusal
}

// PolicyOutcome is what one policy came to.
type PolicyOutcome struct {
	Policy      string
	Mode        identity.PolicyMode
	Outcome     Outcome
	Application string // for which it forbids, where it is not for all
	Detail      string // of an error
}

// addRule records a rule's outcome.
func (x *Explanation) addRule(name string, refusal *identity.Error) {
	o := RuleOutcome{Rule: name, Outcome: OutcomePasses}
	if refusal != nil {
		o.Outcome, o.Detail = OutcomeRefuses, refusal.Message
	}
	x.Rules = append(x.Rules, o)
}

// AddPolicy records the outcome of one statement. A policy keeps the most severe outcome of its statements.
// It does nothing on a nil Explanation.
func (x *Explanation) AddPolicy(v *Verdict, outcome Outcome) {
	if x == nil {
		return
	}
	p := v.Policy
	o := PolicyOutcome{Policy: p.ID, Mode: p.Mode, Outcome: outcome, Detail: v.Failure}
	if v.Application != nil {
		o.Application = v.Application.Name
	}
	if n := len(x.Policies); n > 0 && x.Policies[n-1].Policy == p.ID {
		if severity(outcome) > severity(x.Policies[n-1].Outcome) {
			x.Policies[n-1] = o
		}
		return
	}
	x.Policies = append(x.Policies, o)
}

func severity(o Outcome) int {
	return slices.Index([]Outcome{
		OutcomeNotReached, OutcomePasses, OutcomeApproved, OutcomeWouldForbid, OutcomeRequiresApproval, OutcomeError, OutcomeForbids,
	}, o)
}

// finish adds what was not gone through, and why.
func (x *Explanation) finish(rules []string, set Policies, evaluated bool) {
	for _, name := range rules[len(x.Rules):] {
		x.Rules = append(x.Rules, RuleOutcome{Rule: name, Outcome: OutcomeNotReached})
	}
	if set == nil {
		return
	}
	recorded := make(map[string]PolicyOutcome, len(x.Policies))
	for _, p := range x.Policies {
		recorded[p.Policy] = p
	}
	x.Policies = nil
	for _, p := range set.Policies() {
		o, ok := recorded[p.ID]
		switch {
		case ok:
		case p.Mode == identity.PolicyOff:
			o = PolicyOutcome{Policy: p.ID, Mode: p.Mode, Outcome: OutcomeOff}
		case evaluated:
			o = PolicyOutcome{Policy: p.ID, Mode: p.Mode, Outcome: OutcomeNotApplicable}
		default:
			o = PolicyOutcome{Policy: p.ID, Mode: p.Mode, Outcome: OutcomeNotReached}
		}
		x.Policies = append(x.Policies, o)
	}
}
