package admin

import (
	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
)

// mayEndSession wants that the caller may end the session: a runtime only those of the agents that its API token lists. The
// node that is asked looks before it has any other deny the session, and the leader again, for nodes of a version that don't.
func (a *handlers) mayEndSession(c *api.Call, id string) error {
	if api.RequireRole(c.Caller().Token, api.Stoppers) == nil || c.Caller().Token.MayRun(identity.AnyAgent) {
		return nil
	}
	session, err := a.OwnedSession(c, id)
	if err != nil {
		return err
	}
	if !c.Caller().Token.RunsAny(session.Chain) {
		return foreignSession(c)
	}
	return nil
}

func foreignSession(c *api.Call) error {
	return identity.Errorf(identity.CodeForbidden, "the session is of an agent that API token %s does not run", c.Caller().Token.ID).
		WithHint("an operator may end any session; an admin makes tokens for more agents: deputy api-token create --role runtime --agent NAME")
}
