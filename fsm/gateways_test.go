package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
)

func TestRetiredGatewaysOutliveTheirLeases(t *testing.T) {
	m := newMachine(t)
	for _, instance := range []string{"forgotten", "left", "revived"} {
		require.Nil(t, m.do(RegisterGateway{Instance: instance}).Err)
		require.Nil(t, m.do(ForgetGateway{Instance: instance}).Err)
	}
	require.Nil(t, m.do(DeregisterGateway{Instance: "left"}).Err)
	m.refused(identity.CodeConflict, RegisterGateway{Instance: "left"})
	require.Nil(t, m.do(RegisterGateway{Instance: "revived"}).Err)

	m = m.restored()
	m.pass(keepRetired - time.Second)
	m.do(Purge{})
	require.Len(t, m.fsm.View().Gateways("", 10), 3)
	m.pass(time.Second)
	m.do(Purge{})
	require.Equal(t, []*Gateway{{Instance: "revived", Token: "tok_test", Index: 5, Registered: epoch}}, m.restored().fsm.View().Gateways("", 10))
}

func TestAnotherTokenReplacesOnlyGatewaysOfItsApplications(t *testing.T) {
	m := newMachine(t)
	m.do(RegisterGateway{Instance: "a", Applications: []string{"files"}})
	m.do(RegisterGateway{Instance: "b", Applications: []string{"crm", "files"}})
	require.Nil(t, m.propose(Command{By: "tok_new", Body: RegisterGateway{Instance: "c", Applications: []string{"files"}, Replaces: []string{"a", "b", "c", "d"}}}).Err)
	for _, g := range m.fsm.View().Gateways("", 10) {
		require.Equal(t, g.Instance == "a", !g.Retired.IsZero(), g.Instance)
		require.False(t, g.Left)
	}
}

func TestGatewaysAreBounded(t *testing.T) {
	m := newMachine(t)
	fill := func(token string, n int) {
		for i := range n {
			stateOf(m.fsm).put(tableGateways, &Gateway{Instance: fmt.Sprint(token, i), Token: token})
		}
	}
	fill("tok_test", MaxGatewaysPerToken)
	m.refused(identity.CodeLimitReached, RegisterGateway{Instance: "a"})
	require.Nil(t, m.do(RegisterGateway{Instance: "tok_test0"}).Err)
	fill("tok_many", MaxGateways-MaxGatewaysPerToken-1)
	require.Nil(t, m.propose(Command{By: "tok_new", Body: RegisterGateway{Instance: "a"}}).Err)
	require.Equal(t, identity.CodeLimitReached, m.propose(Command{By: "tok_new", Body: RegisterGateway{Instance: "b"}}).Err.Code)
}

func TestOnlyAStopOfAStoppedPrincipalIsARepeat(t *testing.T) {
	m := newMachine(t)
	const id = "user@example.com"
	require.Nil(t, m.do(CreatePrincipal{Principal: identity.Principal{ID: id}}).Err)
	var last identity.Handle
	for i := range 12 { // generations 9 and 10 sort the wrong way round
		var body Body = KillPrincipal{ID: id}
		if i == 2 {
			body = SetPrincipalStatus{ID: id, Status: identity.StatusActive}
		}
		before := m.fsm.View()
		h := must1[*PrincipalChange](m, body).Handles[0]
		previous, ok := m.fsm.View().RepeatedStop(before, h)
		if require.Equal(t, i == 1 || i > 3, ok, i); ok {
			require.Equal(t, last, previous)
		}
		last = h
	}
}
