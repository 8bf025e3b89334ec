package admin

import (
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// bulk makes many objects in one command. Each item fares by itself: one that is refused does not stop the
// rest.
func (a *handlers) bulk(c *api.Call) error {
	var request wire.Bulk
	if err := c.Body(&request); err != nil {
		return err
	}
	items := len(request.Agents) + len(request.Principals) + len(request.Delegations)
	if items == 0 || items > wire.MaxBulkItems {
		return identity.Errorf(identity.CodeInvalid, "the request has %d items; it must have between 1 and %d", items, wire.MaxBulkItems)
	}
	ensure, err := c.Flag("ensure_principal")
	if err != nil {
		return err
	}
	b := bulkBuilder{outcomes: make([]wire.BulkOutcome, 0, items)}
	made := api.Newcomers{Agents: map[string]*identity.Agent{}, Principals: map[string]*identity.Principal{}}
	for i := range request.Agents {
		agent := agentOf(c, &request.Agents[i])
		made.Agents[agent.Name] = &agent
		b.add("/agents", i, agent.Name, agent.Validate(), func() fsm.Body { return fsm.CreateAgent{Agent: agent} })
	}
	for i := range request.Principals {
		principal := principalOf(&request.Principals[i], c.Now())
		made.Principals[principal.ID] = &principal
		b.add("/principals", i, principal.ID, principal.Validate(), func() fsm.Body { return fsm.CreatePrincipal{Principal: principal} })
	}
	regrant := c.Caller().Token.Has(identity.RoleAdmin)
	for i := range request.Delegations {
		delegation, err := c.DelegationOf(&request.Delegations[i])
		if err == nil {
			err = a.DecideDelegation(c, &delegation, made)
		}
		b.add("/delegations", i, delegation.ID, err, func() fsm.Body {
			return fsm.CreateDelegation{Delegation: delegation, EnsurePrincipal: ensure, Regrant: regrant}
		})
	}
	answer := wire.BulkAnswer{Items: b.outcomes}
	if len(b.bodies) > 0 {
		results, result, err := api.Propose[[]fsm.Result](c, fsm.Batch{Bodies: b.bodies})
		if err != nil {
			return err
		}
		answer.Index = result.Index
		if len(results) != len(b.bodies) {
			return fmt.Errorf("BUG: %d results for %d bodies", len(results), len(b.bodies))
		}
		for i, result := range results {
			b.settle(b.proposed[i], result)
		}
	} else {
		answer.Index = c.View().Index()
		c.SetIndex(answer.Index)
	}
	for i := range answer.Items {
		if answer.Items[i].Code == "" {
			answer.Created++
		} else {
			answer.Refused++
		}
	}
	return c.Answer(fasthttp.StatusOK, answer)
}

type bulkBuilder struct {
	bodies   []fsm.Body
	proposed []int // bodies[i] is item proposed[i]
	outcomes []wire.BulkOutcome
}

// add files an item: as a body where it is valid, else as refused.
func (b *bulkBuilder) add(list string, i int, id string, invalid error, body func() fsm.Body) {
	outcome := wire.BulkOutcome{Pointer: fmt.Sprintf("%s/%d", list, i), ID: id, Status: fasthttp.StatusCreated}
	if invalid != nil {
		refuse(&outcome, invalid)
	} else {
		b.bodies = append(b.bodies, body())
		b.proposed = append(b.proposed, len(b.outcomes))
	}
	b.outcomes = append(b.outcomes, outcome)
}

// settle notes what Apply made of an item.
func (b *bulkBuilder) settle(item int, result fsm.Result) {
	outcome := &b.outcomes[item]
	if result.Err != nil {
		refuse(outcome, result.Err)
		return
	}
	// A replay answers the ids of the first time.
	if d, ok := result.Value.(*identity.Delegation); ok {
		outcome.ID = d.ID
	}
}

func refuse(o *wire.BulkOutcome, err error) {
	e := api.AsError(err)
	o.Status, o.Code, o.Detail, o.Errors = api.Problems[e.Code].Status, e.Code, e.Message, e.Fields
}
