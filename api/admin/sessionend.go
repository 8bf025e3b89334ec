package admin

import (
	"context"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) revokeSession(c *api.Call) error {
	id, err := pathID(c, "id", identity.PrefixSession, "session")
	if err != nil {
		return err
	}
	reason, err := readReason(c)
	if err != nil {
		return err
	}
	if c.Forwarded() {
		if err := a.mayEndSession(c, id); err != nil {
			return err
		}
	}
	return commitRevocation(c, fsm.Revoke{Handles: []identity.Handle{identity.SessionHandle(id)}, Reason: reason})
}

func endFilters() []api.Param {
	return api.WriteQueryWith(
		api.Param{Name: "agent", Doc: "end the sessions of this agent and its sub-agents", Type: "string"},
		api.Param{Name: "principal", Doc: "end the sessions of this principal; send either agent or principal", Type: "string"}, api.QueryDryRun, api.QueryReason)
}

// sessionsEnd names the owner of the sessions to end. By design that is one handle: the generation of the agent or the principal,
// who gets the next one and may go on.
type sessionsEnd struct {
	agent, principal, reason string
	dryRun                   bool
}

func readSessionsEnd(c *api.Call) (e sessionsEnd, err error) {
	if c.Route().Path == api.GlobalRevocationPath {
		e.reason = "logged out everywhere"
		e.principal, err = c.SubjectID()
		return e, err
	}
	e.agent, e.principal = c.QueryID("agent"), c.QueryID("principal")
	if (e.agent == "") == (e.principal == "") {
		return e, identity.Errorf(identity.CodeInvalid, "the request must name exactly one of agent and principal").
			WithHint("DELETE /api/v1/sessions?agent=NAME, or ?principal=ID; DELETE /api/v1/sessions/ID ends one session")
	}
	if e.reason, err = readReason(c); err != nil {
		return e, err
	}
	e.dryRun, err = c.Flag("dry_run")
	return e, err
}

// stopSessions is the Stops function of the end of all sessions. It leaves an unknown agent or principal to the leader.
func (a *handlers) stopSessions(c *api.Call) (*api.Stop, error) {
	e, err := readSessionsEnd(c)
	if err != nil || e.dryRun {
		return &api.Stop{}, err
	}
	answer, known := endingSessions(c, &e)
	if !known {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: answer.Handles, Keep: e.command(), Answer: answer}, nil
}

// endingSessions is the answer as the view has it before the end.
func endingSessions(c *api.Call, e *sessionsEnd) (answer *wire.SessionsEnded, known bool) {
	answer = &wire.SessionsEnded{AgentID: e.agent, PrincipalID: e.principal, Known: true, DryRun: e.dryRun}
	if e.agent != "" {
		agent, known := c.View().Agent(e.agent)
		if known {
			answer.Status, answer.Handles = agent.Status, []identity.Handle{agent.Handle()}
		}
		return answer, known
	}
	principal, known := c.View().Principal(e.principal)
	if known {
		answer.Status, answer.Handles = principal.Status, c.View().PersonHandles(principal.ID)
	}
	return answer, known
}

func (e *sessionsEnd) command() fsm.Body {
	if e.agent != "" {
		return fsm.KillAgent{Name: e.agent, KeepActive: true, Reason: e.reason}
	}
	return fsm.KillPrincipal{ID: e.principal, KeepActive: true, KeepConsent: true, Reason: e.reason}
}

func (a *handlers) endSessions(c *api.Call) error {
	e, err := readSessionsEnd(c)
	if err != nil {
		return err
	}
	answer, known := endingSessions(c, &e)
	switch {
	case !known && e.agent != "":
		return api.NotFound("agent", e.agent)
	case !known:
		return api.NotFound("principal", e.principal)
	case e.dryRun:
		return a.countSessions(c, &e, answer)
	}
	done, err := commitStop(c, e.command())
	if err != nil {
		return err
	}
	answer.Status, answer.Handles, answer.Index = done.status, api.NonNil(done.handles), done.index
	return c.AnswerStop(answer, answer.Handles)
}

// countSessions reports how many sessions would end.
func (a *handlers) countSessions(c *api.Call, e *sessionsEnd, answer *wire.SessionsEnded) error {
	q := api.SessionQuery{Agent: e.agent, Principal: e.principal, Spellings: c.Spellings(e.principal), Active: true}
	err := a.AskSessions(c, func() {
		n, more, nodes := a.Sessions.Count(context.Background(), q)
		answer.Count = &wire.SessionCount{Sessions: int64(n), Truncated: more}
		answer.Count.Nodes, answer.Count.Complete = showSessionNodes(nodes)
	})
	if err != nil {
		return err
	}
	c.SetIndex(c.View().Index())
	return c.Answer(fasthttp.StatusOK, answer)
}

// stopSession is the Stops function of a session's end.
func (a *handlers) stopSession(c *api.Call) (*api.Stop, error) {
	id, err := pathID(c, "id", identity.PrefixSession, "session")
	if err != nil {
		return nil, err
	}
	reason, err := readReason(c)
	if err != nil {
		return nil, err
	}
	if err := a.mayEndSession(c, id); err != nil {
		return nil, err
	}
	handles := []identity.Handle{identity.SessionHandle(id)}
	return &api.Stop{Handles: handles, Keep: fsm.Revoke{Handles: handles, Reason: reason}, Answer: &wire.Revocation{Handles: handles}}, nil
}

// mayEndSession checks that the caller may end the session: a runtime only those of the agents that its API token lists. The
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
	return identity.Errorf(identity.CodeForbidden, "the session belongs to an agent that API token %s does not run", c.Caller().Token.ID).
		WithHint("an operator may end any session; an admin can create tokens for more agents: deputy api-token create --role runtime --agent NAME")
}

// revokeGlobally answers nothing but that it is done.
func (a *handlers) revokeGlobally(c *api.Call) error {
	if err := a.endSessions(c); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusNoContent, nil)
}
