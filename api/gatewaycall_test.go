package api

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
)

const paymentsPath = "/api/v1/applications/payments"

// guardedPayments adds a gateway, and a limit on the argument amount of the tool pay.
type guardedPayments struct {
	*payments
	n       *node // a follower
	gateway option
}

func newGuardedPayments(t *testing.T) *guardedPayments {
	p := &guardedPayments{payments: newPayments(t, 2)}
	p.n = p.nodes[1]
	p.gateway = token(ok[wire.APIToken](p.n.send("POST", "/api/v1/api-tokens", `{"name":"g","roles":["gateway"],"applications":["payments"]}`), 201).Token)
	limit := wire.PolicyRequest{ID: "limit", Text: `forbid (principal, action, resource == Tool::"pay") when { context.arguments has amount && context.arguments.amount > 1000 };`}
	p.n.send("POST", "/api/v1/policies", limit).refused(identity.CodeValidation)
	ok[wire.Application](p.n.send("PATCH", paymentsPath, `{"arguments":[{"tool":"pay","name":"amount","type":"long"}]}`), 200)
	ok[wire.Policy](p.n.send("POST", "/api/v1/policies", limit), 201)
	return p
}

func (p *guardedPayments) request(tool, arguments string) wire.GatewayCall {
	return wire.GatewayCall{
		ID: "call-1", Gateway: "g1", Token: p.session.AccessToken, Application: "payments", Tool: tool,
		CallContent: wire.CallContent{Arguments: []byte(arguments)},
	}
}

func (p *guardedPayments) decide(call wire.GatewayCall) wire.GatewayDecision {
	return ok[wire.GatewayDecision](p.n.send("POST", wire.CallDecisionsPath, call, p.gateway), 200)
}

func TestGatewayCallsAreDecidedAndRecorded(t *testing.T) {
	p := newGuardedPayments(t)
	call := p.request("pay", `{"amount":1001}`)
	call.ReportOnly = true
	d := p.decide(call)
	require.True(t, d.Allowed)
	record := p.n.record(audit.Query{Kinds: []audit.Kind{audit.KindProxy}})
	require.Equal(t, record.Sequence, d.Record.Sequence)
	require.Equal(t, []string{"call-1", "policy-denied", "report-only; gateway g1"}, []string{record.RequestID, record.Reason, record.Detail})
	require.Equal(t, []string{"limit"}, record.Monitored)

	nested := func(depth int) string { return strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth) }
	sized := func(size int) string { return `{"a":"` + strings.Repeat("x", size-8) + `"}` }
	for arguments, code := range map[string]identity.Code{
		`{"amount":1000}`: "", nested(64): "", sized(wire.MaxCallArguments): "",
		`{"amount":1001}`: identity.CodePolicyDenied, `{"amount":"1"}`: identity.CodeArgumentInvalid,
	} {
		d := p.decide(p.request("pay", arguments))
		require.Equal(t, code, d.Code)
		require.Equal(t, code == "", d.Allowed)
	}
	p.n.send("POST", wire.CallDecisionsPath, p.request("pay", nested(65)), p.gateway).refused(identity.CodeInvalid)
	p.n.send("POST", wire.CallDecisionsPath, p.request("pay", sized(wire.MaxCallArguments+1)), p.gateway).refused(identity.CodeTooLarge)
	other := call
	other.Application = "gmail"
	p.n.send("POST", wire.CallDecisionsPath, other, p.gateway).refused(identity.CodeForbidden)

	require.Equal(t, 200, p.n.send("POST", "/api/v1/agents/bookkeeper/lifecycle/suspend", nil).Status)
	d = p.decide(call)
	require.True(t, d.Stopped)
	require.False(t, d.Allowed, "a stop refuses in report-only mode too")
}

func TestUnknownArgumentsAllowNothing(t *testing.T) {
	p := newGuardedPayments(t)
	require.Equal(t, identity.CodeArgumentInvalid, p.evaluates(p.n, p.call("pay", `{}`, ""), basic("payments", p.application)).Context.Code)
	for arguments, want := range map[string]bool{"": false, `{"amount":1001}`: false, `{"amount":1}`: true} {
		request := wire.SimulateRequest{AgentID: "bookkeeper", Tool: &wire.SimulatedTool{Name: "pay", ApplicationID: "payments", Arguments: arguments}}
		require.Equal(t, want, ok[wire.Simulation](p.n.send("POST", "/api/v1/policies/simulate", request), 200).Allowed)
		body := strings.Replace(p.call("pay", arguments, ""), `"arguments_hash"`, fmt.Sprintf(`"arguments":%q,"arguments_hash"`, arguments), 1)
		require.Equal(t, want, p.evaluates(p.n, body, basic("payments", p.application)).Decision)
	}
}

func TestGatewayDecisionsAreReplayed(t *testing.T) {
	p := newGuardedPayments(t)
	p.decide(p.request("list", ""))
	p.decide(p.request("pay", `{"amount":1}`))
	p.advance(time.Second)
	replay := p.n.replays(wire.ReplayRequest{SinceSeconds: 60}, wire.PolicyRequest{ID: "none", Text: `forbid (principal, action == Action::"CallTool", resource);`})
	require.EqualValues(t, 1, replay.Breaks)
	require.EqualValues(t, 1, replay.Skipped)
	require.Equal(t, "not-recorded", replay.Reasons[0].Reason)
}

func TestDeclarationsStayWhileAPolicyReadsThem(t *testing.T) {
	n := newGuardedPayments(t).n
	n.send("PATCH", paymentsPath, `{"arguments":null}`).refused(identity.CodeConflict)
	n.send("PATCH", paymentsPath, `{"arguments":[{"tool":"pay","name":"amount","type":"string"}]}`).refused(identity.CodeConflict)
	for _, invalid := range []string{`"a.b","location":"query"`, `"a","nullable":true,"required":true`, `"a","nullable":true,"location":"path"`, `"a","location":"header"`} {
		n.send("PATCH", paymentsPath, `{"arguments":[{"tool":"pay","type":"long","name":`+invalid+`}]}`).refused(identity.CodeValidation)
	}
	n.send("PATCH", paymentsPath, `{"arguments":[{"tool":"*","name":"amount","type":"long"}]}`).refused(identity.CodeValidation)
	n.send("DELETE", paymentsPath, nil).refused(identity.CodeConflict)
	require.Len(t, ok[wire.Application](n.send("PATCH", paymentsPath, `{"description":"x"}`), 200).Arguments, 1)
	ok[wire.Policy](n.send("POST", "/api/v1/policies/limit/mode", `{"mode":"off"}`), 200)
	ok[wire.Application](n.send("PATCH", paymentsPath, `{"arguments":null}`), 200)
	n.send("POST", "/api/v1/policies/limit/mode", `{"mode":"enforce"}`).refused(identity.CodeValidation)
}

func TestAnAddressNamesOneApplication(t *testing.T) {
	p := newPayments(t, 1)
	n := p.nodes[0]
	ok[wire.Application](n.send("PATCH", paymentsPath, `{"addresses":["https://gateway.example.com/pay"]}`), 200)
	minted := n.mint("bookkeeper", p.agent, url.Values{"resource": {"https://Gateway.example.com:443/pay"}})
	claims, err := n.api.Verifier.Verify([]byte(minted.AccessToken))
	require.NoError(t, err)
	require.Equal(t, []string{"https://payments.example.com"}, claims.Audience)
	const rival = `{"name":"b","audience":"https://GATEWAY.example.com/pay"}`
	n.send("POST", "/api/v1/applications", rival).refused(identity.CodeAlreadyExists)
	n.send("POST", "/api/v1/applications", `{"name":"b","audience":"urn:b","addresses":["https://payments.example.com/"]}`).refused(identity.CodeAlreadyExists)
	ok[wire.Application](n.send("PATCH", paymentsPath, `{"addresses":null}`), 200)
	ok[wire.Application](n.send("POST", "/api/v1/applications", rival), 201)
}

func TestGatewayRightsNeedFormat2(t *testing.T) {
	n := newGroupIn(t, 1, 1).nodes[0]
	n.send("POST", "/api/v1/api-tokens", `{"name":"g","roles":["gateway"],"applications":["a"]}`).refused(identity.CodeUpgradeUnderWay)
	n.send("POST", "/api/v1/applications", `{"name":"a","audience":"urn:a","addresses":["urn:b"]}`).refused(identity.CodeUpgradeUnderWay)
	n.send("POST", wire.CallDecisionsPath, `{}`).refused(identity.CodeUpgradeUnderWay)
}

func TestGatewayCallsGetNoRefusalFromALaggingNode(t *testing.T) {
	p := newGuardedPayments(t)
	leader, follower := p.nodes[0], p.n
	lagging := func(user string, change func()) {
		p.holdBack(1)
		p.n = leader
		change()
		call := p.request("pay", `{"amount":1}`)
		call.Token = p.actFor(user).AccessToken
		p.n = follower
		p.n.send("POST", wire.CallDecisionsPath, call, p.gateway).refused(identity.CodeNotFresh)
		p.release(1)
		require.True(t, p.decide(call).Allowed)
	}
	lagging("user@example.com", func() {})  // a new agent
	lagging("other@example.com", func() {}) // a new user
	require.Equal(t, 200, leader.send("POST", "/api/v1/agents/assistant/lifecycle/suspend", nil).Status)
	lagging("user@example.com", func() {
		require.Equal(t, 200, leader.send("POST", "/api/v1/agents/assistant/lifecycle/activate", nil).Status)
	})
}
