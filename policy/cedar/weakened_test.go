package cedar

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

func enforced(t testing.TB, texts ...string) *Set {
	t.Helper()
	var list []*identity.Policy
	for _, text := range texts {
		p := &identity.Policy{ID: "p", Mode: identity.PolicyEnforce, Text: text}
		require.NoError(t, Check(p))
		list = append(list, p)
	}
	return Compile(list)
}

func TestChangesThatStopAPolicyFromForbidding(t *testing.T) {
	const session = `forbid (principal is Agent, action == Action::"CreateSession", resource) `
	agent := func(change func(*identity.Agent)) Object {
		a := &identity.Agent{
			Name: "a", Type: identity.AgentAutonomous, OwnerGroup: "finance", Groups: []string{"contractors", "vetted"}, DefaultScopes: "x.read",
			Labels: map[string]string{"env": "prod"}, MaxSessionSeconds: 3600, Applications: []string{"ledger"},
		}
		change(a)
		return Object{Agent: a}
	}
	user := func(groups ...string) Object { return Object{User: &identity.Principal{ID: "u@x", Groups: groups}} }
	application := func(audience string, tags ...string) Object {
		return Object{Application: &identity.Application{Name: "ledger", Audience: audience, Tags: tags, Verification: identity.VerifyOnline}}
	}
	asItIs := func(*identity.Agent) {}
	scheduled := agent(func(a *identity.Agent) { a.Type = identity.AgentScheduled })
	noContractor := agent(func(a *identity.Agent) { a.Groups = []string{"vetted"} })
	unvetted := agent(func(a *identity.Agent) { a.Groups = []string{"contractors"} })
	const https = "https://ledger.example.com"
	for name, tc := range map[string]struct {
		policy        string
		before, after Object
		weakened      bool
	}{
		"a type that a policy is about":      {session + `when { principal.agent_type == "autonomous" };`, agent(asItIs), scheduled, true},
		"a type, by the context":             {session + `when { context.agent_type == "autonomous" && context.hour > 3 };`, agent(asItIs), scheduled, true},
		"towards a type that is forbidden":   {session + `when { principal.agent_type == "autonomous" };`, scheduled, agent(asItIs), false},
		"a type that no policy is about":     {session + `when { context.hour > 20 };`, agent(asItIs), scheduled, false},
		"a type that makes no difference":    {session + `when { principal.agent_type == "autonomous" || context.hour >= 0 || principal.agent_type == "scheduled" };`, agent(asItIs), scheduled, false},
		"another clause forbids the same":    {session + `when { context.autonomous && (principal.agent_type == "autonomous" || context has user || !(context has user)) };`, agent(asItIs), scheduled, false},
		"a clause that is never reached":     {session + `when { principal.owner_group == "sales" && principal.agent_type == "autonomous" };`, agent(asItIs), scheduled, false},
		"a group that is forbidden":          {session + `when { principal in Group::"contractors" };`, agent(asItIs), noContractor, true},
		"a group in the head":                {`forbid (principal in Group::"contractors", action, resource);`, agent(asItIs), noContractor, true},
		"a group of the agent lent to":       {`forbid (principal, action == Action::"Delegate", resource in Group::"contractors");`, agent(asItIs), noContractor, true},
		"a group that is let through":        {session + `unless { principal in Group::"vetted" };`, unvetted, agent(asItIs), true},
		"out of a group that is let through": {session + `unless { principal in Group::"vetted" };`, agent(asItIs), unvetted, false},
		"an owner group":                     {session + `when { principal.owner_group == "finance" };`, agent(asItIs), agent(func(a *identity.Agent) { a.OwnerGroup = "" }), true},
		"a label":                            {session + `when { principal.hasTag("env") && principal.getTag("env") == "prod" };`, agent(asItIs), agent(func(a *identity.Agent) { a.Labels = nil }), true},
		"another label":                      {session + `when { principal.hasTag("env") && principal.getTag("env") == "prod" };`, agent(asItIs), agent(func(a *identity.Agent) { a.Labels = map[string]string{"env": "prod", "x": "y"} }), false},
		"arithmetic, which Cedar does":       {session + `when { principal.max_session_seconds * 2 > 4000 };`, agent(asItIs), agent(func(a *identity.Agent) { a.MaxSessionSeconds = 60 }), true},
		"arithmetic that comes out the same": {session + `when { principal.max_session_seconds * 2 > 4000 };`, agent(asItIs), agent(func(a *identity.Agent) { a.MaxSessionSeconds = 7200 }), false},
		"wider default scopes":               {session + `unless { context.default_scopes.containsAll(context.requested_scopes) && principal.default_scopes.contains("x.read") };`, agent(asItIs), agent(func(a *identity.Agent) { a.DefaultScopes = "x.read x.write" }), false},
		"a deleted agent of a group":         {session + `when { principal in Group::"contractors" };`, agent(asItIs), Object{}, true},
		"a deleted agent of no such group":   {session + `when { principal in Group::"contractors" };`, noContractor, Object{}, false},
		"a deleted agent that is named":      {session + `when { principal == Agent::"a" || principal.name like "a*" };`, agent(asItIs), Object{}, false},
		"a person's group":                   {session + `when { context has user && context.user in Group::"contractors" };`, user("contractors"), user(), true},
		"a person's group, where they lend":  {`forbid (principal in Group::"contractors", action == Action::"Delegate", resource);`, user("contractors"), user("x"), true},
		"a person's other group":             {session + `when { context has user && context.user in Group::"contractors" };`, user("contractors", "x"), user("contractors"), false},
		"a person who is deleted":            {session + `when { context has user && context.user in Group::"contractors" };`, user("contractors"), Object{}, true},
		"a tag":                              {session + `when { resource.tags.contains("prod") } unless { context.approval };`, application(https, "prod"), application(https), true},
		"a tag more":                         {session + `when { resource.tags.contains("prod") };`, application(https, "prod"), application(https, "prod", "x"), false},
		"a tag for tools":                    {`forbid (principal, action == Action::"CallTool", resource) when { resource.tags.contains("prod") };`, application(https, "prod"), application(https), true},
		"a tag of the session":               {session + `when { context.application_tags.contains("prod") };`, application(https, "prod"), application(https), true},
		"a tag beside another application":   {session + `when { resource.name == "other" && context.application_tags.containsAny(["prod", "x"]) };`, application(https, "prod"), application(https), true},
		"a tag that the session lacks":       {session + `unless { context.application_tags.contains("safe") };`, application(https), application(https, "safe"), true},
		"an audience that becomes free":      {session + `when { resource.tags.contains("prod") };`, application(https, "prod"), application("https://new.example.com", "prod"), true},
		"an audience of no interest":         {session + `when { resource.tags.contains("prod") };`, application(https), application("https://new.example.com"), false},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tc.weakened, enforced(t, tc.policy).Weakened(tc.before, tc.after) != nil)
			watched := &identity.Policy{ID: "p", Mode: identity.PolicyMonitor, Text: tc.policy}
			require.Nil(t, Compile([]*identity.Policy{watched}).Weakened(tc.before, tc.after), "a policy that is only watched forbids nothing")
		})
	}
}

// What can't be told soon counts as weakened: here, whether seven pigeons fit into six holes.
func TestHopelessConditionsCountAsWeakened(t *testing.T) {
	const pigeons, holes = 7, 6
	in := func(pigeon, hole int) string { return fmt.Sprintf("context.max_seconds>%d%d", pigeon, hole) }
	var clauses []string
	for pigeon := range pigeons {
		var somewhere []string
		for hole := range holes {
			somewhere = append(somewhere, in(pigeon, hole))
			for other := range pigeon {
				clauses = append(clauses, "!("+in(pigeon, hole)+"&&"+in(other, hole)+")")
			}
		}
		clauses = append(clauses, "("+strings.Join(somewhere, "||")+")")
	}
	set := enforced(t, `forbid (principal is Agent, action == Action::"CreateSession", resource) when { principal.agent_type == "autonomous" && `+strings.Join(clauses, "&&")+` };`)
	before := Object{Agent: &identity.Agent{Name: "a", Type: identity.AgentAutonomous}}
	require.NotNil(t, set.Weakened(before, Object{Agent: &identity.Agent{Name: "a", Type: identity.AgentScheduled}}))
	require.Nil(t, set.Weakened(before, before))
}

// Whatever the policy: where a request is forbidden before a change and allowed after, the change is found out.
func TestNoWeakeningIsMissed(t *testing.T) {
	found, refused, passed := 0, 0, 0
	compare := func(t *rapid.T) {
		act := rapid.SampledFrom([]policy.Action{policy.CreateSession, policy.CallTool, policy.Delegate}).Draw(t, "action")
		w := writer{t, act, rapid.IntRange(0, 3).Draw(t, "exotic") == 0}
		p := &identity.Policy{ID: "p", Mode: identity.PolicyEnforce, Text: w.statement()}
		if _, err := parse(p); err != nil {
			return
		}
		set := Compile([]*identity.Policy{p})
		for range 64 {
			before, other := drawFacts(t, act), drawFacts(t, act)
			after := *before
			var was, is Object
			switch subject := rapid.IntRange(0, 2).Draw(t, "subject"); {
			case subject == 0:
				agent := *other.Agent
				agent.Name, agent.DefaultScopes = before.Agent.Name, before.Agent.DefaultScopes
				after.Agent = &agent
				was, is = Object{Agent: before.Agent}, Object{Agent: &agent}
			case subject == 1 && before.User != nil && other.User != nil:
				user := *other.User
				user.ID = before.User.ID
				after.User = &user
				was, is = Object{User: before.User}, Object{User: &user}
			case act != policy.Delegate:
				application := *other.application
				application.Name = before.application.Name
				after.application, after.Applications = &application, []*identity.Application{&application}
				was, is = Object{Application: before.application}, Object{Application: &application}
			default:
				continue
			}
			// What can't be evaluated forbids as well, but that is no rule that anybody has written.
			forbids := func(f *facts) (bool, error) {
				f.cedar = nil
				r, applies := set.texts[p].statements[0].compile(setting{act, knownTypes[typeIndex(f.Agent.Type)]})
				if !applies {
					return false, nil
				}
				return r.once(f)
			}
			did, failed := forbids(before)
			does, _ := forbids(&after) //nolint:errcheck // see above
			weakened := set.Weakened(was, is) != nil
			if did && failed == nil && !does {
				found++
				require.True(t, weakened, p.Text)
				require.NotNil(t, set.Weakened(was, Object{}), "to delete it and make it again comes to the same: %s", p.Text)
			} else if weakened {
				refused++
			} else {
				passed++
			}
		}
	}
	for round := 0; round < 20 && found < 10; round++ {
		rapid.Check(t, compare)
	}
	t.Logf("weakened %d, perhaps for another request %d, not %d", found, refused, passed)
	require.NotZero(t, found)
	require.Greater(t, passed, refused)
}
