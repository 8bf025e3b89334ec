package console

import (
	"net/http"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/web"
)

// partyAction is a change to an agent or a person that the user confirms first. It has either change or stop.
type partyAction struct {
	Title, Effect, Button, Command string
	Back                           string // the path after a change, and of Cancel
	Retype                         string // the user must type this name
	Reason, Danger                 bool

	change func(reason string) error
	stop   func(reason string) (*wire.Deleted, error)
}

// partyActionPages serves the question and its confirmation at one path.
func partyActionPages(path string, allowed []identity.Role, describe func(r *web.Request, id string) partyAction) []web.Page {
	ask := func(r *web.Request) error { return r.Render("party-action.html", describe(r, r.PathValue("id"))) }
	run := func(r *web.Request) error {
		action := describe(r, r.PathValue("id"))
		if err := action.run(r); err != nil {
			return r.Reject(err, "party-action.html", action)
		}
		return nil
	}
	return []web.Page{{Pattern: "GET " + path, Handler: ask, Roles: allowed}, {Pattern: "POST " + path, Handler: run, Roles: allowed}}
}

func (a partyAction) run(r *web.Request) error {
	if strings.TrimSpace(r.PostFormValue("name")) != a.Retype {
		return web.Invalid("name", "type "+a.Retype+" to confirm")
	}
	reason := r.PostFormValue("reason")
	if a.change != nil {
		if err := a.change(reason); err != nil {
			return err
		}
		return r.Redirect(a.Back)
	}
	result, err := a.stop(reason)
	if err != nil {
		return err
	}
	if result.Committed && !result.Known {
		return &web.Problem{Status: http.StatusNotFound, Title: "Not found", Hint: "It may have been deleted already. Check the list."}
	}
	return login.FollowStop(r, result.Index, &result.Stop)
}
