package arguments

import (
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

func query(text string) (c Content) {
	for pair := range strings.SplitSeq(text, "&") {
		name, value, _ := strings.Cut(pair, "=")
		c.Parameters = append(c.Parameters, Parameter{name, value})
	}
	return c
}

func TestDeclaredValuesAreRead(t *testing.T) {
	want := map[string]any{"amount": int64(7), "fee": int64(-2500), "dry_run": false, "tags": []string{"a"}}
	got := Read(bank, "pay", query("amount=7&fee=-0.25&dry_run=false&tags=a&other=1&other=2"))
	require.Nil(t, got.Fault)
	require.Equal(t, want, got.Values)

	want["to"], want["to.iban"] = struct{}{}, "DE1"
	got = Read(bank, "Pay", Text(`{"\u0061mount":7,"fee":-0.250000,"dry_run":false,"tags":["a"],"to":{"iban":"DE1","Amount":null},"amounts":[]}`))
	require.Nil(t, got.Fault)
	require.Equal(t, want, got.Values)
	require.Nil(t, Read(bank, "list", Content{Opaque: true}).Fault)
}

func TestAmbiguousCallsAreRefused(t *testing.T) {
	calls := []Content{{Opaque: true}, {JSON: []byte(`{"amount":1}`), Parameters: []Parameter{{"amount", "1"}}}}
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
		fault := Read(bank, "pay", call).Fault
		require.NotNil(t, fault, "%s %v", call.JSON, call.Parameters)
		require.Equal(t, identity.CodeArgumentInvalid, fault.Code)
	}
	require.ErrorContains(t, Read(bank, "close", Content{}).Fault, `"id" is required`)
}
