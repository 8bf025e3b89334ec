package policy

import "github.com/deputy-id/deputy/identity"

// Decision is the result for a tool call or a delegation. Unlike a Grant, it mints nothing.
type Decision struct {
	Allowed bool
	Diagnostics

	application [1]*identity.Application // of the tool, during the decision
}

// actionRequest is a request whose result is a Decision.
type actionRequest interface{ facts(*Decision) Facts }

// decideAction runs the rules, then the policies. It fills in x unless that is nil.
func decideAction[R actionRequest](list rules[R, *Decision], r R, policies Policies, x *Explanation) (Decision, error) {
	var d Decision
	refusal := list.run(r, &d, x)
	evaluated := wellFormed(refusal)
	if evaluated {
		if f := r.facts(&d); applies(policies, f.Action, f.Agent) {
			verdict := policies.Evaluate(f, &d.Diagnostics, x)
			refusal = combine(refusal, &verdict, f.Action)
		}
	}
	d.application[0], d.Allowed = nil, refusal == nil
	if x != nil {
		x.Allowed, x.Refusal, x.Diagnostics = d.Allowed, refusal, d.Diagnostics
		x.finish(list.names(), policies, evaluated)
	}
	if refusal != nil {
		return d, refusal
	}
	return d, nil
}

func explainAction[R actionRequest](list rules[R, *Decision], r R, policies Policies) *Explanation {
	x := new(Explanation)
	_, _ = decideAction(list, r, policies, x) // x has both results
	return x
}
