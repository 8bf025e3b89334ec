package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// accessTable is what every route is held to: a row for each says who may call it. A change of rights is a change of the
// route and of its row.
const accessTable = "../docs/access.md"

// callers are of every kind. Of those that own something there are two: the first owns what the requests are about.
type callers struct {
	*lent
	own, others map[string]option
	refused     map[string]option // who has shown nothing that is good
}

// ownership is how the table words a caller: any of the kind, and only the owner.
var ownership = []struct{ kind, any, owner string }{
	{"admin", "admin", ""},
	{"operator", "operator", ""},
	{"provisioner", "provisioner", ""},
	{"auditor", "auditor", ""},
	{"approver", "approver", ""},
	{"runtime", "runtime", "runtime of the agent"},
	{"gateway", "gateway", "gateway of the application"},
	{"agent", "agent", "the agent"},
	{"application", "application", "the application"},
	{"user", "user", "the user"},
}

func newCallers(t *testing.T) *callers {
	t.Helper()
	c := &callers{lent: newLent(t)}
	c.own = map[string]option{
		"agent": c.inbox, "application": basic("gmail", c.application), "user": bearer(c.issuer.idToken(c.g, "user@company.com", nil)),
	}
	c.others = map[string]option{
		"agent": c.sub, "application": basic("zendesk", c.n.applicationWithSecret(zendesk)),
		"user": bearer(c.issuer.idToken(c.g, "other@company.com", nil)), "runtime": token("dpt_other-runtime"),
	}
	for _, role := range identity.Roles() {
		c.own[string(role)] = token("dpt_" + string(role))
		made := identity.APIToken{Name: string(role), Roles: []identity.Role{role}}
		if role == identity.RoleRuntime {
			made.Agents = []string{"summary-agent"}
			c.g.addToken(t, "dpt_other-runtime", made)
			made.Agents = []string{"inbox-assistant"}
		}
		if role == identity.RoleGateway {
			made.Applications = []string{"zendesk"}
			c.g.addToken(t, "dpt_other-gateway", made)
			c.others["gateway"], made.Applications = token("dpt_other-gateway"), []string{"gmail"}
		}
		c.g.addToken(t, "dpt_"+string(role), made)
	}
	c.g.addToken(t, "dpt_expired", identity.APIToken{Name: "expired", Roles: []identity.Role{identity.RoleAdmin}, Expires: identity.InstantOf(c.g.time().Add(time.Second))})
	c.g.advance(2 * time.Second)
	gone := c.g.addToken(t, "dpt_deleted", identity.APIToken{Name: "deleted", Roles: []identity.Role{identity.RoleAdmin}})
	ok[wire.Deleted](c.n.send("DELETE", "/api/v1/api-tokens/"+gone.ID, nil), 200)
	c.refused = map[string]option{
		"nobody": anonymous, "an expired API token": token("dpt_expired"), "a deleted API token": token("dpt_deleted"),
		"a wrong secret": basic("inbox-assistant", "dps_guess"),
	}
	return c
}

// session starts one of the inbox assistant for user@company.com, which gmail may see.
func (c *callers) session() wire.Session {
	return ok[wire.Session](c.n.send("POST", sessionsPath, `{"agent_id":"inbox-assistant","principal_user_id":"user@company.com"}`), 201)
}

func (c *callers) approval() wire.Approval {
	return ok[wire.Approval](c.n.send("POST", ApprovalsPath, `{"agent_id":"inbox-assistant","trigger_reason":"please"}`, c.inbox), 201)
}

// request is one of the route that is about what the owners own. Of other routes the rights depend on the caller alone, and
// the request is about nothing.
func (c *callers) request(r *Route) (path string, body any, owned bool) {
	id := "x"
	switch r.Name {
	case "token":
		body = url.Values{"grant_type": {grantClientCredentials}}
	case "introspect", "revokeToken":
		body = url.Values{"token": {c.session().AccessToken}}
	case "signIn":
		body = `{}`
	case "checkRequest":
		return r.Path, nil, true
	case "introspectBatch":
		body = wire.IntrospectionBatch{Tokens: []string{c.session().AccessToken}}
	case "backchannelAuthentication":
		body = url.Values{"binding_message": {"please"}}
	case "createDelegation":
		body = wire.DelegationRequest{PrincipalID: "user@company.com", AgentID: "inbox-assistant", Scopes: "gmail.read", Duration: 60}
	case "createSession":
		body = `{"agent_id":"inbox-assistant","principal_user_id":"user@company.com"}`
	case "listSessions":
		return r.Path + "?agent=inbox-assistant", nil, true
	case "getSession", "revokeSession":
		id = c.session().SessionID
	case "reportEvent":
		body = wire.AuditEvent{SessionID: c.session().SessionID, Tool: "send", Decision: "allowed"}
	case "evaluateAccess", "evaluateManyAccesses":
		body = fmt.Sprintf(`{"subject":{"type":"session","id":%q},"action":{"name":"can_read"},"resource":{"type":"application","id":"gmail"}}`, c.session().AccessToken)
	case "decideCall":
		body = wire.GatewayCall{ID: "c", Gateway: "g", Token: c.session().AccessToken, Application: "gmail", Tool: "send"}
	case "requestApproval":
		body = `{"agent_id":"inbox-assistant","trigger_reason":"please"}`
	case "getApproval":
		id = c.approval().ID
	case "consumeApproval":
		asked := c.approval()
		id, body = asked.ID, wire.ApprovalUse{Binding: asked.Binding}
	case "revokeMyAgent":
		id = "inbox-assistant"
	case "withdrawMyDelegation":
		id = c.delegation.ID
	default:
		return strings.NewReplacer("{id}", "x", "{credential}", "y").Replace(r.Path), nil, false
	}
	return strings.Replace(r.Path, "{id}", id, 1), body, true
}

// throughProxy has the caller be a proxy, which shows its credential beside the token of the agent.
func (c *callers) throughProxy(who option) option {
	agent := c.session().AccessToken
	return func(r *http.Request) {
		who(r)
		id, secret, ok := r.BasicAuth()
		if !ok {
			id, secret = "x", strings.TrimPrefix(r.Header.Get("Authorization"), "SSWS ")
		}
		r.Header.Set(wire.HeaderCredential, id+":"+secret)
		r.Header.Set("Authorization", "Bearer "+agent)
	}
}

// passes reports whether the caller is let in. What the request itself lacks is no matter of rights.
func (c *callers) passes(r *Route, who option) bool {
	path, body, owned := c.request(r)
	method := r.Method
	if r.Produces == MediaEvents {
		method = "HEAD" // a stream has no end
	}
	if r.Name == "checkRequest" {
		who = c.throughProxy(who)
	}
	a := c.n.send(method, path, body, who, with(wire.HeaderHandles, "hashed"))
	require.NotEqual(c.n.t, 500, a.Status, "%s: %s", r.pattern(), a.Body)
	var said struct {
		wire.Problem
		Error string `json:"error"`
	}
	if a.Status >= 400 {
		_ = json.Unmarshal(a.Body, &said) // an answer to HEAD has none
	}
	code := said.Problem.Code()
	switch {
	case a.Status == 401, code == identity.CodeForbidden, said.Error == "invalid_client", said.Error == "unauthorized_client", said.Error == "access_denied", a.Status == 403 && len(a.Body) == 0:
		return false
	}
	return !owned || code != identity.CodeNotFound
}

func (c *callers) row(r *Route) string {
	var may []string
	everyone := c.passes(r, anonymous)
	for who, option := range c.refused {
		require.Equal(c.n.t, everyone, c.passes(r, option), "%s by %s", r.pattern(), who)
	}
	if everyone {
		may = []string{"everyone"}
	}
	for _, o := range ownership {
		if everyone || !c.passes(r, c.own[o.kind]) {
			continue
		}
		if other, two := c.others[o.kind]; two && !c.passes(r, other) {
			may = append(may, o.owner)
			continue
		}
		may = append(may, o.any)
	}
	return fmt.Sprintf("| `%s` | %s |", r.pattern(), cmp.Or(strings.Join(may, ", "), "only a sign-in")) // the one credential that callers lacks
}

func TestRoutesLetInWhomTheTableNames(t *testing.T) {
	text, err := os.ReadFile(accessTable)
	require.NoError(t, err)
	want := regexp.MustCompile("(?m)^\\| `[A-Z]+ /.*$").FindAllString(string(text), -1)
	c := newCallers(t)
	var got []string
	for _, r := range allRoutes(t) {
		got = append(got, c.row(&r))
	}
	for _, row := range want {
		if !slices.Contains(got, row) {
			t.Errorf("%s has a row that is not so:\n%s", accessTable, row)
		}
	}
	for _, row := range got {
		if !slices.Contains(want, row) {
			t.Errorf("%s lacks this row, if it is what is meant:\n%s", accessTable, row)
		}
	}
}

func TestTheManualExplainsEveryRole(t *testing.T) {
	text, err := os.ReadFile("../docs/operations.md")
	require.NoError(t, err)
	for _, role := range identity.Roles() {
		require.Regexp(t, "(?m)^\\| `"+string(role)+"` \\|.+\\|.+\\|$", string(text))
	}
}
