package main

import (
	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
)

func (a *app) sessionCommand() *cobra.Command {
	const examples = `--agent support-triage-agent --scope zendesk.tickets.read --reason 'scheduled run'
--agent inbox-assistant --principal user@example.com --scope gmail.read --duration 4h
-f session.json -o json | jq -r .access_token`
	r := resource{app: a, path: "session", noun: "session", idName: "ID", sample: "ses_01ks8n1x5b5e5fh2wwt0rrnq7a"}
	create := r.create("create", "Start a session and show its token", examples, sessionForm(), func(in *input) (any, error) {
		return in.client.CreateSession(in.ctx, in.body, nil)
	})
	mustComplete(create.RegisterFlagCompletionFunc("audience", a.applications().completeIDs))
	return group(&cobra.Command{Use: "session", Aliases: []string{"sessions"}, Short: "Manage sessions: single runs of an agent, each with one token"},
		create, a.sessionList(r), a.sessionEnd(r),
		r.item("get", "Show a session and its revocation status", "", func(in *input) (any, error) {
			return in.client.Session(in.ctx, in.id)
		}),
	)
}

func sessionForm() *form {
	var r wire.SessionRequest
	var principal string
	f := &form{request: &r, finish: func() error {
		if r.AgentID == "" {
			return usagef("--agent is required, or JSON with -f FILE")
		}
		if principal != "" {
			r.PrincipalUserID = &principal
		}
		return nil
	}}
	f.flag(&r.AgentID, "agent", "agent that runs the session")
	f.flag(&principal, "principal", "user that the agent acts for (default: none, an autonomous session)")
	f.flag((*names)(&r.RequestedScopes), "scope", scopeUsage)
	f.flag(&r.Audience, "audience", audienceUsage)
	f.flag(&r.TriggerReason, "reason", triggerUsage)
	f.flag(inSeconds(&r.MaxDuration), "duration", durationUsage)
	return f
}

func (a *app) showSession(n *wire.Session) error {
	return a.show(n, func(s *sheet) {
		s.field("Session", n.SessionID)
		s.field("Agent", n.AgentID)
		if n.PrincipalUserID != nil {
			s.onBehalfOf(*n.PrincipalUserID)
			s.field("Delegation", n.DelegationID)
		} else {
			s.onBehalfOf("")
		}
		s.field("Scope", n.Scope)
		s.field("Ends", s.when(n.ExpiresAt))
		s.field("Token", n.AccessToken)
	})
}
