package api

import (
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy/cedar"
)

// NodeDecidesCalls reports whether a gateway must ask a node about each call to the application: the application declares
// arguments, or a policy may apply.
func (a *API) NodeDecidesCalls(c *Call, app *identity.Application) bool {
	return len(app.Arguments) > 0 || a.PoliciesOf(c).ConcernsCalls(app)
}

// CheckDeclared refuses a policy that does not match the declared arguments of the view's applications.
func CheckDeclared(view *fsm.View, p *identity.Policy) error {
	const pageSize = 1000
	return cedar.CheckDeclared(p, func(yield func(*identity.Application) bool) {
		for page := view.Applications("", pageSize); len(page) > 0; page = view.Applications(page[len(page)-1].Name, pageSize) {
			for _, application := range page {
				if !yield(application) {
					return
				}
			}
		}
	})
}

// declarationCheck returns the check for a write that could make policies and declared arguments disagree, or else nil.
func (a *API) declarationCheck(body fsm.Body) func(*fsm.View) error {
	switch b := body.(type) {
	case fsm.PutPolicy:
		return func(view *fsm.View) error { return CheckDeclared(view, &b.Policy) }
	case fsm.SetPolicyMode:
		return func(view *fsm.View) error {
			if p, ok := view.Policy(b.ID); ok && b.Mode != identity.PolicyOff {
				return CheckDeclared(view, p)
			}
			return nil
		}
	case fsm.CreateApplication:
		if len(b.Application.Arguments) > 0 {
			return a.redeclarationCheck("", b.Application)
		}
	case fsm.UpdateApplication:
		return a.redeclarationCheck(b.Application.Name, b.Application)
	case fsm.DeleteApplication:
		return a.redeclarationCheck(b.Name, identity.Application{})
	}
	return nil
}

func (a *API) redeclarationCheck(replaces string, after identity.Application) func(*fsm.View) error {
	return func(view *fsm.View) error {
		before, ok := view.Application(replaces)
		if !ok {
			before = new(identity.Application)
		}
		return a.policies.At(view.PoliciesRevision(), view.AllPolicies).CheckRedeclared(before, &after)
	}
}
