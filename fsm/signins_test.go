package fsm

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
)

func demoLink(subject, address string) LinkAccount {
	return LinkAccount{identity.Account{Issuer: identity.DemoProvider, Subject: subject, Address: address}}
}

func TestSignInsAreFewAndPurged(t *testing.T) {
	m := newMachine(t)
	id := func(n int) string { return testID(identity.PrefixAPIToken, uint64(n)) }
	m.do(demoLink("1", "user@example.com"))
	require.Nil(t, m.do(StartSignIn{ID: id(1), Hash: secret(1), Provider: identity.DemoProvider, Subject: "1"}).Err)
	for n := 2; n < 20; n++ {
		require.Nil(t, m.do(StartSignIn{ID: id(n), Hash: secret(n), From: id(1)}).Err)
	}
	m = m.restored()
	require.Len(t, m.fsm.View().SignIns("User@example.com", m.now), identity.MaxSignInsPerPerson)
	m.do(Revoke{Handles: []identity.Handle{identity.CredentialHandle(id(1))}})
	m.refused(identity.CodeUnauthenticated, StartSignIn{ID: id(20), Hash: secret(20), From: id(1)})
	m.pass(identity.SignInLifetime)
	m.do(Purge{})
	require.Empty(t, stateOf(m.fsm).allSignIns())
}

func TestLinksSurviveSnapshotsAndBackups(t *testing.T) {
	m := backedUp(t)
	stateOf(m.fsm).format = 2
	m.do(CreateAgent{Agent: testAgent("linked")})
	addresses := []string{"a@example.com", "b@example.com", "c@example.com"}
	for n := range uint64(9) {
		m.do(demoLink("1", addresses[n%3]))
		require.Nil(t, m.do(CreateDelegation{Delegation: testDelegation(9000+n, addresses[n%3], "linked")}).Err)
	}
	m.do(demoLink("1", "d@example.com"))
	file, _ := backupOf(t, m)
	imported := freshAt(t, m.now)
	stateOf(imported.fsm).format = 2
	require.NoError(t, imported.restore(file))
	for _, m := range []*machine{m.restored(), imported} {
		v := m.fsm.View()
		holder, _ := v.AccountHolder(identity.DemoProvider, "1")
		require.Equal(t, "d@example.com", holder.ID)
		_, err := v.ActiveDelegation("linked", holder.ID, "", m.now)
		require.Nil(t, err)
		page := v.Delegations(DelegationFilter{Principal: holder.ID}, delegationID(9001), 5)
		for i := range 5 {
			require.Equal(t, delegationID(uint64(9002+i)), page[i].ID)
		}

		m.do(demoLink("2", addresses[0]))
		require.Nil(t, m.do(ResolveLink{Principal: holder.ID, Subject: "2", Decision: LinkNewPerson}).Err)
		require.Equal(t, addresses[1], m.fsm.View().PersonOf(holder.ID))
		require.Equal(t, 6, m.fsm.View().PrincipalReach(holder.ID).Delegations)
		require.Zero(t, m.fsm.View().PrincipalReach(addresses[0]).Delegations)
	}
}

func TestRulesForAdminsAndSubjectsBeginWithFormatTwo(t *testing.T) {
	for _, format := range []Format{FirstFormat, 2} {
		m := newMachine(t)
		stateOf(m.fsm).format = format
		root, temporary := apiToken(1, identity.RoleAdmin), apiToken(2, identity.RoleAdmin)
		temporary.APIToken.Expires = m.now.Add(time.Hour)
		m.do(root)
		m.do(temporary)
		m.do(Revoke{Handles: []identity.Handle{identity.CredentialHandle(root.APIToken.ID)}})
		_, kept := m.fsm.View().APIToken(root.APIToken.ID)
		require.Equal(t, format == 2, kept)

		m.do(TrustIssuer{identity.TrustedIssuer{ID: "iss_1", Issuer: "https://a.example.com", Principal: identity.ClaimSubject}})
		second := m.do(TrustIssuer{identity.TrustedIssuer{ID: "iss_2", Issuer: "https://b.example.com", Principal: identity.ClaimSubject}})
		require.Equal(t, format == 2, second.Err != nil)
	}
}
