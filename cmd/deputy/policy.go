package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy/cedar"
)

func (a *app) policyCommand() *cobra.Command {
	r := resource{app: a, path: "policy", noun: "policy", idName: "POLICY", sample: "no-night-shifts", idsFrom: "/api/v1/policies"}
	return group(&cobra.Command{Use: "policy", Aliases: []string{"policies"}, Short: "Manage the Cedar policies that restrict agents"},
		r.list("List policies", "", a.listPolicies),
		conditional(r.item("delete", "Delete a policy", "", func(in *input) (any, error) {
			return in.client.DeletePolicy(in.ctx, in.id, 0)
		})),
		a.policyGet(r), conditional(a.policyPut(r)), conditional(policyMode(r)), a.policyApply(r),
		a.policyHits(r), a.policySimulate(r), a.policyTest(), a.policySchema(), a.policyInstallDefaults(r), a.policyUpgradeDefaults(r),
	)
}

func (a *app) listPolicies(in *input) (any, error) {
	get := func(ctx context.Context, l client.List) (*client.Page[wire.Policy], error) {
		p, err := in.client.Policies(ctx, l)
		if err == nil {
			for i := range p.Items {
				a.noteNewer(&p.Items[i])
			}
		}
		return p, err
	}
	return list(in, get, "POLICY MODE VERSION CHANGED DESCRIPTION", func(s *sheet, p *wire.Policy) {
		s.row(p.ID, string(p.Mode), fmt.Sprint(p.Version), s.when(p.UpdatedAt), brief(p.Description))
	})
}

func (a *app) policyGet(r resource) *cobra.Command {
	var text bool
	cmd := r.item("get", "Show a policy", "\n--text > no-night-shifts.cedar", func(in *input) (any, error) {
		p, err := in.client.Policy(in.ctx, in.id)
		if err != nil {
			return nil, err
		}
		if text {
			_, err := fmt.Fprintln(a.out, p.Text)
			return nil, err
		}
		a.noteNewer(p)
		return p, nil
	})
	cmd.Flags().BoolVar(&text, "text", false, "print only the Cedar text")
	return cmd
}

func (a *app) showPolicy(p *wire.Policy) error {
	err := a.show(p, func(s *sheet) {
		s.field("Policy", p.ID)
		s.field("Description", p.Description)
		s.field("Mode", string(p.Mode))
		s.field("Version", fmt.Sprint(p.Version))
		s.field("Changed by", p.ChangedBy)
		s.field("Created", s.when(p.CreatedAt))
		s.field("Updated", s.when(p.UpdatedAt))
	})
	if err == nil && a.output == formatTable {
		fmt.Fprintln(a.out)
		err = a.writeLines(p.Text)
	}
	return err
}

func checkMode(mode, what string) error {
	if identity.ValidPolicyMode(identity.PolicyMode(mode)) != nil {
		return usagef("%s is %q; it must be enforce, monitor or off", what, mode)
	}
	return nil
}

func (a *app) policyPut(r resource) (cmd *cobra.Command) {
	var file, mode, description string
	cmd = r.item("put", "Create or replace a policy from a file", "-f no-night-shifts.cedar --mode monitor", func(in *input) (any, error) {
		if err := checkMode(mode, "--mode"); mode != "" && err != nil {
			return nil, err
		}
		text, err := a.readPolicy(file)
		if err != nil {
			return nil, err
		}
		current, err := policyOrNone(in.ctx, in.client, in.id)
		if err != nil {
			return nil, err
		}
		if current != nil && !cmd.Flags().Changed("description") {
			description = current.Description
		}
		return put(in.ctx, in.client, wire.PolicyRequest{ID: in.id, Text: text, Mode: identity.PolicyMode(mode), Description: description}, current)
	})
	cmd.Use += " -f FILE"
	cmd.Flags().StringVarP(&file, "file", "f", "", "file with the Cedar text (- for standard input)")
	cmd.Flags().StringVar(&description, "description", "", "description of the policy")
	cmd.Flags().StringVar(&mode, "mode", "", "enforce, monitor or off (default: unchanged, or enforce for a new policy)")
	mustComplete(cmd.MarkFlagRequired("file"))
	completeWith(cmd, "mode", asStrings(identity.PolicyModes())...)
	return cmd
}

// policyOrNone reads a policy that need not be there.
func policyOrNone(ctx context.Context, c *client.Client, id string) (*wire.Policy, error) {
	p, err := c.Policy(ctx, id)
	var refused *client.Error
	if errors.As(err, &refused) && refused.Status == http.StatusNotFound {
		return nil, nil
	}
	return p, err
}

// put makes a policy, or replaces the one that was read.
func put(ctx context.Context, c *client.Client, r wire.PolicyRequest, current *wire.Policy) (*wire.Policy, error) {
	if current == nil {
		return c.CreatePolicy(ctx, r)
	}
	return c.ReplacePolicy(ctx, r, current.Revision)
}

func policyMode(r resource) *cobra.Command {
	cmd := r.item("mode", "Enforce a policy, only count what it would deny, or turn it off", "monitor", func(in *input) (any, error) {
		if err := checkMode(in.args[1], "the mode"); err != nil {
			return nil, err
		}
		return in.client.SetPolicyMode(in.ctx, in.id, identity.PolicyMode(in.args[1]))
	})
	cmd.Use += " enforce|monitor|off"
	cmd.Args = exactly(r.argument(), "the mode")
	return cmd
}

func (a *app) policyHits(r resource) *cobra.Command {
	cmd := r.command("hits [POLICY]", "Count enforced and monitored denials since the nodes started", "\ncorporate-network", func(in *input) (any, error) {
		if len(in.args) == 0 {
			return a.allPolicyHits(in)
		}
		hits, err := in.client.PolicyHits(in.ctx, in.id)
		if err != nil {
			return nil, err
		}
		defer a.noteHitsNodes(hits.Nodes)
		return nil, a.show(hits, func(s *sheet) { s.policyHits(hits) })
	})
	cmd.Args = cobra.MaximumNArgs(1)
	cmd.ValidArgsFunction = r.completeIDs
	return cmd
}

func (a *app) allPolicyHits(in *input) (any, error) {
	all, err := in.client.AllPolicyHits(in.ctx)
	if err != nil {
		return nil, err
	}
	defer a.noteHitsNodes(all.Nodes)
	return nil, a.show(all, func(s *sheet) {
		s.row("POLICY", "MODE", "DENIED", "WOULD HAVE DENIED", "AGENTS")
		for _, p := range all.Policies {
			s.row(p.PolicyID, string(p.Mode), fmt.Sprint(p.Denied), fmt.Sprint(p.Monitored), fmt.Sprint(p.Agents))
		}
	})
}

func (s *sheet) policyHits(hits *wire.PolicyHits) {
	s.row("AGENT", "SCOPE", "DENIED", "WOULD HAVE DENIED", "LAST")
	line := func(agent, scope string, h wire.Hits, last string) {
		s.row(agent, scope, fmt.Sprint(h.Denied), fmt.Sprint(h.Monitored), last)
	}
	for i := range hits.Agents {
		agent := &hits.Agents[i]
		line(agent.AgentID, "", agent.Hits, s.when(agent.LastAt))
		for _, scope := range agent.Scopes {
			line(agent.AgentID, scope.Scope, scope.Hits, "")
		}
		if agent.OtherScopes != (wire.Hits{}) {
			line(agent.AgentID, "(others)", agent.OtherScopes, "")
		}
	}
	if hits.Others != (wire.Hits{}) {
		line("(others)", "", hits.Others, "")
	}
	line("(all)", "", wire.Hits{Denied: hits.Denied, Monitored: hits.Monitored}, "")
}

func (a *app) noteHitsNodes(nodes []wire.HitsNode) {
	for _, n := range nodes {
		if !n.Replied {
			a.note("warning: the counts of %s are missing: %s", n.ID, n.Error)
		}
	}
}

func (a *app) policySchema() *cobra.Command {
	return &cobra.Command{
		Use:     "schema",
		Short:   "Print the Cedar schema for policies",
		Example: "  deputy policy schema > deputy.cedarschema",
		Args:    exactly(),
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprint(a.out, cedar.Schema())
			return err
		},
	}
}

func (a *app) policyInstallDefaults(r resource) *cobra.Command {
	cmd := r.command("install-defaults", "Create the default policies that are missing", "", func(in *input) (any, error) {
		created := []*wire.Policy{}
		for _, p := range cedar.Shipped() {
			current, err := policyOrNone(in.ctx, in.client, p.ID)
			if err != nil {
				return nil, err
			}
			if current != nil {
				a.note("%s already exists, in mode %s", current.ID, current.Mode)
				continue
			}
			one, err := in.client.CreatePolicy(in.ctx, wire.PolicyRequest{ID: p.ID, Text: p.Text, Mode: p.Mode, Description: p.Description})
			if err != nil {
				return nil, fmt.Errorf("policy %s: %w", p.ID, err)
			}
			created = append(created, one)
		}
		return nil, a.show(created, func(s *sheet) {
			s.row("CREATED", "MODE", "DESCRIPTION")
			for _, p := range created {
				s.row(p.ID, string(p.Mode), p.Description)
			}
		})
	})
	cmd.Long = cmd.Short + ". A new cluster already has them. Existing policies are not changed."
	return cmd
}

// newerText is what a policy would be with the text that it comes along with today, nil where it has that or one of its own.
func newerText(p *wire.Policy) *policyFile {
	latest, ok := cedar.Newer(&identity.Policy{ID: p.ID, Text: p.Text})
	if !ok {
		return nil
	}
	return &policyFile{ID: p.ID, Text: latest.Text, Mode: string(p.Mode), Description: latest.Description}
}

func (a *app) noteNewer(p *wire.Policy) {
	if newerText(p) != nil {
		a.note("%s has the text of an earlier release; 'deputy policy upgrade-defaults --dry-run' shows the newer one", p.ID)
	}
}

func (a *app) policyUpgradeDefaults(r resource) *cobra.Command {
	var approval changeApproval
	cmd := r.command("upgrade-defaults", "Update the default policies to the texts of this release", "--dry-run\n--yes", func(in *input) (any, error) {
		changes := []policyChange{}
		for p, err := range client.All(in.ctx, client.List{}, in.client.Policies) {
			if err != nil {
				return nil, err
			}
			if newer := newerText(&p); newer != nil {
				changes = append(changes, newer.change(&p))
			}
		}
		return nil, a.changePolicies(in.ctx, in.client, changes, approval)
	})
	cmd.Long = cmd.Short + ". The command keeps edited texts and all modes.\nIt shows the changes before it applies them."
	approval.add(cmd)
	return cmd
}
