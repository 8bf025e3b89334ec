package admin

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// Limits of a registration, which every node keeps in memory.
const (
	minInstance, maxInstance = 16, 64
	maxGatewayName           = 128
	maxGatewayApplications   = 256
	maxReplaced              = 16
)

func (a *handlers) gatewayRoutes() []api.Route {
	const path = "/api/v1/gateways"
	gateways := []identity.Role{identity.RoleGateway}
	return []api.Route{
		{
			Method: "POST", Path: path, Name: "registerGateway", Kind: api.KindWrite, Roles: gateways, Query: api.WriteQuery, Since: 2,
			Request: wire.GatewayRegistration{}, Response: wire.Change{}, Status: 200, Summary: "Register a gateway process", Handler: a.registerGateway,
		},
		{
			Method: "GET", Path: path, Name: "listGateways", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.Gateway{}, Status: 200, Summary: "List gateway processes with their latest check-ins", Handler: a.listGateways,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deregisterGateway", Kind: api.KindWrite, Roles: gateways, Query: api.WriteQuery, Since: 2,
			Response: wire.Change{}, Status: 200, Summary: "Deregister the caller's own gateway process, which accepts no more calls",
			Handler: a.retireGateway(func(instance string) fsm.Body { return fsm.DeregisterGateway{Instance: instance} }),
		},
		{
			Method: "POST", Path: path + "/{id}/forget", Name: "forgetGateway", Kind: api.KindWrite, Roles: api.Operators, Query: api.WriteQuery, Since: 2,
			Response: wire.Change{}, Status: 200, Summary: "Forget a dead gateway process; stops still wait for its last lease",
			Handler: a.retireGateway(func(instance string) fsm.Body { return fsm.ForgetGateway{Instance: instance} }),
		},
	}
}

func (a *handlers) registerGateway(c *api.Call) error {
	var r wire.GatewayRegistration
	if err := c.Body(&r); err != nil {
		return err
	}
	if err := checkRegistration(&r); err != nil {
		return err
	}
	for _, name := range r.Applications {
		if token := c.Caller().Token; !token.MayGuard(name) {
			return identity.Errorf(identity.CodeForbidden, "API token %s does not list application %s", token.ID, name).
				WithHint("an admin can create one that does: deputy api-token create --role gateway --application %s", name)
		}
	}
	return a.changeGateways(c, fsm.RegisterGateway{Instance: r.Instance, Name: r.Name, Applications: sortedSet(r.Applications), Replaces: r.Replaces})
}

func checkRegistration(r *wire.GatewayRegistration) error {
	const instanceRule = "must have %d to %d letters and digits"
	switch {
	case !validInstance(r.Instance):
		return api.InvalidField("/instance", instanceRule, minInstance, maxInstance)
	case r.Name == "" || len(r.Name) > maxGatewayName || strings.ContainsFunc(r.Name, func(c rune) bool { return !unicode.IsPrint(c) }):
		return api.InvalidField("/name", "must have 1 to %d bytes of printable characters", maxGatewayName)
	case len(r.Applications) == 0 || len(r.Applications) > maxGatewayApplications:
		return api.InvalidField("/applications", "must have 1 to %d entries", maxGatewayApplications)
	case len(r.Replaces) > maxReplaced:
		return api.InvalidField("/replaces", "has %d entries; at most %d are allowed", len(r.Replaces), maxReplaced)
	}
	for i, instance := range r.Replaces {
		if !validInstance(instance) {
			return api.InvalidField(fmt.Sprint("/replaces/", i), instanceRule, minInstance, maxInstance)
		}
	}
	for i, name := range r.Applications {
		if err := identity.ValidName(name); err != nil {
			return api.InvalidField(fmt.Sprint("/applications/", i), "%v", err)
		}
	}
	return nil
}

func validInstance(id string) bool {
	invalid := func(c rune) bool { return c > unicode.MaxASCII || !unicode.IsLetter(c) && !unicode.IsDigit(c) }
	return len(id) >= minInstance && len(id) <= maxInstance && !strings.ContainsFunc(id, invalid)
}

func (a *handlers) retireGateway(command func(instance string) fsm.Body) func(*api.Call) error {
	return func(c *api.Call) error {
		instance, err := c.Param("id")
		if err != nil {
			return err
		}
		if !validInstance(instance) {
			return identity.Errorf(identity.CodeNotFound, "%.64q is not the instance of a gateway process", instance).
				WithHint("`deputy gateway list` shows the instances")
		}
		return a.changeGateways(c, command(instance))
	}
}

func (a *handlers) changeGateways(c *api.Call, command fsm.Body) error {
	result, err := a.Propose(c, command)
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, wire.Change{Index: result.Index})
}

func (a *handlers) listGateways(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	var list []wire.Gateway
	if err := a.AskSessions(c, func() { list = a.Gateways.List(context.Background(), c.View(), c.Query("after"), limit+1) }); err != nil {
		return err
	}
	return api.AnswerList(c, list, limit, func(g wire.Gateway) wire.Gateway { return g }, func(g wire.Gateway) string { return g.Instance })
}
