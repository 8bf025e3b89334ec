package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

func (a *app) sessionList(r resource) *cobra.Command {
	const examples = "--agent inbox-assistant --active\n--principal user@example.com --all -o json | jq -r '.sessions[].session_id'"
	var filter client.SessionFilter
	cmd := r.list("List the unexpired sessions that the nodes have in memory", examples, func(in *input) (any, error) {
		all := &wire.SessionList{Sessions: []wire.SessionInfo{}, Complete: true}
		next, err := in.eachPage(func(l client.List) (string, error) {
			p, err := in.client.Sessions(in.ctx, filter, l)
			if err != nil {
				return "", err
			}
			all.Sessions = append(all.Sessions, p.Items...)
			all.Complete = all.Complete && p.Complete
			all.Nodes = worseOf(all.Nodes, p.Nodes)
			return p.Next, nil
		})
		if err != nil {
			return nil, err
		}
		return nil, a.showSessions(all, next)
	})
	cmd.Flags().StringVar(&filter.Agent, "agent", "", "filter by an agent anywhere in the chain")
	cmd.Flags().StringVar(&filter.Principal, "principal", "", "filter by principal")
	cmd.Flags().BoolVar(&filter.Active, "active", false, "omit revoked sessions")
	return cmd
}

// worseOf keeps each node's report of missing sessions: a page without it is a gap in the whole list.
func worseOf(before, now []wire.SessionNode) []wire.SessionNode {
	for _, n := range before {
		if n.Replied && n.Complete {
			continue
		}
		replaced := false
		for i := range now {
			if now[i].ID == n.ID {
				now[i], replaced = n, true
			}
		}
		if !replaced {
			now = append(now, n)
		}
	}
	return now
}

func (a *app) showSessions(list *wire.SessionList, next string) error {
	err := a.show(list, func(s *sheet) {
		s.row("SESSION", "AGENT", "PRINCIPAL", "SCOPES", "STARTED", "ENDS", "STATE", "NODE")
		for i := range list.Sessions {
			n := &list.Sessions[i]
			principal, state := "", "active"
			if n.PrincipalUserID != nil {
				principal = *n.PrincipalUserID
			}
			if n.Revoked {
				state = "revoked"
			}
			s.row(n.SessionID, strings.Join(n.Chain, " > "), principal, brief(string(n.Scopes)), s.when(n.StartedAt), s.when(n.ExpiresAt), state, n.Node)
		}
	})
	a.noteNextPage(next)
	a.noteNodes(list.Nodes)
	return err
}

// noteNodes warns of every node whose sessions are not all there.
func (a *app) noteNodes(nodes []wire.SessionNode) {
	for _, n := range nodes {
		switch {
		case !n.Replied:
			a.note("warning: the sessions of %s are missing: %s", n.ID, n.Error)
		case n.Dropped > 0:
			a.note("warning: the list of %s was full and omits %d sessions, which may run until %s", n.ID, n.Dropped, n.DroppedUntil)
		case !n.Complete:
			a.note("warning: %s was restarted and cannot list sessions from before %s", n.ID, n.Since)
		}
	}
}

func (a *app) showState(state *wire.SessionState) error {
	err := a.show(state, func(s *sheet) {
		s.field("Session", state.SessionID)
		if state.Known {
			s.field("Agent", state.AgentID)
			if len(state.Chain) > 1 {
				s.field("Chain", strings.Join(state.Chain, " > "))
			}
			s.onBehalfOf(state.PrincipalUserID)
			s.field("Delegation", state.DelegationID)
			s.field("Parent session", state.ParentSessionID)
			s.field("Scopes", strings.Join(state.Scopes, " "))
			s.field("Audience", strings.Join(state.Audience, " "))
			s.field("Trigger", state.TriggerReason)
			s.field("Node", state.Node)
			s.field("Started", s.when(state.StartedAt))
			s.field("Ends", s.when(state.ExpiresAt))
		} else {
			s.field("Started", s.when(state.StartedAt))
			s.field("Ends by", s.when(state.EndsBy))
		}
		s.field("Revoked", yesNo(state.Revoked))
		s.field("Via handle", string(state.RevokedBy))
		s.revocation(state.Revocation)
	})
	if err == nil && !state.Known {
		a.note("no responding node knows this session: it has expired, never existed, or belongs to a node listed below")
		a.noteNodes(state.Nodes)
	}
	return err
}

func (a *app) sessionEnd(r resource) *cobra.Command {
	examples := r.sample + " --reason done\n--agent inbox-assistant --dry-run\n--principal user@example.com --reason INC-42 --wait fenced"
	var of client.SessionFilter
	var dryRun bool
	cmd := r.command("end [ID]", "End one session, or all sessions of an agent or a principal", examples, func(in *input) (any, error) {
		switch {
		case len(in.args) > 0:
			return in.client.EndSession(in.ctx, in.id, a.stop.reason, a.stop.options()...)
		case dryRun:
			counted, err := in.client.CountSessionsOf(in.ctx, of)
			if err != nil {
				return nil, err
			}
			return nil, a.showCount(counted)
		}
		ended, err := in.client.EndSessionsOf(in.ctx, of, a.stop.reason, a.stop.options()...)
		if err != nil {
			return nil, err
		}
		return nil, a.showStop(ended, &ended.Stop, func(s *sheet) {
			s.field("Sessions of", ended.AgentID+ended.PrincipalID)
			s.field("Status", string(ended.Status))
			s.field("Revoked", joined(ended.Handles))
		})
	})
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args)+len(nonEmpty(of.Agent, of.Principal)) != 1 {
			return usagef("exactly one of a session id, --agent and --principal is required")
		}
		if dryRun && len(args) > 0 {
			return usagef("--dry-run requires --agent or --principal; 'deputy session get %s' shows a single session", args[0])
		}
		return nil
	}
	cmd.Flags().StringVar(&of.Agent, "agent", "", "end all sessions of this agent; it can still start new ones")
	cmd.Flags().StringVar(&of.Principal, "principal", "", "end all sessions of this principal; their delegations remain")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "count the sessions that would end, and change nothing")
	return a.stopping(aliased(cmd, "revoke", "delete"), wire.WaitCommitted)
}

// showCount shows a dry run.
func (a *app) showCount(counted *wire.SessionsEnded) error {
	err := a.show(counted, func(s *sheet) {
		s.field("Dry run", "nothing was changed")
		s.field("Sessions of", counted.AgentID+counted.PrincipalID)
		s.field("Status", string(counted.Status))
		s.field("Would revoke", joined(counted.Handles))
		if counted.Count != nil {
			s.field("Would end", countOrMore(int(counted.Count.Sessions), counted.Count.Truncated))
		}
	})
	if err == nil && counted.Count != nil {
		a.noteNodes(counted.Count.Nodes)
	}
	return err
}
