package api

import (
	"cmp"
	"reflect"

	"github.com/deputy-id/deputy/fsm"
)

// supported refuses a write that needs a later format than the cluster's, at the node that was asked: a leader that runs
// the version before would say that it doesn't know the route or the field.
func (a *API) supported(c *Call) error {
	have := c.view.Format()
	if have == fsm.LatestFormat {
		return nil
	}
	if need := c.needs(); need > have {
		return fsm.UpgradeUnderWay(have, need)
	}
	if c.route.Before != nil {
		return c.route.Before(c)
	}
	return nil
}

// RequireRouteFormat enforces Route.Since for a route that is not a write. A node without a lease does not report an
// upgrade, because a restarted node has format 1 until it replays its log.
func (c *Call) RequireRouteFormat() error {
	if have := c.view.Format(); have < c.route.Since {
		return cmp.Or[error](c.api.RequireLease(c), fsm.UpgradeUnderWay(have, c.route.Since))
	}
	return nil
}

// needs returns the oldest format in which the route takes this request.
func (c *Call) needs() fsm.Format {
	need := c.route.Since
	if len(c.ifMatch()) > 0 {
		need = max(need, 2) // a leader of the first release does not look at it
	}
	for name, since := range c.route.QuerySince {
		if c.Query(name) != "" {
			need = max(need, since)
		}
	}
	if c.route.Request == nil || !hasLaterField(reflect.TypeOf(c.route.Request)) {
		return need
	}
	body, err := decodeObject(c.ctx.PostBody())
	if err != nil {
		return need // which the handler says
	}
	return max(need, fieldsNeed(reflect.TypeOf(c.route.Request), body))
}

// fieldsNeed returns the oldest format that has all fields of value, which was read for type t.
func fieldsNeed(t reflect.Type, value any) (need fsm.Format) {
	switch value := value.(type) {
	case []any:
		if t.Kind() == reflect.Slice {
			for _, item := range value {
				need = max(need, fieldsNeed(t.Elem(), item))
			}
		}
	case map[string]any:
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return 0
		}
		fields := fieldsOf(t)
		for name, item := range value {
			if f, ok := fields.byName[name]; ok {
				need = max(need, f.since, fieldsNeed(t.FieldByIndex(f.path).Type, item))
			}
		}
	}
	return need
}

// hasLaterField reports whether a request has a field that not every format has.
func hasLaterField(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return hasLaterField(t.Elem())
	case reflect.Struct:
		for _, f := range fieldsOf(t).list {
			if f.since > 0 || hasLaterField(t.FieldByIndex(f.path).Type) {
				return true
			}
		}
	}
	return false
}

// MaxWarnings bounds what an upgrade finds in the data.
const MaxWarnings = 20

// Reads returns the newest format that the node's build can read. The first release does not say it.
func (n *NodeStatus) Reads() fsm.Format { return max(n.NewestFormat, fsm.FirstFormat) }
