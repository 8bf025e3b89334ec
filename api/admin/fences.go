package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	// maxFencePolls bounds the polls that wait for the log or the leader.
	maxFencePolls = 256
	// commitWait covers a follower's usual delay behind the node that accepted the stop.
	commitWait = 200 * time.Millisecond
)

var stopHistory = resource[*fsm.StopRecord]{
	noun: "stop", path: "/api/v1/stops", page: (*fsm.View).Stops,
	key:  func(r *fsm.StopRecord) (string, uint64) { return r.ID(), 0 },
	show: func(_ *api.Call, r *fsm.StopRecord) any { return showStopRecord(r) },
}

func (a *handlers) fenceRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: stopHistory.path, Name: "listStops", Kind: api.KindRead, Roles: api.Watchers, Query: api.Paging, Since: 2,
			Response: []wire.StopRecord{}, Status: 200, Summary: "List recent stops, newest first", Handler: listStops,
		},
		{
			Method: "GET", Path: "/api/v1/fences/{id}", Name: "getFence", Kind: api.KindRead, People: true, Since: 2,
			Response: wire.Fence{}, Status: 200, Summary: "Get the progress of the stops at a log index, without waiting", Handler: a.getFence,
		},
	}
}

func showStopRecord(r *fsm.StopRecord) wire.StopRecord {
	return wire.StopRecord{
		ID: r.ID(), Index: r.Index, Kind: r.Kind, AgentID: r.Agent, PrincipalID: r.Principal, Handles: api.NonNil(r.Handles),
		Truncated: r.Truncated, By: r.By, ByName: r.ByName, At: r.At, Reason: r.Reason,
	}
}

func listStops(c *api.Call) error {
	if err := c.RequireRouteFormat(); err != nil {
		return err
	}
	return stopHistory.list(c)
}

func (a *handlers) getFence(c *api.Call) error {
	if err := c.RequireRouteFormat(); err != nil {
		return err
	}
	text, _ := c.Param("id")
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil || index == 0 {
		return api.InvalidParameter("id", "is %.40q; it must be the index from a stop's response", text)
	}
	who := c.QuotaKey()
	if !a.fencePolls.Enter(who, maxFencePolls) {
		return identity.Errorf(identity.CodeOverloaded, "too many requests poll fences").WithHint("try again in a second, or ask another node")
	}
	defer a.fencePolls.Leave(who)
	fence, err := a.fenceAt(c, index)
	if err != nil {
		return err
	}
	fence.Index, fence.Now, fence.Stops = index, a.Now(), api.NonNil(fence.Stops)
	return c.Answer(fasthttp.StatusOK, fence)
}

func (a *handlers) fenceAt(c *api.Call, index uint64) (wire.Fence, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commitWait)
	defer cancel()
	if a.FSM.WaitApplied(ctx, index) != nil {
		return api.UnknownFence(wire.GapNotCommitted, fmt.Sprintf("Index %d is not committed, or this node has not received it yet.", index)), nil
	}
	stops := a.FSM.View().StopsAt(index)
	if token := c.Caller().Token; token == nil || api.RequireRole(token, api.Watchers) != nil {
		if stops = slices.DeleteFunc(stops, func(r *fsm.StopRecord) bool { return !ownStop(c, r) }); len(stops) == 0 {
			return wire.Fence{}, identity.Errorf(identity.CodeNotFound, "there is no recent stop of yours at index %d", index).
				WithHint("an operator or auditor can see the fence of any index")
		}
	}
	fence := a.Cluster.FenceProgress(context.Background(), index, stops)
	fence.Committed = true
	for _, r := range stops {
		fence.Stops = append(fence.Stops, showStopRecord(r))
	}
	if len(stops) == 0 {
		fence.Unknown = append(fence.Unknown, wire.FenceGap{
			Code: wire.GapNoRecord, Detail: "This index stopped nothing, or its record is not kept. The audit trail lists all stops.",
		})
	}
	if fence.Receipt != nil && fence.Receipt.Partial {
		fence.Unknown = append(fence.Unknown, wire.FenceGap{
			Code: wire.GapPartialCounts, Detail: "Some counts of ended calls may no longer be kept. The audit trail lists the calls.",
		})
	}
	return fence, nil
}

// ownStop reports whether the caller made the stop, possibly with an earlier sign-in.
func ownStop(c *api.Call, r *fsm.StopRecord) bool {
	who := c.Caller()
	if who.Token != nil && r.By == who.Token.ID {
		return true
	}
	if who.User == nil || !c.View().SamePerson(r.Principal, who.User.Principal) {
		return false
	}
	owner, ok := c.View().Principal(r.Principal) // the address may have passed to another person
	return ok && owner.Created <= r.At && (r.Kind == fsm.StopByUser || c.View().SamePerson(r.By, r.Principal))
}
