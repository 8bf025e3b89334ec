package trail

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

// maxEventText bounds each text of a reported event but the detail.
const (
	maxEventText   = 320
	maxEventDetail = 1024
)

// reportEvent is POST /api/v1/audit/events: an enforcement point adds what it decided of a tool call, and what came of
// it, under the identity of the session. The token of the session says whose it is; with the id alone it is who the nodes
// remember it to be.
func (a *handlers) reportEvent(c *api.Call) error {
	if err := a.authenticateReporter(c); err != nil {
		return err
	}
	var event wire.AuditEvent
	if err := c.Body(&event); err != nil {
		return err
	}
	if err := checkEvent(&event); err != nil {
		return err
	}
	r, err := a.eventRecord(c, &event)
	if err != nil {
		return err
	}
	r.Kind, r.Tool, r.Decision, r.Outcome = audit.KindTool, event.Tool, audit.Decision(event.Decision), audit.Outcome(event.Outcome)
	r.Action, r.Target, r.Reason, r.Detail = event.Action, event.Target, event.Reason, event.Detail
	sequence, err := a.WriteRecord(c, r)
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusCreated, wire.AuditReceipt{Node: a.NodeID, Sequence: sequence})
}

func (a *handlers) authenticateReporter(c *api.Call) error {
	if scheme, _ := api.Authorization(c.HTTP()); api.EqualFold(scheme, "basic") {
		return a.Authenticate(c, (*api.Call).IdentifyByHeader)
	}
	return a.Authorize(c)
}

func checkEvent(e *wire.AuditEvent) error {
	switch {
	case (e.Token == "") == (e.SessionID == ""):
		return api.InvalidField("", "must have exactly one of token and session_id")
	case e.Tool == "":
		return api.InvalidField("/tool", "is missing")
	case e.Decision != string(audit.Allowed) && e.Decision != string(audit.Denied):
		return api.InvalidField("/decision", "is %.40q; it must be %s or %s", e.Decision, audit.Allowed, audit.Denied)
	case e.Outcome != "" && e.Outcome != string(audit.Success) && e.Outcome != string(audit.Failure):
		return api.InvalidField("/outcome", "is %.40q; it must be %s or %s", e.Outcome, audit.Success, audit.Failure)
	case e.Decision == string(audit.Denied) && e.Outcome == string(audit.Success):
		return api.InvalidField("/outcome", "is success, of a call that was denied")
	case len(e.Detail) > maxEventDetail:
		return api.InvalidField("/detail", "has %d bytes; at most %d are allowed", len(e.Detail), maxEventDetail)
	}
	for _, text := range []struct{ pointer, value string }{
		{"/tool", e.Tool}, {"/action", e.Action}, {"/target", e.Target}, {"/reason", e.Reason},
	} {
		if len(text.value) > maxEventText {
			return api.InvalidField(text.pointer, "has %d bytes; at most %d are allowed", len(text.value), maxEventText)
		}
	}
	if _, err := identity.ParseScopes(e.Scope); err != nil {
		return api.InvalidField("/scope", "%v", err)
	}
	if e.SessionID != "" {
		if _, err := identity.ParseID(identity.PrefixSession, e.SessionID); err != nil {
			return api.InvalidField("/session_id", "%v", err)
		}
	}
	return nil
}

// eventRecord begins the record with whose session it is.
func (a *handlers) eventRecord(c *api.Call, event *wire.AuditEvent) (*audit.Record, error) {
	if event.Token != "" {
		claims, err := a.VerifyToken(c, []byte(event.Token))
		if err != nil {
			return nil, err
		}
		if claims == nil {
			claims = c.Audit.Claims // of a session that has ended: its calls have an outcome, and some were refused
		}
		if claims == nil {
			return nil, api.UnacceptableToken("token", "it is no token of this server")
		}
		if err := mayReport(c, claims.Audience, append([]string{claims.ClientID}, claims.Actors...)); err != nil {
			return nil, err
		}
		r := a.NewRecord(c)
		r.Scope = event.Scope
		c.Audit.FillClaims(r, claims)
		return r, nil
	}
	r := a.NewRecord(c)
	r.Session, r.Scope = event.SessionID, event.Scope
	session, err := a.OwnedSession(c, event.SessionID)
	switch {
	case err == nil:
		if err := mayReport(c, session.Audience, session.Chain); err != nil {
			return nil, err
		}
		c.Audit.FillSession(r, session)
	case c.Caller().Token == nil || !reportsForAll(c):
		return nil, err
	}
	return r, nil
}

// mayReport checks that the application is one that the session is for, or that the API token may run one of its agents.
func mayReport(c *api.Call, audience, agents []string) error {
	if c.Caller().Application != nil {
		for _, uri := range audience {
			if uri == c.Caller().Application.Audience {
				return nil
			}
		}
		return identity.Errorf(identity.CodeForbidden, "the session is not meant for application %s", c.Caller().Application.Name).
			WithHint("an application reports calls of sessions that have it in their audience")
	}
	if reportsForAll(c) || c.Caller().Token.RunsAny(agents) {
		return nil
	}
	return identity.Errorf(identity.CodeForbidden, "API token %s may report for the agents that it runs, and for no others", c.Caller().Token.ID)
}

// reportsForAll reports whether the caller may report for any agent.
func reportsForAll(c *api.Call) bool {
	return c.Caller().Token.Has(identity.RoleOperator) || c.Caller().Token.MayRun(identity.AnyAgent)
}
