package cedar

import (
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// tally collects the outcomes of all statements for one request.
type tally struct {
	verdict     policy.Verdict
	diagnostics *policy.Diagnostics
	explanation *policy.Explanation // may be nil
}

func (t *tally) pass(r *rule, outcome policy.Outcome) {
	t.explanation.AddPolicy(&policy.Verdict{Policy: r.policy}, outcome)
}

// forbid records a statement that forbids. The first enforced one becomes the verdict. A final refusal replaces one that an
// approval would lift, so that no human is asked in vain.
func (t *tally) forbid(v *policy.Verdict, outcome policy.Outcome) {
	t.explanation.AddPolicy(v, outcome)
	if v.Policy.Mode == identity.PolicyMonitor {
		t.diagnostics.Monitored = add(t.diagnostics.Monitored, v.Policy.ID)
		return
	}
	t.diagnostics.Forbidding = add(t.diagnostics.Forbidding, v.Policy.ID)
	if t.verdict.Policy == nil || t.verdict.NeedsApproval && !v.NeedsApproval {
		t.verdict = *v
	}
	t.verdict.UserMayApprove = t.verdict.UserMayApprove && v.UserMayApprove
}

// verdict describes a rule that forbids, or whose evaluation failed with err.
func (r *rule) verdict(f *facts, application *identity.Application, err error) (policy.Verdict, policy.Outcome) {
	v := policy.Verdict{Policy: r.policy, Application: application, Description: r.description, Hint: r.hint}
	outcome := policy.OutcomeForbids
	switch {
	case err != nil:
		v.Failure, outcome = reason(err), policy.OutcomeError
	case r.approval && !f.Approved:
		v.NeedsApproval, v.UserMayApprove, outcome = true, r.selfApproval, policy.OutcomeRequiresApproval
	}
	if r.policy.Mode == identity.PolicyMonitor {
		outcome = policy.OutcomeWouldForbid
	}
	return v, outcome
}

// add appends an id that is not the last one already: the statements of a policy come one after the other.
func add(ids []string, id string) []string {
	if n := len(ids); n > 0 && ids[n-1] == id {
		return ids
	}
	return append(ids, id)
}
