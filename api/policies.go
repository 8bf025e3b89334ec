package api

import (
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy/cedar"
)

// notePolicies tells of policies that this build can't read. Where they are enforced nothing is minted here, so
// an operator must know.
func (a *API) notePolicies(set *cedar.Set) {
	a.Hits.keep(set)
	for _, broken := range set.Broken() {
		a.Logger.Error("a policy can't be read by this version, and forbids everything where it is enforced", "policy", broken.Policy, "error", broken)
	}
	for _, p := range set.Policies() {
		if _, outdated := cedar.Newer(p); outdated {
			a.Logger.Warn("a policy has the text of an earlier release, which lets through what the newer one forbids; to replace it: deputy policy upgrade-defaults", "policy", p.ID)
		}
	}
}

// PolicyOf makes the domain's policy of a request and holds it to the schema. The mode may be left to Apply.
func PolicyOf(r *wire.PolicyRequest) (identity.Policy, error) {
	p := identity.Policy{ID: r.ID, Description: r.Description, Text: r.Text, Mode: r.Mode}
	checked := p
	if checked.Mode == "" {
		checked.Mode = identity.PolicyEnforce
	}
	return p, cedar.Check(&checked)
}
