package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
)

var keptToken, leakedToken = testID(identity.PrefixAPIToken, 11), testID(identity.PrefixAPIToken, 12)

// leakedFleet is a cluster in which leakedToken has lent to more agents than one command removes, and filed a credential at each.
func leakedFleet(t *testing.T) *machine {
	t.Helper()
	m := newMachine(t)
	m.do(SetFormat{Format: 2})
	must1[*identity.Settings](m, PutSettings{Settings: identity.Settings{ClusterID: "cls_old", Issuer: "https://id.example", OfflineTTLSeconds: 300, LeaseMillis: 10_000}})
	for _, token := range []identity.APIToken{
		{ID: keptToken, Name: "root", Hash: secret(9001), Roles: []identity.Role{identity.RoleAdmin}},
		{ID: leakedToken, Name: "ci", Hash: secret(9002), Roles: []identity.Role{identity.RoleProvisioner}},
	} {
		must1[*identity.APIToken](m, CreateAPIToken{token})
	}
	for n := range uint64(reapAtOnce + 10) {
		name := fmt.Sprintf("a%d", n)
		agent := testAgent(name)
		agent.Credentials = []identity.Credential{{ID: testID(identity.PrefixCredential, n), Kind: identity.CredentialSecret, Hash: secret(int(n))}}
		require.Nil(t, m.propose(Command{By: leakedToken, Body: CreateAgent{agent}}).Err)
		require.Nil(t, m.propose(Command{By: leakedToken, Body: CreateDelegation{Delegation: testDelegation(n, "ann@x", name), EnsurePrincipal: true}}).Err)
	}
	return m
}

// TestWhatALeakedTokenHasLentIsDeadAtOnce, and removed bit by bit, also where the state comes from a snapshot.
func TestWhatALeakedTokenHasLentIsDeadAtOnce(t *testing.T) {
	m := leakedFleet(t)
	token, _ := m.fsm.View().APIToken(leakedToken)
	made := m.fsm.View().MadeBy(token, false, keptToken, m.now)
	require.Equal(t, reapAtOnce+10, made.Delegations.Count)
	require.Equal(t, reapAtOnce+10, made.Credentials.Count)
	require.Len(t, made.Delegations.IDs, namedAtMost)

	must1[*identity.APIToken](m, DeleteAPIToken{ID: leakedToken, Compromised: true})
	for _, m := range []*machine{m, m.restored()} {
		v := m.fsm.View()
		require.True(t, v.Unfinished())
		require.Positive(t, v.Counts().Delegations)
		require.Empty(t, v.Delegations(DelegationFilter{}, "", 10))
		_, err := v.ActiveDelegation("a7", "ann@x", "gmail.read", m.now)
		require.Equal(t, identity.CodeDelegationMissing, err.Code)
		require.True(t, m.set.Revoked(identity.LenderHandle(leakedToken)))

		for range 5 {
			m.do(Purge{})
		}
		require.False(t, m.fsm.View().Unfinished())
		require.Zero(t, m.fsm.View().Counts().Delegations)
		last, _ := m.fsm.View().Agent(fmt.Sprintf("a%d", reapAtOnce+9))
		require.Empty(t, last.Credentials)
		require.True(t, m.set.Revoked(identity.CredentialHandle(testID(identity.PrefixCredential, reapAtOnce+9))))
	}
}

// TestALeakedTokenStaysLeakedAfterARestore from a backup of before, once the revocations since are replayed; and from one
// of after, by itself.
func TestALeakedTokenStaysLeakedAfterARestore(t *testing.T) {
	old := leakedFleet(t)
	before, _ := backupOf(t, old)
	must1[*identity.APIToken](old, DeleteAPIToken{ID: leakedToken, Compromised: true})
	after, _ := backupOf(t, old)
	old.pass(48 * time.Hour) // revocations of what tokens carry are forgotten by now
	old.do(Purge{})
	_, known := old.fsm.View().Revocation(identity.LenderHandle(leakedToken))
	require.True(t, known, "it is exported, however late")

	for name, backup := range map[string][]byte{"before": before, "after": after} {
		t.Run(name, func(t *testing.T) {
			m := fresh(t)
			require.Nil(t, m.do(SetFormat{Format: 2, Members: 1}).Err)
			require.NoError(t, m.restore(backup))
			if name == "before" {
				must1[*Revoked](m, Revoke{Handles: []identity.Handle{identity.LenderHandle(leakedToken)}, Replay: true})
			}
			_, there := m.fsm.View().APIToken(leakedToken)
			require.False(t, there)
			require.Empty(t, m.fsm.View().Delegations(DelegationFilter{}, "", 10))
			for range 5 {
				m.do(Purge{})
			}
			last, _ := m.fsm.View().Agent(fmt.Sprintf("a%d", reapAtOnce+9))
			require.Empty(t, last.Credentials)
		})
	}
}

// TestADeletedTokenLeavesNothingToBeUsed that rests on it alone: join tokens, and yes to what nobody has done yet.
func TestADeletedTokenLeavesNothingToBeUsed(t *testing.T) {
	for name, end := range map[string]Body{
		"deleted": DeleteAPIToken{ID: "tok_2"}, "revoked": Revoke{Handles: []identity.Handle{"tok_2"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			require.Nil(t, m.do(SetFormat{Format: 2}).Err)
			must1[*identity.APIToken](m, apiToken(1, identity.RoleAdmin))
			must1[*identity.APIToken](m, apiToken(2, identity.RoleAdmin))
			must1[*identity.Agent](m, CreateAgent{testAgent("a")})
			for n, by := range []string{"tok_1", "tok_2"} {
				m.propose(Command{By: by, Body: CreateJoinToken{identity.JoinToken{ID: "jtk_" + by, Hash: secret(n), By: by, Expires: m.now.Add(time.Hour)}}})
				m.propose(Command{By: "tok_3", Body: RequestApproval{Approval: testApproval(uint64(n), "a", by)}})
				m.propose(Command{By: by, Body: DecideApproval{ID: approvalID(uint64(n)), Approve: true}})
			}
			require.Nil(t, m.propose(Command{By: "tok_1", Body: end}).Err)
			require.Len(t, m.fsm.View().JoinTokens("", 10), 1)
			require.Nil(t, m.propose(Command{By: "tok_3", Body: ConsumeApproval{ID: approvalID(0), Agent: "a", Binding: "tok_1"}}).Err)
			require.NotNil(t, m.propose(Command{By: "tok_3", Body: ConsumeApproval{ID: approvalID(1), Agent: "a", Binding: "tok_2"}}).Err)
		})
	}
}
