package cedar_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/policy/cedar"
)

// faults are the details of what is wrong with a text.
func faults(t testing.TB, text string) []string {
	t.Helper()
	err := cedar.Check(written("p", text))
	if err == nil {
		return nil
	}
	var e *identity.Error
	require.True(t, errors.As(err, &e))
	require.Equal(t, identity.CodeValidation, e.Code)
	require.NotEmpty(t, e.Fields)
	var details []string
	for _, f := range e.Fields {
		require.Equal(t, "/text", f.Pointer)
		details = append(details, f.Detail)
	}
	return details
}

// An error gives the position and the next step. This test also fails if a new cedar-go rewords a message that gets advice.
func TestFaultsAreNamedWithTheirPlace(t *testing.T) {
	const agent = "forbid (principal is Agent, action, resource)\nwhen { %s };"
	for name, tc := range map[string]struct {
		text string
		says []string
	}{
		"unknown attribute": {
			fmt.Sprintf(agent, `principal.agent_tpe == "x"`),
			[]string{"statement at line 1, column 1: attribute `agent_tpe` on entity type `Agent` not found; did you mean \"agent_type\"?"},
		},
		"unknown attribute for each action": {
			`forbid (principal, action, resource) when { principal.agent_tpe == "x" };`,
			[]string{
				"statement at line 1, column 1: attribute `agent_tpe` on entity type `Agent` not found; did you mean \"agent_type\"?",
				"statement at line 1, column 1: attribute `agent_tpe` on entity type `User` not found; valid names: id",
			},
		},
		"attribute of another type": {
			`forbid (principal, action, resource) when { principal.agent_type == "autonomous" };`,
			[]string{"statement at line 1, column 1: attribute `agent_type` on entity type `User` not found; another type has it: name the action or the type in the head, as in principal is Agent"},
		},
		"unknown in the context": {
			fmt.Sprintf(agent, `context.hour > 3 && context.sorce_ip.isLoopback()`),
			[]string{"statement at line 1, column 1: attribute `sorce_ip` in context not found; did you mean \"source_ip\"?"},
		},
		"unknown, and nothing like it": {
			fmt.Sprintf(agent, `context has user && context.user.xyz == "x"`),
			[]string{"statement at line 1, column 1: attribute `xyz` on entity type `User` not found; valid names: id"},
		},
		"several": {
			"forbid (principal is Agnt, action == Action::\"CreateSesion\", resource)\nwhen { context.hour > 2 };",
			[]string{
				"statement at line 1, column 1: unrecognized action `Action::\"CreateSesion\"`; did you mean \"CreateSession\"?",
				"statement at line 1, column 1: unrecognized entity type `Agnt`; did you mean \"Agent\"?",
			},
		},
		"unknown type": {
			fmt.Sprintf(agent, `context.autonomous || principal in Grop::"x"`),
			[]string{"statement at line 1, column 1: unrecognized entity type `Grop`; did you mean \"Group\"?"},
		},
		"head that fits nothing": {
			`forbid (principal is Agent, action, resource is User);`,
			[]string{`statement at line 1, column 1: unable to find an applicable action given the policy scope constraints; agents create sessions for applications and call tools, and users delegate to agents`},
		},
		"asked for, and unknown in the context": {
			fmt.Sprintf(agent, `context.approval && (context has sorce_ip && context.sorce_ip.isLoopback())`),
			[]string{`statement at line 1, column 1: the context has no attribute "sorce_ip"; did you mean "source_ip"?`},
		},
		"asked for in quotes, and unknown in the context": {
			"forbid (principal is Agent, action, resource)\nunless { !(context has \"usr\") };",
			[]string{`statement at line 1, column 1: the context has no attribute "usr"; did you mean "user"?`},
		},
		"asked for, and unknown anywhere": {
			fmt.Sprintf(agent, `principal has owner_grup || resource has tags`),
			[]string{`statement at line 1, column 1: no entity has an attribute "owner_grup"; did you mean "owner_group"?`},
		},
		"asked for of another type": {
			`forbid (principal, action, resource) when { principal has agent_type && principal.agent_type == "autonomous" };`,
			nil,
		},
		"may be missing": {
			fmt.Sprintf(agent, `context.approval && !context.source_ip.isLoopback()`),
			[]string{"statement at line 1, column 1: unable to guarantee safety of access to optional attribute `source_ip` in context; test it first, as in context has source_ip && …"},
		},
		"label may be missing": {
			fmt.Sprintf(agent, `principal.getTag("env") == "x"`),
			[]string{"statement at line 1, column 1: unable to guarantee safety of access to tag `\"env\"` on entity type `Agent`; test it first, as in principal.hasTag(\"env\") && …"},
		},
		"label that is not written out": {
			fmt.Sprintf(agent, `principal.hasTag(context.trigger_reason)`),
			[]string{`statement at line 1, column 1: the name of a tag must be written out; as in principal.getTag("env")`},
		},
		"wrong type": {
			"forbid (principal is Agent, action, resource) when {\n  context.chain_depth > 1 &&\n  (context.hour == 1 || context.hour == \"2\")\n};",
			[]string{`statement at line 1, column 1: the types Long and String are not compatible`},
		},
		"wrong type within not": {
			fmt.Sprintf(agent, `context.approval || !(context.hour like "x")`),
			[]string{`statement at line 1, column 1: unexpected type: expected String but saw Long`},
		},
		"no condition": {
			fmt.Sprintf(agent, `context.hour`),
			[]string{`statement at line 1, column 1: unexpected type: expected Bool but saw Long`},
		},
		"empty set": {
			fmt.Sprintf(agent, `context.approval || [].contains("x")`),
			[]string{`statement at line 1, column 1: empty set literals are forbidden in policies`},
		},
		"address": {
			fmt.Sprintf(agent, `context has source_ip && context.source_ip.isInRange(ip("10.0.0.0/33"))`),
			[]string{"statement at line 1, column 1: error during extension function argument validation: failed to parse as IP address: `\"10.0.0.0/33\"`"},
		},
		"unknown method": {
			fmt.Sprintf(agent, `context has source_ip && context.source_ip.isInRnge(ip("10.0.0.0/8"))`),
			[]string{"near line 2, column 78: `isInRnge` is not a method; did you mean \"isInRange\"?"},
		},
		"unknown function": {
			fmt.Sprintf(agent, `ipp("x").isLoopback()`),
			[]string{"near line 2, column 12: `ipp` is not a function; did you mean \"ip\"?"},
		},
		"unknown variable": {
			fmt.Sprintf(agent, `contxt.hour > 3`),
			[]string{`near line 2, column 14: invalid primary; expected a value, or principal, action, resource or context`},
		},
		"another one than the request's": {
			fmt.Sprintf(agent, `Agent::"x".name == "x"`),
			[]string{`statement at line 1, column 1: nothing is known of Agent::"x" here; ask about principal, resource or context.user, and compare them with it`},
		},
		"permit": {
			"// allow all\npermit (principal, action, resource);",
			[]string{`statement at line 2, column 1: a policy can only forbid; what is allowed follows from assignments, default scopes and delegations; to allow only some of it, write forbid … unless { … }`},
		},
		"approval of another form": {
			`@approval("requird") forbid (principal, action, resource) unless { context.approval };`,
			[]string{`statement at line 1, column 1: @approval must be "required"`},
		},
		"approval in vain": {
			`@approval("required") forbid (principal, action, resource);`,
			[]string{`statement at line 1, column 1: no approval could ever lift this policy; add: unless { context.approval }`},
		},
		"deep access after escapes that only Cedar has": {
			fmt.Sprintf(agent, `"\u{41}\0" like "\*\"" && context.a.b.c.d/**/.e.f.g.h.i`),
			[]string{`line 2, column 62: more than 8 attributes follow each other`},
		},
		"dots in a string and a comment": {
			fmt.Sprintf(agent, `context.trigger_reason like "\*.a.b.c.d.e.f.g.h.i.j" /* .a.b.c.d.e.f.g.h.i.j */`),
			nil,
		},
		"second statement": {
			"forbid (principal, action, resource);\nforbid (principal, action, resource) when { context.hor == 1 };",
			[]string{"statement at line 2, column 1: attribute `hor` in context not found; did you mean \"hour\"?"},
		},
		"no end":              {"forbid (principal, action, resource)\nwhen { context.hour > 3 }", []string{`near line 2, column 26: got the end of the text, want ;`}},
		"no value":            {"forbid (principal, action, resource)\nwhen { context.hour > };", []string{`near line 2, column 24: invalid primary; expected a value, or principal, action, resource or context`}},
		"no forbid":           {`frobid (principal, action, resource);`, []string{`near line 1, column 8: unexpected effect: frobid`}},
		"one = too few":       {`forbid (principal = Agent::"x", action, resource);`, []string{`near line 1, column 21: got = want ,`}},
		"only a comment":      {`// nothing`, []string{`there is no statement`}},
		"too large":           {fmt.Sprintf(agent, `context.hour > 99999999999999999999`), []string{`parser error: strconv.ParseInt: parsing "99999999999999999999": value out of range`}},
		"bad escape":          {fmt.Sprintf(agent, `context.trigger_reason == "\q"`), []string{`near line 2, column 34: invalid char escape`}},
		"no character":        {fmt.Sprintf(agent, `context.trigger_reason == "\u{110000}"`), []string{`parser error: bad unicode escape sequence`}},
		"deep access":         {fmt.Sprintf(agent, `context.a.b["c"].d.e.f.g.h.i == 1`), []string{`line 2, column 35: more than 8 attributes follow each other`}},
		"string without end":  {"forbid (principal, action, resource) when { \"abc };\n", []string{`near line 1, column 45: literal not terminated`}},
		"sign without sense":  {"forbid (principal, action, resource) when { /* é */ $ };", []string{`near line 1, column 55: invalid primary; expected a value, or principal, action, resource or context`}},
		"too many statements": {strings.Repeat("forbid (principal, action, resource);\n", 17), []string{`there are more than 16 statements; write several policies`}},
	} {
		t.Run(name, func(t *testing.T) {
			for range 5 { // the schema's maps have no order; what is said must have one
				require.Equal(t, tc.says, faults(t, tc.text))
			}
		})
	}
}

func TestSchemaIsPublishedAsItIsWritten(t *testing.T) {
	text, err := os.ReadFile("schema.cedarschema")
	require.NoError(t, err)
	require.Equal(t, string(text), cedar.Schema())
}

func TestPolicyIsHeldToItsBoundsFirst(t *testing.T) {
	p := written("No Slug", "forbid (principal, action, resource);")
	require.ErrorContains(t, cedar.Check(p), "/id")
	require.ErrorContains(t, cedar.Check(written("p", strings.Repeat(" ", identity.MaxPolicyLength+1))), "/text")
}

// A policy of any shape is answered soon: it is read on every node, each time that policies change.
func TestHostileTextsAreAnsweredSoon(t *testing.T) {
	fill := func(head, part, tail string) string {
		return head + strings.Repeat(part, (identity.MaxPolicyLength-len(head)-len(tail))/len(part)) + tail
	}
	const head = "forbid (principal, action, resource) when { "
	nested := strings.Repeat(`if true then `, 500) + `"a"` + strings.Repeat(` else "b"`, 500)
	for name, text := range map[string]string{
		"parentheses":    fill(head, "(", ""),
		"closed":         head + strings.Repeat("(", 7000) + "true" + strings.Repeat(")", 7000) + " };",
		"not":            fill(head, "!", "true };"),
		"minus":          fill(head, "-", "1 > 2 };"),
		"and":            fill(head, "true && ", "context.hour };"),
		"or":             fill(head, "context.approval || ", "context.hour };"),
		"many faults":    fill(head, "context.hor == 1 || ", "true };"),
		"ifs":            head + nested + ` == "a" };`,
		"ifs in a tag":   "forbid (principal is Agent, action, resource) when { principal.getTag(" + nested + `) == "a" };`,
		"has":            fill(head+"context has a", ".a", " };"),
		"access":         fill(head+"context", ".a", " };"),
		"sets":           fill(head, "[", ""),
		"records":        fill(head, `{"a":`, ""),
		"annotations":    fill("", `@a`, "forbid (principal, action, resource);"),
		"quotes":         fill("", `"`, ""),
		"comment":        fill("", "/*", ""),
		"statements":     fill("", "forbid (principal,action,resource);", ""),
		"in a long list": fill("forbid (principal, action in [", `Action::"CallTool",`, "], resource);"),
	} {
		t.Run(name, func(t *testing.T) {
			p := written("p", text)
			require.NoError(t, p.Validate())
			begun := time.Now()
			err := cedar.Check(p)
			cedar.Compile([]*identity.Policy{p})
			t.Log(time.Since(begun))
			require.Less(t, time.Since(begun), 5*time.Second)
			if err != nil {
				require.Less(t, len(err.Error()), 4<<10)
			}
		})
	}
}

// written is a policy that is enforced.
func written(id, text string) *identity.Policy {
	return &identity.Policy{ID: id, Text: text, Mode: identity.PolicyEnforce}
}
