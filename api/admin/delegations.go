package admin

import (
	"strconv"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var delegations = resource[*identity.Delegation]{
	noun: "delegation", path: "/api/v1/delegations", lookup: (*fsm.View).Delegation,
	key:  func(x *identity.Delegation) (string, uint64) { return x.ID, x.Revision },
	show: func(c *api.Call, x *identity.Delegation) any { return showDelegation(x, c.Now()) },
}

func (a *handlers) delegationRoutes() []api.Route {
	path := delegations.path
	filters := append([]api.Param{{Name: "agent", Doc: "filter by agent", Type: "string"}, {Name: "principal", Doc: "filter by principal", Type: "string"}, activeParam}, api.Paging...)
	return []api.Route{
		{
			Method: "POST", Path: path, Name: "createDelegation", Kind: api.KindWrite, Roles: api.Lenders, Query: api.WriteQueryWith(api.QueryEnsure),
			Request: wire.DelegationRequest{}, Response: wire.Delegation{}, Status: 201, Summary: "Delegate a principal's scopes to an agent; an admin's request also restores withdrawn consent", Handler: a.createDelegation,
		},
		{
			Method: "GET", Path: path, Name: "listDelegations", Kind: api.KindRead, Roles: api.Readers, Query: filters,
			Response: []wire.Delegation{}, Status: 200, Summary: "List delegations by id", Handler: a.listDelegations,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getDelegation", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Delegation{}, Status: 200, Summary: "Get a delegation", Handler: delegations.get,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "withdrawDelegation", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Withdraw consent: revoke a delegation and its sessions", Handler: a.withdrawDelegation, Stops: a.stopDelegation,
		},
		{
			Method: "GET", Path: "/api/v1/consent-withdrawals", Name: "listConsentWithdrawals", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.ConsentWithdrawal{}, Status: 200, Summary: "List current consent withdrawals, including those of deleted principals", Handler: a.listWithdrawals,
		},
		{
			Method: "POST", Path: "/api/v1/bulk", Name: "bulk", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryEnsure),
			Request: wire.Bulk{}, Response: wire.BulkAnswer{}, Status: 200, Summary: "Create up to 1000 agents, principals and delegations in one write", Handler: a.bulk,
		},
	}
}

func showDelegation(d *identity.Delegation, now identity.Instant) wire.Delegation {
	return wire.Delegation{
		ID: d.ID, PrincipalID: d.Principal, AgentID: d.Agent, Scopes: d.Scopes, Status: d.Status, Expired: d.Expires <= now,
		ExpiresAt: d.Expires, Reason: d.Reason, Origin: d.Origin, CreatedBy: d.By, MaxHops: int64(d.MaxHops),
		CreatedAt: d.Created, WithdrawnAt: d.Withdrawn, Revision: d.Revision,
	}
}

// mayLend checks that the caller may create delegations for the agent: a provisioner for all, a
// runtime for those that its token lists.
func mayLend(token *identity.APIToken, agent string) error {
	if token.Has(identity.RoleProvisioner) || token.MayRun(agent) {
		return nil
	}
	return api.MayNotRun(token, agent)
}

func (a *handlers) createDelegation(c *api.Call) error {
	var request wire.DelegationRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	c.Audit.SetReason(request.Reason)
	ensure, err := c.Flag("ensure_principal")
	if err != nil {
		return err
	}
	if err := mayLend(c.Caller().Token, request.AgentID); err != nil {
		return err
	}
	return a.lend(c, &request, ensure, c.Caller().Token.Has(identity.RoleAdmin))
}

// lend makes a delegation, if the policies agree. With regrant it lifts a withdrawal of consent.
func (a *handlers) lend(c *api.Call, request *wire.DelegationRequest, ensure, regrant bool) error {
	delegation, err := c.DelegationOf(request)
	if err != nil {
		return err
	}
	if err := a.DecideDelegation(c, &delegation, api.Newcomers{}); err != nil {
		return err
	}
	command := fsm.CreateDelegation{Delegation: delegation, EnsurePrincipal: ensure, Regrant: regrant}
	return delegations.createShowing(c, command, func(created *identity.Delegation) any {
		return new(createdDelegation(showDelegation(created, c.Now())))
	})
}

func (a *handlers) listDelegations(c *api.Call) error {
	return a.answerDelegations(c, c.QueryID("agent"), c.QueryID("principal"))
}

func (a *handlers) answerDelegations(c *api.Call, agent, principal string) error {
	active, err := c.Flag("active")
	if err != nil {
		return err
	}
	filter := fsm.DelegationFilter{Agent: agent, Principal: principal}
	if active {
		filter.ActiveAt = c.Now()
	}
	return delegations.listFrom(c, func(v *fsm.View, after string, limit int) []*identity.Delegation {
		return v.Delegations(filter, after, limit)
	})
}

func (a *handlers) listWithdrawals(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	var after fsm.Withdrawal
	if cursor := c.QueryID("after"); cursor != "" {
		var ok bool
		if after.Agent, after.Principal, ok = identity.Handle(cursor).Consent(); !ok {
			return api.InvalidParameter("after", "is %.64q; it must be the cursor from the previous page", cursor)
		}
	}
	show := func(w fsm.Withdrawal) wire.ConsentWithdrawal {
		agent, blocked := w.Block()
		return wire.ConsentWithdrawal{PrincipalID: w.Principal, AgentID: agent, Blocked: blocked, Handle: identity.ConsentHandle(w.Agent, w.Principal)}
	}
	return api.AnswerList(c, c.View().Withdrawals(after, limit+1), limit, show, func(w fsm.Withdrawal) string { return string(show(w).Handle) })
}

func (a *handlers) withdrawDelegation(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	if _, ok := c.View().Delegation(id); !ok {
		return api.NotFound("delegation", id).
			WithHint("to revoke it anyway, POST /api/v1/revocations with its delegation_id")
	}
	return delegations.delete(c, func(id, reason string, ifRevision uint64) fsm.Body {
		return fsm.WithdrawDelegation{ID: id, Reason: reason, IfRevision: ifRevision}
	})
}

// stopDelegation is the Stops function of a withdrawal of consent.
func (a *handlers) stopDelegation(c *api.Call) (*api.Stop, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	if _, known := c.View().Delegation(id); !known {
		return &api.Stop{}, nil
	}
	reason, err := readReason(c)
	if err != nil {
		return nil, err
	}
	handles := []identity.Handle{identity.DelegationHandle(id)}
	return &api.Stop{
		Handles: handles,
		Keep:    fsm.WithdrawDelegation{ID: id, Reason: reason},
		Answer:  &wire.Deleted{ID: id, Handles: handles, Known: true},
	}, nil
}

func (a *handlers) userRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: myDelegationsPath, Name: "listMyDelegations", Kind: api.KindRead, User: true, Query: append([]api.Param{activeParam}, api.Paging...),
			Response: []wire.Delegation{}, Status: 200, Summary: "List my delegations (requires an ID token)", Handler: a.myDelegations,
		},
		{
			Method: "POST", Path: myDelegationsPath, Name: "grantMyDelegation", Kind: api.KindWrite, User: true, Query: api.WriteQuery, Since: 2,
			Request: wire.ConsentRequest{}, Response: wire.Delegation{}, Status: 201, Summary: "Delegate my scopes to an agent and restore withdrawn consent (requires an ID token)", Handler: a.grantMine,
		},
		{
			Method: "DELETE", Path: myDelegationsPath + "/{id}", Name: "withdrawMyDelegation", Kind: api.KindWrite, Kept: true, User: true, Query: api.ReasonQuery,
			Response: wire.Deleted{}, Status: 200, Summary: "Withdraw my delegation and revoke its sessions (requires an ID token)", Handler: a.withdrawMine, Stops: a.stopMine,
		},
	}
}

// myDelegationsPath serves users, who authenticate with an ID token of a trusted issuer. They see only their own delegations.
const myDelegationsPath = "/api/v1/me/delegations"

func (a *handlers) myDelegations(c *api.Call) error {
	return a.answerDelegations(c, "", c.Caller().User.Principal)
}

// grantMine creates a user's own delegation. It lifts the user's own withdrawal, but not an operator's.
func (a *handlers) grantMine(c *api.Call) error {
	var request wire.ConsentRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	if who := c.Caller().User; !who.Allows(c.View().Settings().Issuer, request.AgentID) {
		return identity.Errorf(identity.CodeForbidden, "the ID token names who may act for its user, and agent %.64q is not among them", request.AgentID)
	}
	c.Audit.SetReason(request.Reason)
	lent := wire.DelegationRequest{
		PrincipalID: c.Caller().User.Principal, AgentID: request.AgentID, Scopes: request.Scopes,
		Duration: request.Duration, Reason: request.Reason, MaxHops: request.MaxHops,
	}
	byUser := c.Caller().User.Grant == nil
	if !byUser {
		lent.Origin = c.Caller().User.Issuer
	}
	return a.lend(c, &lent, true, byUser) // an identity provider does not lift what the user has withdrawn
}

// findMine returns the delegation that the path names, if the user has lent it.
func findMine(c *api.Call) (*identity.Delegation, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	delegation, ok := c.View().Delegation(id)
	if !ok || !c.View().SamePerson(delegation.Principal, c.Caller().User.Principal) {
		return nil, api.NotFound("delegation", id)
	}
	return delegation, nil
}

func (a *handlers) stopMine(c *api.Call) (*api.Stop, error) {
	if _, err := findMine(c); err != nil {
		return &api.Stop{}, nil // the leader may know more
	}
	return a.stopDelegation(c)
}

func (a *handlers) withdrawMine(c *api.Call) error {
	if _, err := findMine(c); err != nil {
		return err
	}
	return a.withdrawDelegation(c)
}

// appendDelegation appends what EncodeJSON makes of one, at a tenth of its time: delegations are made by the thousand a
// second.
func appendDelegation(dst []byte, d *wire.Delegation) []byte {
	dst = appendJSONText(append(dst, `{"id":`...), d.ID)
	dst = appendJSONText(append(dst, `,"principal_id":`...), d.PrincipalID)
	dst = appendJSONText(append(dst, `,"agent_id":`...), d.AgentID)
	dst = appendScopes(append(dst, `,"scopes":`...), d.Scopes)
	dst = appendJSONText(append(dst, `,"status":`...), string(d.Status))
	dst = strconv.AppendBool(append(dst, `,"expired":`...), d.Expired)
	dst = appendJSONInstant(append(dst, `,"expires_at":`...), d.ExpiresAt)
	if d.Reason != "" {
		dst = appendJSONText(append(dst, `,"reason":`...), d.Reason)
	}
	if d.Origin != "" {
		dst = appendJSONText(append(dst, `,"origin":`...), d.Origin)
	}
	if d.CreatedBy != "" {
		dst = appendJSONText(append(dst, `,"created_by":`...), d.CreatedBy)
	}
	dst = strconv.AppendInt(append(dst, `,"max_hops":`...), d.MaxHops, 10)
	dst = appendJSONInstant(append(dst, `,"created_at":`...), d.CreatedAt)
	if !d.WithdrawnAt.IsZero() {
		dst = appendJSONInstant(append(dst, `,"withdrawn_at":`...), d.WithdrawnAt)
	}
	dst = strconv.AppendUint(append(dst, `,"revision":`...), d.Revision, 10)
	return append(dst, '}')
}

// appendScopes appends a list. Scopes have no space and need no escape, except for what Scopes.MarshalJSON escapes for HTML.
func appendScopes(dst []byte, scopes identity.Scopes) []byte {
	if strings.ContainsAny(string(scopes), `<>&"\`) {
		return append(dst, api.EncodeJSON(scopes)...)
	}
	dst = append(dst, '[')
	first := true
	for name := range strings.SplitSeq(string(scopes), " ") {
		if name == "" {
			break // there is none
		}
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = append(append(append(dst, '"'), name...), '"')
	}
	return append(dst, ']')
}

// appendJSONText is AppendJSONString for text that may be anything: what is not plain ASCII is EncodeJSON's.
func appendJSONText(dst []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c == '"' || c == '\\' || c >= 0x7f {
			return append(dst, api.EncodeJSON(text)...)
		}
	}
	return append(append(append(dst, '"'), text...), '"')
}

func appendJSONInstant(dst []byte, i identity.Instant) []byte {
	dst = append(dst, '"')
	if !i.IsZero() {
		// Package time has a fast path for RFC3339, but none for a layout with milliseconds.
		t := i.Time()
		ms := t.Nanosecond() / 1e6
		dst = t.AppendFormat(dst, time.RFC3339)
		dst = append(dst[:len(dst)-len("Z")], '.', byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10), 'Z')
	}
	return append(dst, '"')
}

// createdDelegation is the response to the one write that comes by the thousand a second.
type createdDelegation wire.Delegation

// AppendJSON implements Appender.
func (d *createdDelegation) AppendJSON(dst []byte) []byte {
	return appendDelegation(dst, (*wire.Delegation)(d))
}

var activeParam = api.Param{Name: "active", Doc: "true: omit withdrawn and expired delegations", Type: "boolean"}
