package api

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// subrequest is a write that another request needs, such as the delegation of a session. It has the form of a client's
// request, because the leader checks the client's own credential again.
type subrequest struct {
	route  string // its name in the table
	action string // in the audit record, if not the route's name
	id     string // in the route's path
	query  string
	body   any

	grantor *User // writes in the caller's place, by an identity assertion grant
}

// runSubrequest runs a subrequest, here or at the leader, and returns its outcome. The subrequest has its own audit record. On
// return this node has applied the write, unless it is slow.
func (a *API) runSubrequest(c *Call, s *subrequest) (outcome, error) {
	row := slices.IndexFunc(a.routes, func(r Route) bool { return r.Name == s.route })
	if row < 0 {
		return outcome{}, fmt.Errorf("BUG: no module has the route %s", s.route)
	}
	route := a.routes[row]
	route.Name = cmp.Or(s.action, route.Name)
	var inner fasthttp.RequestCtx
	inner.Init(&fasthttp.Request{}, c.ctx.RemoteAddr(), nil)
	inner.Request.Header.SetMethod(route.Method)
	inner.Request.SetRequestURI(strings.Replace(route.Path, "{id}", s.id, 1) + s.query)
	inner.SetUserValue("id", s.id)
	inner.Request.Header.SetContentType(ContentTypeJSON)
	inner.Request.Header.Set(fasthttp.HeaderAuthorization, c.ownCredential())
	inner.Request.Header.SetBytesKV(headerTraceparent, c.ctx.Request.Header.PeekCanonical(headerTraceparent))
	inner.Request.SetBodyRaw(EncodeJSON(s.body))

	sub := a.calls.get()
	defer a.calls.put(sub)
	sub.api, sub.ctx, sub.route, sub.id = a, &inner, &route, c.id
	sub.lease, sub.now, sub.view, sub.nested = c.lease, c.now, c.view, true
	sub.caller, sub.identify, sub.source = c.caller, (*Call).identifyAsker, c.source
	if c.isPublicClient() {
		sub.payer, sub.identify = c.payer, (*Call).identifyInnerHolder
	}
	if s.grantor != nil {
		inner.Request.Header.Set(fasthttp.HeaderAuthorization, "Bearer "+string(s.grantor.assertion))
		sub.caller, sub.payer, sub.identify = s.grantor.caller(), c.QuotaKey(), (*Call).identifyGrantor
	}
	if err := a.mayChange(sub); err != nil {
		return outcome{}, err // before it costs an approval
	}
	err := a.WriteStop(sub, &Stop{}, route.Handler)
	c.settled = c.settled || sub.settled || err == nil // by the log, or the leader
	if err == nil && sub.outcome.index != 0 {
		c.SetIndex(sub.outcome.index)
		a.catchUp(sub.outcome.index)
	}
	if err = a.recordOutcome(sub, err); err == nil && !sub.outcome.succeeded() {
		err = refusalIn(sub.outcome.relayed)
	}
	return sub.outcome, err
}

// ActionLend marks the audit record of a delegation that was created for a session.
const ActionLend = "lend"

// Lend creates the delegation that a session needs, and returns its id. With a grantor, it acts on an identity assertion
// grant instead of the caller's rights. The call then reads a state that has the delegation.
func (a *API) Lend(c *Call, r *wire.DelegationRequest, grantor *User) (id string, err error) {
	s := &subrequest{route: "createDelegation", action: ActionLend, query: "?ensure_principal=true", body: r}
	if grantor != nil {
		s = &subrequest{route: "grantMyDelegation", grantor: grantor, body: consentTo(r)}
	}
	made, err := a.runSubrequest(c, s)
	if err != nil {
		return "", err
	}
	// The lease stays the one that the caller was looked up under; what is read from here on is newer.
	if c.view = a.FSM.View(); c.view.Index() < made.index {
		return "", identity.Errorf(identity.CodeNotFresh, "the delegation was made, but this node has not applied it yet").
			WithHint("try again in a second")
	}
	return path.Base(made.created), nil
}

// refusalIn reads the leader's refusal.
func refusalIn(answer *reply) error {
	var p wire.Problem
	if err := json.Unmarshal(answer.body, &p); err != nil || p.Code() == "" {
		return fmt.Errorf("the leader refused with %d and no problem that can be read", answer.status)
	}
	e := identity.Errorf(p.Code(), "%s", p.Detail)
	e.Hint, e.Fields, e.Policy, e.Approval = p.Hint, p.Errors, p.PolicyID, p.ApprovalID
	return e
}

// ownCredential is what the caller proved itself with, as an Authorization header: an API token or HTTP Basic as they
// came, a secret of the form as HTTP Basic, and a client assertion as a bearer token. That of a platform does not name the client,
// whose name goes before it.
func (c *Call) ownCredential() string {
	if c.isPublicClient() {
		return schemeHolder + " " + c.HeldToken()
	}
	form := &c.form
	if scheme, _ := Authorization(c.ctx); len(scheme) > 0 {
		return string(c.ctx.Request.Header.Peek(fasthttp.HeaderAuthorization))
	}
	if assertion := form.Value(formAssertion); len(assertion) > 0 {
		if c.namesWorkload(assertion) {
			return "Bearer " + string(form.Value(formClientID)) + " " + string(assertion)
		}
		return "Bearer " + string(assertion)
	}
	pair := url.QueryEscape(string(form.Value(formClientID))) + ":" + url.QueryEscape(string(form.Value(formClientSecret)))
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair))
}
