package main

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

func (a *app) agents() resource {
	return resource{app: a, path: "agent", noun: "agent", idName: "NAME", sample: "support-triage-agent", idsFrom: "/api/v1/agents"}
}

func (a *app) agentCommand() *cobra.Command {
	r := a.agents()
	lifecycle := func(step client.Lifecycle, short string) *cobra.Command {
		return conditional(r.stop(string(step), short, "--reason INC-42", func(in *input) (any, error) {
			return in.client.AgentLifecycle(in.ctx, in.id, step, a.stop.reason, a.stop.options()...)
		}))
	}
	return group(&cobra.Command{Use: "agent", Aliases: []string{"agents"}, Short: "Manage the identities of AI agents"},
		a.agentCreate(r), agentUpdate(r), agentAssign(r),
		r.item("get", "Show an agent", "-o yaml", func(in *input) (any, error) {
			return in.client.Agent(in.ctx, in.id)
		}),
		r.search("List agents", "--all -o json", "status:active", "name, created, updated, status, owner or type", func(in *input) (any, error) {
			return list(in, in.client.Agents, "NAME TYPE STATUS OWNER APPLICATIONS SCOPES UPDATED", func(s *sheet, g *wire.Agent) {
				s.row(g.ID, string(g.Profile.AgentType), string(g.Status), g.Profile.OwnerGroup,
					brief(joined(g.Applications)), brief(string(g.DefaultScopes)), s.when(g.UpdatedAt))
			})
		}),
		conditional(r.stop("delete", "Delete an agent and revoke its tokens", "--reason 'replaced by triage-2'", func(in *input) (any, error) {
			return in.client.DeleteAgent(in.ctx, in.id, a.stop.reason, a.stop.options()...)
		})),
		a.withPairActivation(lifecycle(client.Activate, "Activate a suspended or deactivated agent")),
		lifecycle(client.Suspend, "End an agent's sessions and refuse new ones until it is activated"),
		lifecycle(client.Deactivate, "Retire an agent: end its sessions and block it until it is activated"),
		a.agentKill("revoke", wire.WaitCommitted, "Revoke all tokens of an agent and suspend it"),
		a.agentKill("kill", wire.WaitFenced, "Revoke an agent and wait until no node accepts its tokens"),
		r.item("access", "Show the scopes that an agent can get now, and their sources", "", a.agentAccess),
		a.credentialCommand(r, credentialAPI{
			create: (*client.Client).CreateAgentCredential,
			list:   (*client.Client).AgentCredentials,
			revoke: (*client.Client).RevokeAgentCredential,
		}),
	)
}

func agentForm() *form {
	r := &wire.AgentRequest{Profile: wire.Profile{AgentType: identity.AgentAutonomous}, MaxSessionDuration: wire.DefaultMaxSessionSeconds}
	f := &form{request: r, name: &r.Profile.Name}
	f.field("profile.description", &r.Profile.Description, "description", "description of the agent")
	f.field("profile.owner_group", &r.Profile.OwnerGroup, "owner-group", "team that is responsible for the agent")
	f.field("profile.agent_type", (*string)(&r.Profile.AgentType), "type", "autonomous, user-delegated or scheduled",
		string(identity.AgentAutonomous), string(identity.AgentUserDelegated), string(identity.AgentScheduled))
	f.field("default_scopes", &r.DefaultScopes, "scope", "scope that the agent may be granted (repeatable)")
	f.field("applications", (*names)(&r.Applications), "application",
		"application that the agent may call (repeatable; '' for none; default for a new agent: the owners of its scopes)")
	f.field("groups", &r.Groups, "group", "group of the agent (repeatable)")
	f.field("labels", &r.Labels, "label", "label as key=value (repeatable)")
	f.field("max_session_duration_seconds", inSeconds(&r.MaxSessionDuration), "max-session", "maximum duration of a session")
	return f
}

func (a *app) agentCreate(r resource) *cobra.Command {
	const example = "--owner-group ai-engineering --scope zendesk.tickets.read --max-session 1h"
	var withSecret bool
	f := agentForm()
	cmd := r.create("create", "Create an agent", example, f, func(in *input) (any, error) {
		agent, err := in.client.CreateAgent(in.ctx, in.body, withSecret)
		if err == nil && f.file == "" && !f.flags.Changed("application") && len(agent.Applications) > 0 {
			a.note("%s may call %s because of its scopes; change this with 'deputy agent assign'", agent.ID, commas(agent.Applications))
		}
		return agent, err
	})
	cmd.Example += "\n  deputy agent create -f agent.json --with-secret"
	cmd.Flags().BoolVar(&withSecret, "with-secret", false, "also create a credential and show its secret once")
	return cmd
}

func agentUpdate(r resource) *cobra.Command {
	var replace, revoke bool
	f := agentForm()
	cmd := r.update("Update an agent", "--max-session 30m\n--replace -f agent.json", f, func(in *input) (any, error) {
		if replace {
			return in.client.ReplaceAgent(in.ctx, in.id, in.body, revoke)
		}
		return in.client.PatchAgent(in.ctx, in.id, in.body, revoke)
	})
	cmd.Long += "\nRunning sessions keep their access unless you add --revoke."
	cmd.Flags().BoolVar(&replace, "replace", false, "replace the whole agent with the file of -f")
	cmd.Flags().BoolVar(&revoke, "revoke", false, "also end the agent's sessions")
	before(cmd, func() error {
		if replace && f.file == "" {
			return usagef("--replace requires the whole agent in -f FILE")
		}
		return nil
	})
	return cmd
}

func (a *app) agentAccess(in *input) (any, error) {
	access, err := in.client.AgentAccess(in.ctx, in.id)
	if err == nil && access.Truncated {
		a.note("this result omits some delegations; 'deputy delegation list --agent %s' lists all", in.id)
	}
	return view{value: access, draw: func(s *sheet) {
		s.row("SCOPE", "USABLE", "APPLICATION", "FROM", "BECAUSE")
		for _, scope := range access.Scopes {
			sources := make([]string, len(scope.From))
			for i, from := range scope.From {
				sources[i] = from.Kind
				if from.PrincipalID != "" {
					sources[i] += " of " + from.PrincipalID + " until " + s.when(from.ExpiresAt)
				}
			}
			s.row(scope.Scope, yesNo(scope.Usable), scope.Application, brief(commas(sources)), scope.Because)
		}
	}}, err
}

// assignAttempts limits how often "agent assign" starts again because the agent changed after it was read.
const assignAttempts = 5

func agentAssign(r resource) *cobra.Command {
	var remove bool
	cmd := r.item("assign", "Add or remove applications that an agent may call", "zendesk\nzendesk --remove", func(in *input) (any, error) {
		for attempt := 1; ; attempt++ {
			agent, err := assignOnce(in.ctx, in.client, in.id, in.args[1:], remove)
			if identity.CodeOf(err) != identity.CodeConflict || attempt == assignAttempts {
				return agent, err
			}
		}
	})
	cmd.Use += " APPLICATION…"
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) < 2 {
			return usagef("name the agent and at least one application")
		}
		return nil
	}
	cmd.Flags().BoolVar(&remove, "remove", false, "remove the applications instead of adding them")
	return cmd
}

func assignOnce(ctx context.Context, c *client.Client, name string, applications []string, remove bool) (*wire.Agent, error) {
	agent, err := c.Agent(ctx, name)
	if err != nil {
		return nil, err
	}
	wanted := slices.DeleteFunc(slices.Clone(agent.Applications), func(have string) bool {
		return slices.Contains(applications, have)
	})
	if !remove {
		wanted = append(wanted, applications...)
	}
	slices.Sort(wanted)
	wanted = slices.Compact(wanted)
	if slices.Equal(wanted, agent.Applications) {
		return agent, nil
	}
	patch := map[string]any{"applications": wanted}
	changed, err := c.PatchAgent(ctx, name, patch, false, client.IfRevision(agent.Revision))
	if code := identity.CodeOf(err); code == identity.CodeUpgradeUnderWay || code == identity.CodeInvalid {
		return c.PatchAgent(ctx, name, patch, false) // nodes of the first release know no such condition
	}
	return changed, err
}

func (a *app) showAgent(g *wire.Agent) error {
	return a.show(g, func(s *sheet) {
		s.field("Name", g.ID)
		s.field("Description", g.Profile.Description)
		s.field("Owner group", g.Profile.OwnerGroup)
		s.field("Type", string(g.Profile.AgentType))
		s.field("Status", string(g.Status))
		s.field("Default scopes", string(g.DefaultScopes))
		s.field("Longest session", secondsText(g.MaxSessionDuration))
		s.field("Applications", joined(g.Applications))
		s.field("Groups", commas(g.Groups))
		for _, key := range slices.Sorted(maps.Keys(g.Labels)) {
			s.field("Label", key+"="+g.Labels[key])
		}
		s.credentials(g.Credentials)
		s.field("Handle", string(g.Handle))
		s.field("Created", s.when(g.CreatedAt))
		s.field("Updated", s.when(g.UpdatedAt))
		s.newCredential(g.Credential)
	})
}

func (a *app) showAgentStatus(status *wire.AgentStatus) error {
	return a.showStop(status, &status.Stop, func(s *sheet) {
		s.field("Agent", status.Agent.ID)
		s.field("Status", string(status.Agent.Status))
		s.field("Revoked", joined(status.Handles))
	})
}
