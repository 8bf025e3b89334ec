package cedar

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/schema/resolved"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy"
)

// The tables that both evaluators read must be what the schema says.
func TestAttributesAreThoseOfTheSchema(t *testing.T) {
	requireTable := func(name string, want resolved.RecordType, have map[types.String]attribute) {
		require.Len(t, have, len(want), name)
		for attr, w := range want {
			h, ok := have[attr]
			require.True(t, ok, "%s.%s", name, attr)
			require.Equal(t, w.Optional, h.has != nil, "%s.%s", name, attr)
			kinds := map[kind]resolved.IsType{
				kindBool: resolved.BoolType{}, kindLong: resolved.LongType{}, kindText: resolved.StringType{},
				kindTexts: resolved.SetType{Element: resolved.StringType{}}, kindAddress: resolved.ExtensionType("ipaddr"),
				kindTime: resolved.ExtensionType("datetime"), kindEntity: resolved.EntityType(h.entity),
			}
			require.Equal(t, kinds[h.kind], w.Type, "%s.%s", name, attr)
		}
	}
	v := known()
	require.Len(t, v.Actions, int(policy.Actions))
	for act := range policy.Actions {
		a, ok := v.Actions[actionUID(act)]
		require.True(t, ok, act)
		require.Equal(t, []types.EntityType{principalType(act)}, a.AppliesTo.Principals)
		require.Equal(t, []types.EntityType{resourceType(act)}, a.AppliesTo.Resources)
		requireTable("context", a.AppliesTo.Context, contextAttributes)
	}
	require.Len(t, entityAttributes, len(v.Entities))
	for name, e := range v.Entities {
		requireTable(string(name), e.Shape, entityAttributes[name])
		require.Equal(t, name == typeAgent, e.Tags != nil, "only agents have labels")
	}
}

// writer draws conditions that fit the schema, for one action.
type writer struct {
	*rapid.T
	act    policy.Action
	exotic bool // also what only Cedar's own evaluator knows
}

func (w writer) pick(options ...string) string { return rapid.SampledFrom(options).Draw(w.T, "pick") }

func (w writer) condition(depth int) string {
	if depth == 0 {
		return w.atom()
	}
	switch rapid.IntRange(0, 9).Draw(w.T, "form") {
	case 0, 1, 2:
		return fmt.Sprintf("(%s && %s)", w.condition(depth-1), w.condition(depth-1))
	case 3, 4, 5:
		return fmt.Sprintf("(%s || %s)", w.condition(depth-1), w.condition(depth-1))
	case 6:
		return fmt.Sprintf("!(%s)", w.condition(depth-1))
	case 7:
		return fmt.Sprintf("(if %s then %s else %s)", w.condition(depth-1), w.condition(depth-1), w.condition(depth-1))
	default:
		return w.atom()
	}
}

func (w writer) atom() string {
	forms := []func() string{
		func() string { return w.pick("true", "false", "context.approval", "context.autonomous") },
		func() string { return w.text() + w.pick(" == ", " != ") + w.text() },
		func() string { return w.long() + w.pick(" == ", " != ", " < ", " <= ", " > ", " >= ") + w.long() },
		func() string { return w.time() + w.pick(" == ", " != ", " < ", " <= ", " > ", " >= ") + w.time() },
		func() string { return w.set() + ".contains(" + w.text() + ")" },
		func() string { return w.set() + w.pick(".containsAll(", ".containsAny(") + w.set() + ")" },
		func() string { return w.set() + ".isEmpty()" },
		func() string { return "[1, 2, 10].contains(" + w.long() + ")" },
		func() string { return w.text() + " like " + w.pick(`"*"`, `"a*"`, `"*.read"`, `"prod*write"`, `""`) },
		func() string { return w.entity() + w.pick(" == ", " != ") + w.literal() },
		func() string { return w.entity() + " in " + w.literal() },
		func() string { return w.entity() + " in [" + w.literal() + ", " + w.literal() + "]" },
		func() string {
			return w.entity() + " is " + w.pick("Agent", "User", "Application", "Tool") + w.pick("", " in "+w.literal())
		},
		func() string { return "context has user && context.user in " + w.literal() },
		func() string {
			return "(context has user && context.user.id " + w.pick(`== "ann@x"`, `== "Ann@x.example"`, `!= "ANN@X.EXAMPLE"`, `like "*@X.example"`, `like "Ann*"`, `like "*.*"`, "== "+w.text()) + ")"
		},
		func() string {
			return `(context has user && ["ann@x", "Ann@X.example"].contains(context.user.id) && context.user == User::"Ann@x.Example")`
		},
		func() string {
			return "context has " + w.pick("source_ip", "parent_agent", "max_hops", "arguments_hash", "hour", "nothing")
		},
		func() string { return "(context has parent_agent && context.parent_agent == " + w.text() + ")" },
		func() string {
			return "(context has source_ip && context.source_ip." + w.pick("isIpv4()", "isIpv6()", "isLoopback()", "isMulticast()",
				`isInRange(ip("10.0.0.0/8"))`, `isInRange(ip("2001:db8::/32"))`, `isInRange(ip("10.1.2.3"))`) + ")"
		},
		func() string { return w.label() },
		func() string {
			return w.pick(`action == Action::"CreateSession"`, `action in [Action::"CallTool", Action::"Delegate"]`, `principal == principal`, `context.approval == context.autonomous`)
		},
	}
	if w.exotic {
		forms = append(forms,
			func() string { return "context.hour + " + w.long() + " > 3" },
			func() string { return "context.max_seconds * 9223372036854775807 > " + w.long() },
			func() string { return `context.now.toTime() < duration("12h")` },
			func() string { return w.set() + " == " + w.set() },
			func() string { return `{"a": context.hour}.a == ` + w.long() },
			func() string { return `context.now.offset(duration("-1d")) < ` + w.time() },
			func() string {
				return `(context has user && (if context.approval then context.user.id else ` + w.text() + `) == "Ann@x.example")`
			},
		)
	}
	return rapid.SampledFrom(forms).Draw(w.T, "atom")()
}

func (w writer) agent() string {
	if w.act == policy.Delegate {
		return "resource"
	}
	return "principal"
}

func (w writer) label() string {
	if w.act == policy.Delegate {
		return `resource.hasTag("env")`
	}
	return `(principal.hasTag("env") && principal.getTag("env") == "prod")`
}

func (w writer) text() string {
	options := []string{
		`"a"`, `"autonomous"`, `"a.read"`, `"prod"`, "context.agent_type", "context.trigger_reason", w.agent() + ".name",
		w.agent() + ".agent_type", w.agent() + ".owner_group",
	}
	switch w.act {
	case policy.CreateSession:
		options = append(options, "resource.name", "resource.audience", "resource.verification")
	case policy.CallTool:
		options = append(options, "resource.name", "resource.application", "resource.required_scope")
	case policy.Delegate:
		options = append(options, "principal.id")
	}
	return w.pick(options...)
}

func (w writer) long() string {
	return w.pick("0", "1", "2", "10", "-3", "3600", "context.chain_depth", "context.max_seconds", "context.hour", "context.weekday", w.agent()+".max_session_seconds")
}

func (w writer) time() string {
	return w.pick("context.now", `datetime("2026-04-17")`, `datetime("2027-01-15T08:00:00Z")`)
}

func (w writer) set() string {
	options := []string{
		"context.requested_scopes", "context.default_scopes", "context.applications", "context.application_tags",
		w.agent() + ".default_scopes", w.agent() + ".applications", `["a.read"]`, `["a.read", "b.write", "prod"]`,
	}
	if w.act != policy.Delegate {
		options = append(options, "resource.tags")
	}
	if w.act == policy.CreateSession {
		options = append(options, "resource.scopes")
	}
	return w.pick(options...)
}

func (w writer) entity() string { return w.pick("principal", "resource") }

func (w writer) literal() string {
	return w.pick(`Agent::"a"`, `Agent::"b"`, `Group::"g"`, `Group::"h"`, `Application::"a"`, `Application::"b"`, `Tool::"a"`, `User::"ann@x"`, `User::"Ann@X.example"`)
}

// statement draws a whole one.
func (w writer) statement() string {
	head := func(variable string, is types.EntityType) string {
		return w.pick(variable, variable, fmt.Sprintf("%s is %s", variable, is), variable+" == "+w.ofType(is),
			variable+" in "+w.ofType(is), fmt.Sprintf("%s is %s in %s", variable, is, w.ofType(is)))
	}
	var s strings.Builder
	fmt.Fprintf(&s, "forbid (%s, action == Action::%q, %s)", head("principal", principalType(w.act)), w.act.String(), head("resource", resourceType(w.act)))
	for range rapid.IntRange(0, 3).Draw(w.T, "conditions") {
		fmt.Fprintf(&s, "\n%s { %s }", w.pick("when", "unless"), w.condition(rapid.IntRange(0, 3).Draw(w.T, "depth")))
	}
	return s.String() + ";"
}

// ofType is a literal that the head of a policy may name.
func (w writer) ofType(t types.EntityType) string {
	switch t {
	case typeAgent:
		return w.pick(`Agent::"a"`, `Agent::"b"`, `Group::"g"`)
	case typeUser:
		return w.pick(`User::"ann@x"`, `User::"Ann@X.example"`, `Group::"g"`)
	case typeTool:
		return w.pick(`Tool::"a"`, `Application::"a"`)
	default:
		return w.pick(`Application::"a"`, `Application::"b"`)
	}
}

func drawScopes(t *rapid.T) identity.Scopes {
	s, err := identity.NewScopes(rapid.SliceOfN(rapid.SampledFrom([]string{"a.read", "a.write", "b.write", "prod"}), 0, 4).Draw(t, "scopes"))
	require.NoError(t, err)
	return s
}

func drawTexts(t *rapid.T, from ...string) []string {
	return rapid.SliceOfN(rapid.SampledFrom(from), 0, 3).Draw(t, "texts")
}

func drawFacts(t *rapid.T, act policy.Action) *facts {
	name := rapid.SampledFrom([]string{"a", "b"})
	f := new(facts)
	f.Facts = policy.Facts{
		Action: act, Now: identity.Instant(rapid.Int64Range(1_770_000_000_000, 1_810_000_000_000).Draw(t, "now")),
		Agent: &identity.Agent{
			Name: name.Draw(t, "agent"), OwnerGroup: rapid.SampledFrom([]string{"", "g"}).Draw(t, "owner"),
			Type:          rapid.SampledFrom([]identity.AgentType{identity.AgentAutonomous, identity.AgentScheduled, identity.AgentUserDelegated, "robot"}).Draw(t, "type"),
			DefaultScopes: drawScopes(t), MaxSessionSeconds: rapid.SampledFrom([]int64{60, 3600}).Draw(t, "max"),
			Applications: drawTexts(t, "a", "b"), Groups: drawTexts(t, "g", "h"),
			Labels: rapid.SampledFrom([]map[string]string{nil, {"env": "prod"}, {"env": "test"}}).Draw(t, "labels"),
		},
		Scopes: drawScopes(t),
		Depth:  rapid.Int64Range(1, 3).Draw(t, "depth"), ParentAgent: rapid.SampledFrom([]string{"", "a"}).Draw(t, "parent"),
		Reason: rapid.SampledFrom([]string{"", "a", "prod-write"}).Draw(t, "trigger"), Seconds: rapid.Int64Range(0, 4000).Draw(t, "seconds"),
		Delegation:    rapid.SampledFrom([]*identity.Delegation{nil, {MaxHops: 1}, {MaxHops: 2}}).Draw(t, "delegation"),
		ArgumentsHash: rapid.SampledFrom([]string{"", "ff"}).Draw(t, "arguments"), Approved: rapid.Bool().Draw(t, "approval"),
	}
	if text := rapid.SampledFrom([]string{"", "10.1.2.3", "127.0.0.1", "2001:db8::1", "224.0.0.1", "::1"}).Draw(t, "source"); text != "" {
		f.SourceIP = netip.MustParseAddr(text)
	}
	if act == policy.Delegate || rapid.Bool().Draw(t, "with user") {
		f.User = &identity.Principal{ID: rapid.SampledFrom([]string{"ann@x", "Ann@X", "ann@x.example", "ANN@x.example"}).Draw(t, "user"), Groups: drawTexts(t, "g", "h")}
	}
	f.application = &noApplication
	if act != policy.Delegate {
		f.application = &identity.Application{Name: name.Draw(t, "application"), Audience: "https://a.example", Scopes: drawScopes(t), Tags: drawTexts(t, "prod", "a"), Verification: identity.VerifyOnline}
		f.Applications = []*identity.Application{f.application}
	}
	if act == policy.CallTool {
		f.Tool = &policy.Tool{Name: name.Draw(t, "tool"), Application: f.application.Name, RequiredScope: rapid.SampledFrom([]string{"", "a.read"}).Draw(t, "required")}
	}
	return f
}

// What is compiled answers as Cedar's own evaluator does, whatever the policy and the request.
func TestCompiledPoliciesAnswerAsCedarDoes(t *testing.T) {
	const rounds = 10 // of a hundred policies, or of fewer under the race detector
	var settled, left, yes, no, failed int
	check := func(t *rapid.T) {
		act := rapid.SampledFrom([]policy.Action{policy.CreateSession, policy.CreateSession, policy.CallTool, policy.Delegate}).Draw(t, "action")
		w := writer{t, act, rapid.IntRange(0, 3).Draw(t, "exotic") == 0}
		p := &identity.Policy{ID: "p", Mode: identity.PolicyEnforce, Text: w.statement()}
		statements, err := parse(p)
		if err != nil {
			// Drawn conditions may be beside the point, such as the comparison of an agent with a tool. What must
			// not be refused is refused nowhere.
			requireSensible(t, err)
			return
		}
		s := statements[0]
		for range 8 {
			f := drawFacts(t, act)
			want, wantErr := s.evaluate(f)
			// Of the facts only what the set needs.
			f.cedar, f.needs = nil, Compile([]*identity.Policy{p}).needs
			r, applies := s.compile(setting{act, knownTypes[typeIndex(f.Agent.Type)]})
			if !applies {
				require.False(t, want, p.Text)
				require.NoError(t, wantErr, p.Text)
				no++
				continue
			}
			forbids, err := r.once(f)
			if r.settled {
				settled++
				require.NoError(t, wantErr, "what is compiled can't fail: %s", p.Text)
				require.Equal(t, want, forbids, p.Text)
			} else {
				left++
				require.Equal(t, want || wantErr != nil, forbids, p.Text)
				require.Equal(t, wantErr != nil, err != nil, p.Text)
			}
			switch {
			case wantErr != nil:
				failed++
			case want:
				yes++
			default:
				no++
			}
			for other := range policy.Actions {
				if other != act {
					_, applies := s.compile(setting{other, identity.AgentAutonomous})
					require.False(t, applies, "the policy is about another action")
				}
			}
		}
	}
	// One in two hundred fails; without any of them the test would not say what becomes of those.
	for round := 0; round < rounds || failed == 0 && round < 20*rounds; round++ {
		rapid.Check(t, check)
	}
	t.Logf("settled %d, left to Cedar %d; forbidding %d, passing %d, failing %d", settled, left, yes, no, failed)
	require.Greater(t, settled, left)
	require.NotZero(t, left)
	require.NotZero(t, yes)
	require.NotZero(t, failed)
}

func requireSensible(t *rapid.T, err error) {
	var e *identity.Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, identity.CodeValidation, e.Code)
	require.NotEmpty(t, e.Fields)
	require.NotContains(t, e.Error(), "can't be read")
}
