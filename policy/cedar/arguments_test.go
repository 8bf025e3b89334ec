package cedar

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

func bank() *identity.Application {
	return &identity.Application{Name: "bank", Tags: []string{"money"}, Arguments: []identity.Argument{
		{Tool: "pay", Name: "amount", Type: identity.ArgumentLong, Required: true},
		{Tool: "pay", Name: "fee", Type: identity.ArgumentDecimal},
		{Tool: "pay", Name: "urgent", Type: identity.ArgumentBool},
		{Tool: "pay", Name: "cc", Type: identity.ArgumentSet},
		{Tool: "pay", Name: "to.id", Type: identity.ArgumentString},
	}}
}

func onCalls(condition string) *identity.Policy {
	return &identity.Policy{ID: "p", Mode: identity.PolicyEnforce, Text: `forbid (principal, action == Action::"CallTool", resource) when { ` + condition + ` };`}
}

func only(p *identity.Policy) *Set { return Compile([]*identity.Policy{p}) }

func checkAtBank(p *identity.Policy) error {
	if err := Check(p); err != nil {
		return err
	}
	return CheckDeclared(p, slices.Values([]*identity.Application{bank(), {Name: "crm"}}))
}

func callVerdict(p *identity.Policy, tool string, values map[string]any) policy.Verdict {
	f := callOf(bank(), tool).Facts
	f.Agent, f.User, f.Arguments = &identity.Agent{}, &identity.Principal{ID: "user@example.com"}, values
	return only(p).Evaluate(f, new(policy.Diagnostics), nil)
}

const overLimit = `context.arguments has amount && context.arguments.amount > 1000`

func TestBothEvaluatorsReadArguments(t *testing.T) {
	forbidden := map[string]any{"amount": int64(1001), "fee": int64(15001), "urgent": true, "cc": []string{"User@example.com"}, "to": struct{}{}, "to.id": "User@example.com"}
	allowed := map[string]any{"amount": int64(1000), "fee": int64(15000), "urgent": false, "cc": []string{}, "to": struct{}{}, "to.id": "x"}
	for _, condition := range []string{
		overLimit,
		`context has arguments.amount && [1001, 5].contains(context.arguments["amount"])`,
		`context.arguments has amount && 1001 == context.arguments.amount`,
		`context.arguments has fee && context.arguments.fee.greaterThan(decimal("1.5"))`,
		`context.arguments has fee && context.arguments.fee != decimal("1.5")`,
		`context.arguments has urgent && context.arguments.urgent`,
		`context.arguments has urgent && context.arguments.urgent == true`,
		`context.arguments has cc && context has user && context.arguments.cc.contains(context.user.id)`,
		`context.arguments has to.id && context.arguments.to.id like "User*"`,
		`context.arguments has to.id && context has user && context.arguments.to.id == context.user.id`,
	} {
		for _, p := range []*identity.Policy{onCalls(condition), onCalls("context.hour + 1 > 0 && " + condition)} {
			require.NoError(t, checkAtBank(p), p.Text)
			require.Equal(t, policy.Verdict{Policy: p}, callVerdict(p, "pay", forbidden), p.Text)
			require.Zero(t, callVerdict(p, "pay", allowed), p.Text)
			require.Zero(t, callVerdict(p, "pay", map[string]any{}), p.Text)
			require.Zero(t, callVerdict(p, "list", nil), p.Text)
			require.Contains(t, callVerdict(p, "pay", nil).Failure, "not known", p.Text)
		}
	}
	mistyped := onCalls(`context.arguments has fee && context.arguments.fee == 3`)
	require.Contains(t, callVerdict(mistyped, "pay", allowed).Failure, "declares a decimal")
}

func TestPoliciesMustMatchDeclarations(t *testing.T) {
	for condition, want := range map[string]string{
		`context.arguments has amuont`:                              `"amuont" is not declared`,
		`context.arguments has to`:                                  `"to" is not declared`,
		`context.arguments.amount > 1`:                              "context.arguments has amount &&",
		`context.arguments == {}`:                                   "name one argument",
		`context.arguments has fee && context.arguments.fee > 1`:    "declares a decimal",
		`resource in [Tool::"pay", Tool::"refund"] && ` + overLimit: "--argument 'refund:amount=long'",
		`resource in Application::"crm" && ` + overLimit:            "application update crm",
		`resource.name like "list*" && ` + overLimit:                "not declared",
		overLimit + ` && context.arguments.amount like "1*"`:        "expected String",
	} {
		require.ErrorContains(t, checkAtBank(onCalls(condition)), want, condition)
	}
}

func TestOnlyLooserDeclarationsWeakenAPolicy(t *testing.T) {
	set, after := only(onCalls(overLimit)), bank()
	after.Tags = nil
	require.Nil(t, set.Weakened(Object{Application: bank()}, Object{Application: after}))
	after.Arguments[0].Required = false
	require.NotNil(t, set.Weakened(Object{Application: bank()}, Object{Application: after}))
	require.Nil(t, set.Weakened(Object{Application: after}, Object{Application: bank()}))
}

func TestMovedOrNullableArgumentsWeakenAPolicy(t *testing.T) {
	declared := func(location identity.ArgumentLocation, nullable bool) Object {
		application := bank()
		a := &application.Arguments[0]
		a.Required, a.Location, a.Nullable = false, location, nullable
		return Object{Application: application}
	}
	set := only(onCalls(overLimit))
	require.NotNil(t, set.Weakened(declared("", false), declared("query", false)))
	require.NotNil(t, set.Weakened(declared("", false), declared("", true)))
	require.Nil(t, set.Weakened(declared("", true), declared("body", false)))
}

func TestWhichPoliciesConcernAnApplicationsCalls(t *testing.T) {
	for condition, want := range map[string]bool{
		`resource in Application::"bank"`:                          true,
		`resource in Application::"crm"`:                           false,
		`resource is Tool in Application::"crm"`:                   false,
		`resource in [Tool::"pay"]`:                                true,
		`resource == Tool::"pay"`:                                  true,
		`resource.name != ""`:                                      true,
		`resource.required_scope == "x"`:                           true,
		`principal.name == "a" && resource.application == "crm"`:   false,
		`principal in Group::"a" || resource.application == "crm"`: true,
		`!resource.tags.contains("money")`:                         false,
		`context.application_tags.contains("money")`:               true,
		`context.applications.contains(principal.name)`:            true,
		`context.agent_type == "scheduled"`:                        true,
		`unreadable`:                                               true,
	} {
		require.Equal(t, want, only(onCalls(condition)).ConcernsCalls(bank()), condition)
	}
	for _, p := range Shipped() {
		require.False(t, only(&p).ConcernsCalls(bank()), p.ID)
	}
	monitored := onCalls("true")
	monitored.Mode = identity.PolicyMonitor
	require.True(t, only(monitored).ConcernsCalls(bank()))
}
