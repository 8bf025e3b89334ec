package arguments

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
)

var bank = &identity.Application{Arguments: []identity.Argument{
	{Tool: "pay", Name: "amount", Type: identity.ArgumentLong},
	{Tool: "pay", Name: "fee", Type: identity.ArgumentDecimal},
	{Tool: "pay", Name: "dry_run", Type: identity.ArgumentBool},
	{Tool: "pay", Name: "tags", Type: identity.ArgumentSet},
	{Tool: "pay", Name: "to.iban", Type: identity.ArgumentString},
	{Tool: "close", Name: "id", Type: identity.ArgumentString, Required: true},
}}

// queryBank reads the arguments that are not nested from the query.
func queryBank() *identity.Application {
	list := slices.Clone(bank.Arguments)
	for i, a := range list {
		if !strings.Contains(a.Name, ".") {
			list[i].Location = identity.ArgumentInQuery
		}
	}
	return &identity.Application{Arguments: list}
}

func query(text string) (c Content) {
	for pair := range strings.SplitSeq(text, "&") {
		name, value, _ := strings.Cut(pair, "=")
		c.Parameters = append(c.Parameters, Parameter{name, value, identity.ArgumentInQuery})
	}
	return c
}

func TestDeclaredValuesAreRead(t *testing.T) {
	want := map[string]any{"amount": int64(7), "fee": int64(-2500), "dry_run": false, "tags": []string{"a"}}
	got := Read(queryBank(), "pay", query("amount=7&fee=-0.25&dry_run=false&tags=a&other=1&other=2"))
	require.Nil(t, got.Fault)
	require.Equal(t, want, got.Values)

	want["to"], want["to.iban"] = struct{}{}, "DE1"
	got = Read(bank, "Pay", Text(`{"\u0061mount":7,"fee":-0.250000,"dry_run":false,"tags":["a"],"to":{"iban":"DE1","Amount":null},"amounts":[]}`))
	require.Nil(t, got.Fault)
	require.Equal(t, want, got.Values)
	require.Nil(t, Read(bank, "list", Content{Opaque: true}).Fault)
}

func TestLocationsAndNulls(t *testing.T) {
	app := &identity.Application{Arguments: []identity.Argument{
		{Tool: "put", Name: "id", Type: "long", Location: "path"},
		{Tool: "post", Name: "id", Type: "long", Nullable: true},
		{Tool: "post", Name: "to.id", Type: "long", Nullable: true},
		{Tool: "submit", Name: "id", Type: "long", Location: "form"},
	}}
	call := func(body string, locations ...identity.ArgumentLocation) Content {
		c := Content{JSON: []byte(body)}
		for _, location := range locations {
			c.Parameters = append(c.Parameters, Parameter{"id", "7", location})
		}
		return c
	}
	upload := Content{Parameters: call("", "path").Parameters, Opaque: true, Upload: true}
	for tool, calls := range map[string][]Content{
		"put":    {call("", "path"), call(`{"id":7}`, "query", "path"), upload, Text(`{"id":7}`)},
		"post":   {call(`{"id":7}`, "path")},
		"submit": {call("", "form")},
	} {
		for i, c := range calls {
			got := Read(app, tool, c)
			require.Nil(t, got.Fault, "%s %d", tool, i)
			require.Equal(t, map[string]any{"id": int64(7)}, got.Values)
		}
	}
	for tool, calls := range map[string][]Content{
		"put":    {{}, call(`{"id":7}`), call(`{"id":8}`, "path"), call(`{"id":null}`, "path"), {Parameters: upload.Parameters, Opaque: true}},
		"post":   {call("{}", "query"), call("", "form"), call("", ""), call("", "body"), call(`{"id":null}`, "query"), {Opaque: true, Upload: true}},
		"submit": {call(`{"id":7}`), call("", "query"), {Opaque: true, Upload: true}},
	} {
		for i, c := range calls {
			require.NotNil(t, Read(app, tool, c).Fault, "%s %d", tool, i)
		}
	}
	got := Read(app, "post", call(`{"id":null,"to":null}`))
	require.Nil(t, got.Fault)
	require.Empty(t, got.Values)
}

func TestAmbiguousCallsAreRefused(t *testing.T) {
	calls := []Content{{Opaque: true}, {JSON: []byte(`{"amount":1}`), Parameters: []Parameter{{"amount", "2", "query"}}}}
	for text := range strings.FieldsSeq(`{"amount":"5"} {"amount":5.5} {"amount":5e3} {"amount":null} {"amount":[5]}
		{"amount":9007199254740992} {"amount":1,"amount":2} {"amount":1,"Amount":2} {"amount[0]":2} {"dryRun":true} {"tagſ":[]}
		{"amount\u0000":1} {"fee":0.00001} {"fee":100000000000} {"dry_run":1} {"tags":"a"} {"tags":[1]} {"to":null} {"to":"{}"}
		{"to":{"IBAN":"x"}} {"To":{}} {"to.iban":"x"} [] null {}{} {"amount":`) {
		calls = append(calls, Text(text))
	}
	for text := range strings.FieldsSeq(`amount=1&amount=1 amount=010 amount=+1 amount= amount[]=1 [amount]=1 AMOUNT=1 dry.run=true
		dry_run=1 fee=.5 fee=NaN tags=a,b tags=a&tags=b to[iban]=x to.iban=x to=x` + " tags=\xff") {
		calls = append(calls, query(text))
	}
	for _, call := range calls {
		fault := Read(queryBank(), "pay", call).Fault
		require.NotNil(t, fault, "%s %v", call.JSON, call.Parameters)
		require.Equal(t, identity.CodeArgumentInvalid, fault.Code)
	}
	require.ErrorContains(t, Read(bank, "close", Content{}).Fault, `"id" is required`)
}
