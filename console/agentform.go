package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/web"
)

func agentForm(a *wire.Agent) partyForm {
	var labels []string
	for _, key := range slices.Sorted(maps.Keys(a.Labels)) {
		labels = append(labels, key+"="+a.Labels[key])
	}
	return partyForm{ID: a.ID, Revision: a.Revision, Values: map[string]string{
		"profile/name":                 a.ID,
		"profile/description":          a.Profile.Description,
		"profile/owner_group":          strings.ReplaceAll(a.Profile.OwnerGroup, "\n", " "),
		"profile/agent_type":           string(a.Profile.AgentType),
		"default_scopes":               strings.Join(a.DefaultScopes.List(), "\n"),
		"applications":                 strings.Join(a.Applications, "\n"),
		"groups":                       strings.Join(a.Groups, "\n"),
		"labels":                       strings.Join(labels, "\n"),
		"max_session_duration_seconds": strconv.FormatInt(cmp.Or(a.MaxSessionDuration, wire.DefaultMaxSessionSeconds), 10),
	}}
}

// agentPatch turns a form into a merge patch. For an empty agent, the patch is the request that creates it.
func agentPatch(before *wire.Agent, sent url.Values) (_ map[string]any, err error) {
	profile := map[string]string{}
	patch := map[string]any{"profile": profile}
	for name, text := range agentForm(before).changes(sent) {
		switch name {
		case "default_scopes":
			if patch[name], err = identity.NewScopes(strings.Fields(text)); err != nil {
				return nil, web.Invalid(name, err.Error())
			}
		case "applications":
			patch[name] = strings.Fields(text)
		case "groups":
			patch[name] = partyLines(text)
		case "labels":
			if patch[name], err = agentLabelPatch(before.Labels, text); err != nil {
				return nil, err
			}
		case "max_session_duration_seconds":
			if patch[name], err = strconv.ParseInt(text, 10, 64); err != nil {
				return nil, web.Invalid(name, "enter a whole number of seconds, such as 3600")
			}
		default:
			profile[strings.TrimPrefix(name, "profile/")] = text
		}
	}
	return patch, nil
}

func agentLabelPatch(before map[string]string, text string) (map[string]any, error) {
	patch := map[string]any{}
	for key := range before {
		patch[key] = nil
	}
	for _, line := range partyLines(text) {
		key, value, ok := strings.Cut(line, "=")
		if key = strings.TrimSpace(key); !ok || patch[key] != nil {
			return nil, web.Invalid("labels", fmt.Sprintf("write %.40q as key=value, and use each key once", line))
		}
		patch[key] = strings.TrimSpace(value)
	}
	return patch, nil
}

func showNewAgent(r *web.Request) error { return r.Render("agent-form.html", agentForm(&wire.Agent{})) }

func createAgent(r *web.Request) error {
	var agent *wire.Agent
	body, err := agentPatch(&wire.Agent{}, r.PostForm)
	if err == nil {
		agent, err = r.API.CreateAgent(r.Context(), body, r.PostForm.Has("secret"))
	}
	switch {
	case err != nil:
		return r.Reject(err, "agent-form.html", agentForm(&wire.Agent{}))
	case agent.Credential != nil:
		return r.Render("agent-secret.html", agent.Credential)
	}
	return r.Redirect(agentPath(agent.ID))
}

func editAgent(r *web.Request) error {
	agent, err := r.API.Agent(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	form := agentForm(agent)
	if r.Method != http.MethodPost {
		return r.Render("agent-form.html", form)
	}
	revoke := r.PostForm.Has("revoke")
	patch, err := agentPatch(agent, r.PostForm)
	if err = cmp.Or(form.checkRevision(r), err); err == nil {
		agent, err = r.API.PatchAgent(r.Context(), form.ID, patch, revoke, client.IfRevision(form.Revision))
	}
	switch {
	case err != nil:
		return r.Reject(err, "agent-form.html", form)
	case revoke:
		return login.FollowStop(r, agent.Revision, &wire.Stop{Committed: true})
	}
	return r.Redirect(agentPath(form.ID))
}
