package admin

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var apiTokens = resource[*identity.APIToken]{
	noun: "API token", path: "/api/v1/api-tokens", page: (*fsm.View).APITokens,
	key:  func(x *identity.APIToken) (string, uint64) { return x.ID, 0 },
	show: func(_ *api.Call, x *identity.APIToken) any { return showAPIToken(x) },
}

func (a *handlers) apiTokenRoutes() []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: apiTokens.path, Name: "createAPIToken", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQuery,
			Request: wire.APITokenRequest{}, Response: wire.APIToken{}, Status: 201, Summary: "Create an API token; its secret is shown once", Handler: a.createAPIToken,
		},
		{
			Method: "GET", Path: apiTokens.path, Name: "listAPITokens", Kind: api.KindRead, Roles: api.Auditors, Query: api.Paging,
			Response: []wire.APIToken{}, Status: 200, Summary: "List API tokens, without their secrets", Handler: apiTokens.list,
		},
		{
			Method: "DELETE", Path: apiTokens.path + "/{id}", Name: "deleteAPIToken", Kind: api.KindWrite, Roles: api.Admins,
			Query: api.WriteQueryWith(api.Param{Name: "compromised", Doc: "true: the token has leaked, so also revoke the delegations, credentials, API tokens and issuers that it created", Type: "boolean"},
				api.QueryDryRun),
			QuerySince: map[string]fsm.Format{"compromised": 2, "dry_run": 2},
			Response:   wire.Deleted{}, Status: 200, Summary: "Delete an API token and revoke the sessions that it started", Handler: a.deleteAPIToken, Stops: a.stopAPIToken,
		},
	}
}

func showAPIToken(t *identity.APIToken) wire.APIToken {
	answer := wire.APIToken{
		ID: t.ID, Name: t.Name, Roles: api.NonNil(t.Roles), Agents: t.Agents, Applications: t.Applications,
		CreatedAt: t.Created, CreatedBy: t.By, Person: t.Person, ExpiresAt: t.Expires,
	}
	if len(t.Approves) > 0 {
		answer.Approves = new(wire.ApproverLimit(t.Approves[0]))
	}
	return answer
}

// approverLimitOf refuses an empty object, which would look like a limit and allow everything.
func approverLimitOf(pointer string, given *wire.ApproverLimit) (l identity.ApproverLimit, _ error) {
	if given == nil {
		return l, nil
	}
	l.OwnerGroups, l.Applications = sortedSet(given.OwnerGroups), sortedSet(given.Applications)
	if l.IsZero() {
		return l, api.InvalidField(pointer, "is empty; name owner groups or applications, or omit it for no limit")
	}
	return l, nil
}

func (a *handlers) createAPIToken(c *api.Call) error {
	var request wire.APITokenRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	secret := c.NewSecret(api.PrefixAPIToken)
	hash := identity.HashSecret(secret)
	token := identity.APIToken{
		ID: c.NewID(identity.PrefixAPIToken), Name: request.Name, Hash: hash[:], Roles: request.Roles,
		Agents: sortedSet(request.Agents), Applications: sortedSet(request.Applications), Created: c.Now(), Expires: request.ExpiresAt,
		Person: c.Caller().Person(),
	}
	limit, err := approverLimitOf("/approves", request.Approves)
	if err != nil {
		return err
	}
	if !limit.IsZero() {
		token.Approves = []identity.ApproverLimit{limit}
	}
	if err := token.Validate(); err != nil {
		return err
	}
	return apiTokens.createShowing(c, fsm.CreateAPIToken{APIToken: token}, func(created *identity.APIToken) any {
		answer := showAPIToken(created)
		if answer.Token = shown(secret, created.Hash); answer.Token == "" {
			answer.Hint = secretIsGone(apiTokens.path + "/" + created.ID)
		}
		return answer
	})
}

// deletion is what a request to delete an API token asks for.
type deletion struct {
	id                  string
	compromised, dryRun bool
}

func readDeletion(c *api.Call) (d deletion, err error) {
	if d.id, err = pathID(c, "id", identity.PrefixAPIToken, "API token"); err != nil {
		return d, err
	}
	if d.compromised, err = c.Flag("compromised"); err != nil {
		return d, err
	}
	d.dryRun, err = c.Flag("dry_run")
	return d, err
}

// handles are what the deletion denies: the token's own, and where it has leaked those of all that it has lent.
func (d deletion) handles(made *fsm.Made) []identity.Handle {
	handles := []identity.Handle{identity.CredentialHandle(d.id)}
	if !d.compromised {
		return handles
	}
	handles = append(handles, identity.LenderHandle(d.id))
	for _, id := range made.APITokens.IDs {
		handles = append(handles, identity.CredentialHandle(id), identity.LenderHandle(id))
	}
	return handles
}

func (a *handlers) deleteAPIToken(c *api.Call) error {
	d, err := readDeletion(c)
	if err != nil {
		return err
	}
	view := a.FSM.View()
	token, known := view.APIToken(d.id)
	if d.dryRun && !known {
		return api.NotFound("API token", d.id)
	}
	answer, made := &wire.Deleted{ID: d.id, Known: true, DryRun: d.dryRun}, new(fsm.Made)
	if known {
		made = view.MadeBy(token, d.compromised, c.Caller().ID(), c.Now())
		showMade(answer, token, made, d.compromised)
	}
	answer.Handles = d.handles(made)
	if d.dryRun {
		c.SetIndex(view.Index())
		return c.Answer(fasthttp.StatusOK, answer)
	}
	// Whether there is one, Apply decides: repeated after an unknown outcome, the token is gone already.
	_, result, err := api.ProposeStop[*identity.APIToken](c, fsm.DeleteAPIToken{ID: d.id, Compromised: d.compromised})
	if err != nil {
		return err
	}
	answer.Index = max(result.Index, a.finishRemoval(c))
	return c.AnswerStop(answer, answer.Handles)
}

// removalRounds bounds what one request removes by itself: a million objects. The leader goes on with the rest.
const removalRounds = 100

// finishRemoval removes what a leaked API token has made, as credentials end only with that. It returns the last index.
func (a *handlers) finishRemoval(c *api.Call) (index uint64) {
	for range removalRounds {
		if !a.FSM.View().Unfinished() {
			break
		}
		result, err := a.Commit(c, fsm.Command{Time: a.Now(), By: c.Caller().ID(), Body: fsm.Purge{}})
		if err != nil {
			a.Logger.Warn("the removal of a leaked API token's objects continues in the background", "request", string(c.ID()), "error", err)
			break
		}
		index = result.Index
	}
	return index
}

// showMade says what ends with the token, and what it has made that goes on.
func showMade(answer *wire.Deleted, token *identity.APIToken, made *fsm.Made, compromised bool) {
	add := func(to *[]wire.MadeObjects, kind string, l fsm.MadeList) {
		if l.Count > 0 || l.AtLeast {
			*to = append(*to, wire.MadeObjects{Kind: kind, Count: int64(l.Count), AtLeast: l.AtLeast, IDs: api.NonNil(l.IDs)})
		}
	}
	add(&answer.Ended, "join tokens", made.JoinTokens)
	add(&answer.Ended, "approvals", made.Approvals)
	lasting := &answer.Remaining
	if compromised {
		lasting = &answer.Ended
	}
	add(lasting, "delegations", made.Delegations)
	add(lasting, "credentials", made.Credentials)
	add(lasting, "API tokens", made.APITokens)
	add(lasting, "trusted issuers", made.Issuers)
	add(&answer.Remaining, "nodes", made.Members)
	add(&answer.Remaining, "policies", made.Policies)
	if token.By == "" {
		answer.Note = "objects from before the upgrade to format 2 have no recorded creator, so they are not listed and remain valid"
	}
}

// stopAPIToken is the Stops function of an API token's deletion.
func (a *handlers) stopAPIToken(c *api.Call) (*api.Stop, error) {
	d, err := readDeletion(c)
	if err != nil || d.dryRun {
		return &api.Stop{}, nil // which the handler says
	}
	if _, known := c.View().APIToken(d.id); !known {
		return &api.Stop{}, nil
	}
	return &api.Stop{Handles: d.handles(new(fsm.Made))}, nil
}
