package fsm

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
)

const editorURL = "https://example.com/client.json"

func withEditor(t *testing.T) *machine {
	m := backedUp(t)
	require.Nil(t, m.do(SetFormat{Format: LatestFormat, Members: len(m.fsm.View().AllMembers())}).Err)
	must1[*identity.Agent](m, PutOAuthClient{Name: "editor", Create: new(testAgent("editor")), Client: identity.OAuthClient{
		URL: editorURL, RedirectURIs: []string{"http://localhost/cb"}, MaxConsentSeconds: 86400,
	}})
	return m
}

func (m *machine) consentCommand(n int, application string) Command {
	agent, _ := m.fsm.View().Agent("editor")
	return Command{Time: m.now, By: "owner@example.com", Body: GrantConsent{Seconds: 86400, Chain: identity.RefreshChain{
		ID: chainID(n), Principal: "owner@example.com", Agent: agent.Name, AgentGeneration: agent.Generation, Application: application,
		Delegation: delegationID(uint64(90_000 + n)), Scopes: agent.DefaultScopes, Form: secret(n), Secret: secret(n), Hash: secret(n),
	}}}
}

func chainID(n int) string { return testID(identity.PrefixCredential, uint64(90_000+n)) }

func TestChainsAreBoundedAndPurged(t *testing.T) {
	m := withEditor(t)
	stored := func() int { return len(chainsOf(m.fsm.View().small, "owner@example.com")) }
	require.Nil(t, m.propose(m.consentCommand(0, "mail")).Err)
	for step := range uint64(identity.MaxRotations) {
		require.Nil(t, m.do(UseRefreshToken{Chain: chainID(0), Step: step}).Err)
	}
	m.refused(identity.CodeRateLimited, UseRefreshToken{Chain: chainID(0), Step: identity.MaxRotations})
	m.pass(2 * time.Minute)
	for n := range 2 * MaxConsentChains {
		require.Nil(t, m.propose(m.consentCommand(n, "mail")).Err)
	}
	require.Equal(t, MaxConsentChains, stored())
	require.Nil(t, m.do(UseRefreshToken{Chain: chainID(0), Step: identity.MaxRotations}).Err, "unused codes make way first")
	for n := range MaxUserChains {
		require.Nil(t, m.propose(m.consentCommand(100+n, strconv.Itoa(n%32))).Err)
	}
	require.Equal(t, MaxUserChains, stored())
	m.pass(keepForm)
	m.do(Purge{})
	require.Equal(t, 1, stored())

	overtaken := m.consentCommand(999, "mail")
	m.do(KillAgent{Name: "editor", KeepActive: true})
	require.Equal(t, identity.CodeConflict, m.propose(overtaken).Err.Code)
	m.do(Purge{})
	require.Zero(t, stored())
}

func TestChainsAreInSnapshotsButNotInBackups(t *testing.T) {
	m := withEditor(t)
	for n := range 2 {
		m.pass(time.Second)
		require.Nil(t, m.propose(m.consentCommand(n, "mail")).Err)
	}
	restarted, restored := m.restored(), fresh(t)
	require.Equal(t, m.snapshot(), restarted.snapshot())
	require.Nil(t, restarted.do(UseRefreshToken{Chain: chainID(0)}).Err)
	file, _ := backupOf(t, m)
	require.NoError(t, restored.restore(file))
	require.False(t, restored.fsm.View().IsRefreshChain(chainID(0)))
	for _, other := range []*machine{m, restarted, restored} {
		_, ok := other.fsm.View().OAuthClient(editorURL)
		require.True(t, ok)
		require.Equal(t, 1, other.fsm.View().CountDelegations("editor", "", 0))
		other.do(DeleteAgent{Name: "editor"})
		require.Empty(t, other.fsm.View().OAuthClients("", 1))
	}
}

func TestWithdrawalKeepsItsAuthorInSnapshotsAndBackups(t *testing.T) {
	for by, want := range map[string]bool{"Owner@example.com": false, "tok_operator": true} {
		m := withEditor(t)
		require.Nil(t, m.propose(m.consentCommand(0, "mail")).Err)
		require.Nil(t, m.propose(Command{Time: m.now, By: by, Body: WithdrawDelegation{ID: delegationID(90_000)}}).Err)
		file, _ := backupOf(t, m)
		imported := fresh(t)
		require.NoError(t, imported.restore(file))
		for _, other := range []*machine{m, m.restored(), imported} {
			require.Equal(t, want, other.fsm.View().WithdrawalImposed("editor", "owner@example.com"))
		}
	}
}

func TestChainsStopsAndApprovalsFollowLinkedAddresses(t *testing.T) {
	const before, renamed = "owner@example.com", "renamed@example.com"
	m := withEditor(t)
	require.Nil(t, m.propose(m.consentCommand(0, "mail")).Err)
	approval := testApproval(90_000, "editor", "b")
	approval.Principal, approval.Expires = before, m.now.Add(time.Hour)
	require.Nil(t, m.do(RequestApproval{Approval: approval}).Err)
	require.Nil(t, m.do(demoLink("1", before)).Err)
	require.Nil(t, m.do(demoLink("1", renamed)).Err)

	require.NotNil(t, m.fsm.View().ChainOfForm(renamed, secret(0)))
	pending, _ := m.fsm.View().PendingApprovals(&identity.Approval{Agent: "editor", Principal: renamed}, "", m.now)
	require.Equal(t, 1, pending)
	for _, address := range []string{before, renamed} {
		require.Len(t, must1[*Revoked](m, StopPair{Agent: "editor", Principal: address}).Handles, 1)
	}
}

func TestChainsEndWithARecovery(t *testing.T) {
	m := withEditor(t)
	require.Nil(t, m.propose(m.consentCommand(0, "mail")).Err)
	require.Nil(t, m.do(Recover{Node: m.fsm.View().AllMembers()[0].ID}).Err)
	m.refused(identity.CodeDelegationMissing, UseRefreshToken{Chain: chainID(0)})
}
