package console

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/web"
)

const stopPath = "/console/stop"

func stopPages() []web.Page {
	return []web.Page{
		{Pattern: "GET " + stopPath, Handler: showStop, Roles: readers(), Nav: "Stop"},
		{Pattern: "POST " + stopPath, Handler: sendStop, Roles: stoppers()},
		{Pattern: "POST " + stopPath + "/search", Handler: searchAt(stopPath), Roles: readers()},
		{Pattern: "GET /console/stops", Handler: listStops, Roles: roles(identity.RoleOperator, identity.RoleAuditor)},
	}
}

type stopStartPage struct {
	Found          searchResults
	Recent         []wire.StopRecord
	HistoryProblem *web.Problem
}

func showStop(r *web.Request) error {
	target, err := stopTargetOf(r.URL.Query())
	if err != nil {
		return err
	}
	if target == (stopTarget{}) {
		return r.Render("stop.html", loadStopStart(r))
	}
	preview, err := previewStop(r, target)
	if err != nil {
		return r.Reject(err, "stop.html", loadStopStart(r))
	}
	return r.Render("stop-confirm.html", preview)
}

func loadStopStart(r *web.Request) (page stopStartPage) {
	page.Found = searchIn(r, stopSearchSources(searchText(r)))
	if r.Can(identity.RoleOperator, identity.RoleAuditor) {
		if recent, err := r.API.Stops(r.Context(), client.List{Limit: searchLimit}); err != nil {
			page.HistoryProblem = r.Explain(err)
		} else {
			page.Recent = recent.Items
		}
	}
	return page
}

func sendStop(r *web.Request) error {
	target, err := stopTargetOf(r.URL.Query())
	if err != nil {
		return err
	}
	if target == (stopTarget{}) {
		return web.Invalid("agent", "is missing; choose what to stop on the Stop page")
	}
	failure := web.Invalid("reason", "enter a reason, such as a ticket number")
	if reason := strings.TrimSpace(r.PostFormValue("reason")); reason != "" {
		index, stop, err := target.stop(r.Context(), r.API, reason, r.PostForm.Has("keep_active"))
		if err == nil {
			return login.FollowStop(r, index, stop)
		}
		failure = err
	}
	preview, err := previewStop(r, target)
	if err != nil {
		return err
	}
	return r.Reject(failure, "stop-confirm.html", preview)
}

func listStops(r *web.Request) error {
	rows, err := web.Fetch(r, r.API.Stops, web.Columns[wire.StopRecord]{
		"index":   func(s wire.StopRecord) string { return fmt.Sprint(s.Index) },
		"subject": login.StopSubject,
		"by":      func(s wire.StopRecord) string { return cmp.Or(s.ByName, s.By) },
		"reason":  func(s wire.StopRecord) string { return s.Reason },
	})
	if err != nil {
		return err
	}
	return r.Render("stops.html", rows)
}
