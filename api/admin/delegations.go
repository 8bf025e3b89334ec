package admin

import (
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) delegationRoutes() []api.Route {
	const path = "/api/v1/delegations"
	filters := append([]api.Param{{Name: "agent", Doc: "only those of this agent", Type: "string"}, {Name: "principal", Doc: "only those of this principal", Type: "string"}, activeParam}, api.Paging...)
	return []api.Route{
		{
			Method: "POST", Path: path, Name: "createDelegation", Kind: api.KindWrite, Roles: api.Lenders, Query: api.WriteQueryWith(api.QueryEnsure),
			Request: wire.DelegationRequest{}, Response: wire.Delegation{}, Status: 201, Summary: "Lend a slice of a principal's authority to an agent; an admin's lifts a withdrawal of consent", Handler: a.createDelegation,
		},
		{
			Method: "GET", Path: path, Name: "listDelegations", Kind: api.KindRead, Roles: api.Readers, Query: filters,
			Response: []wire.Delegation{}, Status: 200, Summary: "List delegations by id", Handler: a.listDelegations,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getDelegation", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Delegation{}, Status: 200, Summary: "Get a delegation", Handler: a.getDelegation,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "withdrawDelegation", Kind: api.KindWrite, Kept: true, Roles: api.Stoppers, Query: api.WriteQueryWith(api.QueryReason, api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Withdraw consent: end the delegation and what rests on it", Handler: a.withdrawDelegation, Stops: a.stopDelegation,
		},
		{
			Method: "GET", Path: "/api/v1/consent-withdrawals", Name: "listConsentWithdrawals", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.ConsentWithdrawal{}, Status: 200, Summary: "List what consent was withdrawn and not given again, also of principals who were deleted", Handler: a.listWithdrawals,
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

// mayLend wants that whoever lends in a principal's name may do so for the agent: a provisioner for all, a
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
	created, _, err := api.Propose[*identity.Delegation](c, fsm.CreateDelegation{
		Delegation: delegation, EnsurePrincipal: ensure, Regrant: regrant,
	})
	if err != nil {
		return err
	}
	shown := showDelegation(created, c.Now())
	c.SetETag(created.Revision)
	return c.Created("/api/v1/delegations", created.ID, (*createdDelegation)(&shown))
}

func (a *handlers) listDelegations(c *api.Call) error {
	return a.answerDelegations(c, c.QueryID("agent"), c.QueryID("principal"))
}

func (a *handlers) answerDelegations(c *api.Call, agent, principal string) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	active, err := c.Flag("active")
	if err != nil {
		return err
	}
	filter := fsm.DelegationFilter{Agent: agent, Principal: principal}
	if active {
		filter.ActiveAt = c.Now()
	}
	delegations := c.View().Delegations(filter, c.QueryID("after"), limit+1)
	return api.AnswerList(c, delegations, limit,
		func(d *identity.Delegation) wire.Delegation { return showDelegation(d, c.Now()) },
		func(d *identity.Delegation) string { return d.ID })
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
			return api.InvalidParameter("after", "is %.64q; it must be the cursor of the page before", cursor)
		}
	}
	show := func(w fsm.Withdrawal) wire.ConsentWithdrawal {
		return wire.ConsentWithdrawal{PrincipalID: w.Principal, AgentID: w.Agent, Handle: identity.ConsentHandle(w.Agent, w.Principal)}
	}
	return api.AnswerList(c, c.View().Withdrawals(after, limit+1), limit, show, func(w fsm.Withdrawal) string { return string(show(w).Handle) })
}

func (a *handlers) getDelegation(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	delegation, ok := c.View().Delegation(id)
	if !ok {
		return api.NotFound("delegation", id)
	}
	c.SetETag(delegation.Revision)
	return c.Answer(fasthttp.StatusOK, showDelegation(delegation, c.Now()))
}

func (a *handlers) withdrawDelegation(c *api.Call) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	current, ok := c.View().Delegation(id)
	if !ok {
		return api.NotFound("delegation", id).
			WithHint("to deny it all the same, POST /api/v1/revocations with its delegation_id")
	}
	reason, err := readReason(c)
	if err != nil {
		return err
	}
	revision, err := c.IfRevision(current.Revision)
	if err != nil {
		return err
	}
	change, result, err := api.ProposeStop[*fsm.DelegationChange](c, fsm.WithdrawDelegation{ID: id, Reason: reason, IfRevision: revision})
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: id, Handles: change.Handles, Known: true, Index: result.Index}, change.Handles)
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

// appendScopes appends a list. Scopes have no space and need no escape, but for what Scopes.MarshalJSON escapes for HTML.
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
		dst = i.Time().AppendFormat(dst, api.InstantLayout)
	}
	return append(dst, '"')
}

// createdDelegation is the response to the one write that comes by the thousand a second.
type createdDelegation wire.Delegation

// AppendJSON implements Appender.
func (d *createdDelegation) AppendJSON(dst []byte) []byte {
	return appendDelegation(dst, (*wire.Delegation)(d))
}

var activeParam = api.Param{Name: "active", Doc: "true: only those that are neither withdrawn nor expired", Type: "boolean"}
