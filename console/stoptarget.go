package console

import (
	"context"
	"net/url"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// stopTarget has one field, or Agent and Principal for a pair.
type stopTarget struct{ Agent, Principal, Session, Delegation string }

func (t *stopTarget) fields() map[string]*string {
	return map[string]*string{"agent": &t.Agent, "principal": &t.Principal, "session": &t.Session, "delegation": &t.Delegation}
}

// stopTargetOf refuses an ambiguous address. For example, an empty user must not widen a stop to all users.
func stopTargetOf(query url.Values) (t stopTarget, err error) {
	given := 0
	for name, field := range t.fields() {
		if !query.Has(name) {
			continue
		}
		given++
		*field = strings.TrimSpace(query.Get(name))
		if _, secret := identity.Redact(*field); secret || *field == "" || len(query[name]) > 1 {
			return stopTarget{}, web.Invalid(name, "must be one name or id")
		}
	}
	if given > 2 || given == 2 && t.Kind() != "pair" {
		return stopTarget{}, web.Invalid("target", "choose one agent, person, session or delegation, or an agent with one user")
	}
	return t, nil
}

// Kind is session, delegation, pair, agent or person.
func (t stopTarget) Kind() string {
	switch {
	case t.Session != "":
		return "session"
	case t.Delegation != "":
		return "delegation"
	case t.Agent == "":
		return "person"
	case t.Principal == "":
		return "agent"
	}
	return "pair"
}

// Name identifies the target in a heading.
func (t stopTarget) Name() string {
	if t.Kind() == "pair" {
		return t.Agent + " for " + t.Principal
	}
	return t.Agent + t.Principal + t.Session + t.Delegation
}

// Path is the address of the preview and of its form.
func (t stopTarget) Path() string {
	query := url.Values{}
	for name, field := range t.fields() {
		if *field != "" {
			query.Set(name, *field)
		}
	}
	return stopPath + "?" + query.Encode()
}

// Command is the same stop on the command line.
func (t stopTarget) Command() string {
	return web.Command(map[string][]any{
		"session":    {"session", "end", t.Session},
		"delegation": {"delegation", "withdraw", t.Delegation},
		"pair":       {"agent", "kill", t.Agent, "--principal", t.Principal},
		"agent":      {"agent", "kill", t.Agent},
		"person":     {"principal", "kill", t.Principal},
	}[t.Kind()]...) + " --reason REASON"
}

func (t stopTarget) kill(ctx context.Context, api *client.Client, request wire.KillRequest, dryRun bool) (*wire.Kill, error) {
	if t.Agent == "" {
		return api.KillPrincipal(ctx, t.Principal, request, dryRun)
	}
	request.Principal = t.Principal
	return api.KillAgent(ctx, t.Agent, request, dryRun)
}

func (t stopTarget) stop(ctx context.Context, api *client.Client, reason string, keepActive bool) (uint64, *wire.Stop, error) {
	switch t.Kind() {
	case "session":
		ended, err := api.EndSession(ctx, t.Session, reason)
		if err != nil {
			return 0, nil, err
		}
		return ended.Index, &ended.Stop, nil
	case "delegation":
		withdrawn, err := api.WithdrawDelegation(ctx, t.Delegation, reason)
		if err != nil {
			return 0, nil, err
		}
		return withdrawn.Index, &withdrawn.Stop, nil
	}
	killed, err := t.kill(ctx, api, wire.KillRequest{Reason: reason, KeepActive: keepActive}, false)
	if err != nil {
		return 0, nil, err
	}
	return killed.Index, &killed.Stop, nil
}
