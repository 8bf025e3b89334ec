package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy/cedar"
	"github.com/deputy-id/deputy/policy/policytest"
)

// policyTest needs no node: what decides is in the program.
func (a *app) policyTest() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "test FILE...",
		Short: "Run test cases against policies, without a cluster",
		Long: `Run test cases against policies, with the same code that a node uses. The command tests the default policies, or
those in the folder of --policies. It enforces each policy in the folder unless policies.yaml sets another mode.
docs/policies.md describes the format of the cases.`,
		Example: "  deputy policy test cases.yaml --policies policies/",
		Args:    cobra.MinimumNArgs(1),
		RunE: a.local(func(_ context.Context, args []string) error {
			set, err := a.policiesToTest(dir)
			if err != nil {
				return err
			}
			return a.testPolicies(set, args)
		}),
	}
	cmd.Flags().StringVar(&dir, "policies", "", "folder with files NAME"+cedarSuffix+", or one such file")
	return cmd
}

func (a *app) policiesToTest(dir string) (*cedar.Set, error) {
	var all []*identity.Policy
	if dir == "" {
		for _, p := range cedar.Shipped() {
			all = append(all, &p)
		}
		return cedar.Compile(all), nil
	}
	files, err := a.readPolicies(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		p := &identity.Policy{ID: f.ID, Text: f.Text, Mode: identity.PolicyMode(f.Mode)}
		if p.Mode == "" {
			p.Mode = identity.PolicyEnforce
		}
		all = append(all, p)
	}
	return cedar.Compile(all), nil
}

// testedCase is one case in the answer.
type testedCase struct {
	File   string `json:"file"`
	Line   int    `json:"line"`
	Name   string `json:"name"`
	Passed bool   `json:"passed"`
	Want   string `json:"want,omitempty"`
	Got    string `json:"got,omitempty"`
}

func (a *app) testPolicies(set *cedar.Set, paths []string) error {
	cases, failed := []testedCase{}, 0
	var applications []*identity.Application
	for _, path := range paths {
		text, err := a.readFile(path, policytest.MaxBytes)
		if err != nil {
			return err
		}
		file, err := policytest.Parse(path, text)
		if err != nil {
			return err
		}
		applications = append(applications, file.Declared()...)
		for _, r := range file.Run(set) {
			cases = append(cases, testedCase{path, r.Line, r.Name, r.Passed, r.Want, r.Got})
			if !r.Passed {
				failed++
			}
		}
	}
	for _, p := range set.Policies() {
		if err := cedar.CheckDeclared(p, slices.Values(applications)); err != nil && p.Mode != identity.PolicyOff {
			return fmt.Errorf("checking the arguments of the applications in the test files: %w", err)
		}
	}
	if a.output != formatTable {
		if err := a.show(cases, nil); err != nil {
			return err
		}
	} else {
		for _, c := range cases {
			if !c.Passed {
				fmt.Fprintf(a.out, "%s:%d: %s\n  want %s\n  got  %s\n", printable(c.File), c.Line, printable(c.Name), printable(c.Want), printable(c.Got))
			}
		}
		fmt.Fprintf(a.out, "%d cases, %d failed\n", len(cases), failed)
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d cases failed", failed, len(cases))
	}
	return nil
}

type simulateFlags struct {
	request  wire.SimulateRequest
	tool     wire.SimulatedTool
	policies string
	at       string
	since    string
	examples int
}

func (a *app) policySimulate(policies resource) *cobra.Command {
	const examples = `--agent inbox-assistant --principal user@example.com --scope gmail.send
--agent support-triage-agent --source-ip 192.0.2.7 --policies policies/
--agent bookkeeper --tool payments.send --application ledger
--file no-night-shifts.cedar --since 24h`
	var f simulateFlags
	var body form
	simulate := body.submit(a, func() (any, error) { return f.make(a) }, func(in *input) (any, error) {
		return in.client.Simulate(in.ctx, in.body)
	})
	cmd := policies.command("simulate", "Simulate a request, or test draft policies against the audit trail", examples, func(in *input) (any, error) {
		if f.since != "" {
			return nil, a.replayDrafts(in.ctx, in.client, &f, cmp.Or(body.file, f.policies))
		}
		return simulate(in)
	})
	cmd.Use += " --agent AGENT | simulate -f FILE | simulate -f DRAFT.cedar --since 24h"
	cmd.Long = `Show the decision for a request, optionally with draft policies. With --since, the command evaluates recorded requests
again with the drafts. It reports the changed decisions by agent, scope and policy, with examples.`
	flags, r := cmd.Flags(), &f.request
	body.flag(&r.AgentID, "agent", "agent that makes the request")
	body.flag(&f.policies, "policies", "folder with drafts NAME"+cedarSuffix+", or one such file")
	body.attach(cmd)
	flags.StringVar(&r.PrincipalUserID, "principal", "", "user that the agent acts for (default: none)")
	flags.Var((*scopesValue)(&r.RequestedScopes), "scope", "scope to request (repeatable; default: the agent's scopes)")
	flags.StringArrayVar(&r.Audience, "audience", nil, "application that the agent will call (repeatable)")
	flags.StringVar(&r.TriggerReason, "reason", "", triggerUsage)
	flags.Int64Var(&r.MaxDuration, "seconds", 0, "requested duration of the session, in seconds")
	flags.BoolVar(&r.Lends, "lends", false, "simulate a runtime, which creates a missing delegation for the principal")
	flags.StringArrayVar(&r.Chain, "after", nil, "earlier agent in the chain (repeatable, in chain order)")
	flags.StringVar(&f.tool.Name, "tool", "", "tool that the agent calls; requires --application")
	flags.StringVar(&f.tool.ApplicationID, "application", "", "application that owns the tool")
	flags.StringVar(&f.tool.Arguments, "arguments", "", "arguments of the tool call, as a JSON object")
	flags.StringVar(&f.tool.RequiredScope, "required-scope", "", "scope that the tool requires")
	flags.StringVar(&r.SourceIP, "source-ip", "", "source address of the request (default: unknown)")
	flags.StringVar(&f.at, "time", "", "time of the request, in RFC 3339 (default: now)")
	flags.BoolVar(&r.Approved, "approved", false, "assume that a human approved the request")
	flags.StringVar(&f.since, "since", "", "replay the audit trail from this time or age, such as 24h, with the drafts of --file or --policies")
	flags.IntVar(&f.examples, "examples", wire.DefaultReplayedShown, "number of example records for --since")
	cmd.MarkFlagsOneRequired("agent", "file", "since")
	for _, single := range []string{"principal", "scope", "audience", "reason", "seconds", "lends", "after", "tool", "source-ip", "time", "approved"} {
		cmd.MarkFlagsMutuallyExclusive("since", single)
	}
	before(cmd, func() error {
		if f.since != "" {
			a.patience = max(a.patience, replayPatience)
		}
		if f.examples < 1 || f.examples > wire.MaxReplayedShown {
			return usagef("--examples is %d; it must be between 1 and %d", f.examples, wire.MaxReplayedShown)
		}
		return nil
	})
	cmd.MarkFlagsRequiredTogether("tool", "application")
	return cmd
}

func (f *simulateFlags) make(a *app) (any, error) {
	r := &f.request
	var err error
	if f.tool.Name != "" {
		r.Tool = &f.tool
	}
	if f.at != "" {
		if err := r.Time.UnmarshalText([]byte(f.at)); err != nil {
			return nil, usagef("--time %v", err)
		}
	}
	if f.policies != "" {
		if r.Policies, err = a.drafts(f.policies); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (a *app) showSimulation(x *wire.Simulation) error {
	return a.show(x, func(s *sheet) {
		s.field("Action", x.Action)
		s.field("Allowed", yesNo(x.Allowed))
		if r := x.Refusal; r != nil {
			s.field("Because", string(r.Code))
			s.field("Policy", r.PolicyID)
			s.field("Detail", r.Detail)
			s.field("Hint", r.Hint)
		}
		if n := x.Session; n != nil {
			s.field("Scopes", string(n.Scopes))
			s.field("Audience", joined(n.Audience))
			s.field("Duration", secondsText(n.ExpiresIn))
		}
		s.gap()
		s.row("RULE OR POLICY", "MODE", "OUTCOME", "DETAIL")
		for _, r := range x.Rules {
			s.row(r.Rule, "", r.Outcome, r.Detail)
		}
		for _, p := range x.Policies {
			s.row(p.PolicyID, string(p.Mode), p.Outcome, p.ApplicationID+p.Detail)
		}
	})
}
