package login

import (
	"cmp"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/web"
)

const recentActivity = 8 // rows below the agents

type myAgentsPage struct {
	client.Page[wire.MyAgent]
	Activity        *client.ActivityPage
	ActivityProblem *web.Problem
}

func listOf(r *web.Request) client.List {
	return client.List{Limit: pageSize, After: r.FormValue("after")}
}

func showMyAgents(r *web.Request) error {
	if r.Me.PrincipalID == "" { // an API token delegates nothing
		return r.Render("myagents.html", myAgentsPage{})
	}
	agents, err := r.API.MyAgents(r.Context(), listOf(r))
	if err != nil {
		return err
	}
	page := myAgentsPage{Page: *agents}
	// Take back must stay available when the audit trail is not.
	if page.Activity, err = r.API.MyActivity(r.Context(), "", client.List{Limit: recentActivity}); err != nil {
		page.ActivityProblem = r.Explain(err)
	}
	return r.Render("myagents.html", page)
}

func showActivity(r *web.Request) error {
	page, err := r.API.MyActivity(r.Context(), r.FormValue("agent"), listOf(r))
	if err != nil {
		return err
	}
	return r.Render("activity.html", page)
}

func takeBack(r *web.Request) error {
	kill, err := r.API.TakeBack(r.Context(), r.PathValue("id"), "taken back by the user")
	if err != nil {
		return err
	}
	return FollowStop(r, kill.Index, &kill.Stop)
}

// activityText describes a record in a user's words.
func activityText(a wire.Activity) string {
	application := cmp.Or(a.Application, strings.Join(a.Audience, ", "), "an application")
	switch {
	case a.Kind == "revoke":
		return "Access was stopped"
	case a.Kind == "approval":
		return "Needed an approval"
	case a.Kind == "tool":
		return "Finished " + cmp.Or(a.Tool, "a call")
	case a.Tool != "":
		return "Called " + a.Tool + " in " + application
	case a.Kind == "mint" || a.Kind == "exchange":
		return "Started a session with " + cmp.Or(a.Scope, "no scopes")
	case a.Kind == "refuse":
		return "Asked for access"
	}
	return "Used " + application
}
