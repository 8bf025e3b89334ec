package admin

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/sessions"
)

func (a *handlers) sessionRoutes() []api.Route {
	const path = "/api/v1/sessions"
	return []api.Route{
		{
			Method: "POST", Path: api.GlobalRevocationPath, Name: "revokeGlobally", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQuery, Request: wire.GlobalRevocation{}, Status: 204,
			Summary: "End a user's sessions and keep their delegations (Global Token Revocation); identity providers may call this", Handler: a.revokeGlobally, Stops: a.stopSessions,
		},
		{
			Method: "GET", Path: path, Name: "listSessions", Kind: api.KindRead, Roles: api.SessionReaders, Query: sessionFilters(),
			Response: wire.SessionList{}, Status: 200, Summary: "List the unexpired sessions that the nodes remember, by id", Handler: a.listSessions,
		},
		{
			Method: "DELETE", Path: path, Name: "endSessions", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: endFilters(),
			Response: wire.SessionsEnded{}, Status: 200, Summary: "End all sessions of an agent or principal; new sessions can still start", Handler: a.endSessions, Stops: a.stopSessions,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getSession", Kind: api.KindRead, Roles: api.SessionReaders,
			Response: wire.SessionState{}, Status: 200, Summary: "Get a session and its revocation status", Handler: a.getSession,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "revokeSession", Kind: api.KindWrite, Kept: true, Roles: api.SessionEnders, Query: api.ReasonQuery,
			Response: wire.Revocation{}, Status: 200, Summary: "End a session", Handler: a.revokeSession, Stops: a.stopSession,
		},
	}
}

func sessionFilters() []api.Param {
	return append([]api.Param{
		{Name: "agent", Doc: "filter by an agent in the session's chain", Type: "string"},
		{Name: "principal", Doc: "filter by principal", Type: "string"},
		{Name: "active", Doc: "true: omit revoked sessions", Type: "boolean"},
	}, api.Paging...)
}

func (a *handlers) listSessions(c *api.Call) error {
	q := api.SessionQuery{Agent: c.QueryID("agent"), Principal: c.QueryID("principal"), After: c.QueryID("after")}
	q.Spellings = c.Spellings(q.Principal)
	var err error
	if q.Limit, err = c.Limit(); err != nil {
		return err
	}
	if q.Active, err = c.Flag("active"); err != nil {
		return err
	}
	if q.After != "" {
		if _, err := identity.ParseID(identity.PrefixSession, q.After); err != nil {
			return api.InvalidParameter("after", "is %.64q; it must be the cursor from the previous page", q.After)
		}
	}
	if err := maySeeSessions(c, q.Agent); err != nil {
		return err
	}
	var page sessions.Page
	var nodes []api.SessionNode
	if err := a.AskSessions(c, func() { page, nodes = a.Sessions.List(context.Background(), q) }); err != nil {
		return err
	}
	if err := a.RereadState(c); err != nil {
		return err
	}
	if err := maySeeSessions(c, q.Agent); err != nil {
		return err
	}
	shown := []wire.SessionInfo{}
	for i := range page.Sessions {
		e := &page.Sessions[i]
		by := a.revokedBy(e)
		if e.Expires > c.Now() && !(q.Active && by != "") {
			shown = append(shown, showSessionInfo(e, by))
		}
	}
	// As wire.SessionList has it, except for the list, which is encoded once.
	var list struct {
		Sessions json.RawMessage `json:"sessions"`
		wire.SessionList
	}
	var n int
	if list.Sessions, n = api.PageOf(shown, func(i wire.SessionInfo) wire.SessionInfo { return i }); n < len(shown) {
		page.More, page.Through = true, shown[n-1].SessionID
	}
	list.Nodes, list.Complete = showSessionNodes(nodes)
	if page.More {
		c.LinkNext(page.Through, q.Limit)
	}
	if err := a.RequireLease(c); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, &list)
}

// maySeeSessions checks that the caller may know of the agent's sessions; of all, where none is named.
func maySeeSessions(c *api.Call, agent string) error {
	if seesAllSessions(c) || c.Caller().Token.MayRun(agent) {
		return nil
	}
	return identity.Errorf(identity.CodeForbidden, "API token %s may read only the sessions of the agents that it runs", c.Caller().Token.ID).
		WithHint("name one of its agents: ?agent=NAME")
}

// seesAllSessions reports whether the caller may know of the sessions of any agent. A runtime knows of those of the
// agents that its token lists.
func seesAllSessions(c *api.Call) bool {
	return slices.ContainsFunc(api.Readers, c.Caller().Token.Has) || c.Caller().Token.MayRun(identity.AnyAgent)
}

// revokedBy returns the first of the session's handles that is revoked, or "".
func (a *handlers) revokedBy(e *sessions.Entry) identity.Handle {
	if !a.Revocations.Revoked(e.Handles...) {
		return ""
	}
	for i, h := range e.Handles {
		if a.Revocations.Revoked(e.Handles[i : i+1]...) {
			return h
		}
	}
	return "" // it was purged in between, as the session ended
}

func showSessionInfo(e *sessions.Entry, by identity.Handle) wire.SessionInfo {
	info := wire.SessionInfo{
		SessionID: e.ID, AgentID: e.Agent(), Chain: e.Chain, Scopes: e.Scopes, Audience: api.NonNil(e.Audience), DelegationID: e.Delegation,
		ParentSessionID: e.Parent, TriggerReason: e.TriggerReason, StartedAt: e.Started, ExpiresAt: e.Expires, Node: e.Node,
		Revoked: by != "", RevokedBy: by,
	}
	if e.Principal != "" {
		info.PrincipalUserID = &e.Principal
	}
	return info
}

func showSessionNodes(nodes []api.SessionNode) (shown []wire.SessionNode, complete bool) {
	shown, complete = []wire.SessionNode{}, true
	for _, n := range nodes {
		shown = append(shown, wire.SessionNode{
			ID: n.ID, Replied: n.Error == "", Error: n.Error, Since: n.Since, Complete: n.Complete,
			Dropped: int64(n.Dropped), DroppedUntil: n.DroppedUntil,
		})
		complete = complete && n.Error == "" && n.Complete
	}
	return shown, complete
}

func (a *handlers) getSession(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	started, err := api.IDTime(identity.PrefixSession, id)
	if err != nil {
		return api.NotFound("session", id)
	}
	var session sessions.Entry
	var found bool
	var nodes []api.SessionNode
	if err := a.AskSessions(c, func() { session, found, nodes = a.Sessions.Find(context.Background(), id) }); err != nil {
		return err
	}
	if err := a.RereadState(c); err != nil {
		return err
	}
	if found && !seesSession(c, &session) {
		return foreignSession(c)
	}
	state := wire.SessionState{SessionID: id, StartedAt: started, EndsBy: started + identity.MaxSessionSeconds*1000}
	if own := identity.SessionHandle(id); a.Revocations.Revoked(own) {
		state.RevokedBy = own
	}
	if found {
		describeSession(&state, &session)
		state.RevokedBy = a.revokedBy(&session)
	} else {
		state.Nodes, _ = showSessionNodes(nodes)
	}
	if state.RevokedBy != "" {
		state.Revoked = true
		if found || seesAllSessions(c) {
			state.Revocation = c.Revocation(state.RevokedBy)
		}
	}
	// A node without a valid lease must not report a session as active.
	if err := a.RequireLease(c); err != nil && !state.Revoked {
		return err
	}
	return c.Answer(fasthttp.StatusOK, &state)
}

func seesSession(c *api.Call, e *sessions.Entry) bool {
	return seesAllSessions(c) || c.Caller().Token.RunsAny(e.Chain)
}

func describeSession(to *wire.SessionState, e *sessions.Entry) {
	to.Known, to.AgentID, to.PrincipalUserID, to.Chain, to.Scopes = true, e.Agent(), e.Principal, e.Chain, e.Scopes.List()
	to.Audience, to.DelegationID, to.ParentSessionID = e.Audience, e.Delegation, e.Parent
	to.TriggerReason, to.ExpiresAt, to.Node = e.TriggerReason, e.Expires, e.Node
}
