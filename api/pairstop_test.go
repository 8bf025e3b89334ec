package api

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

const (
	killInbox     = "/api/v1/agents/inbox-assistant/revoke"
	takeBackInbox = "/api/v1/me/agents/inbox-assistant/revoke"
	inboxConsent  = `{"agent_id":"inbox-assistant","scopes":["gmail.read"],"duration_seconds":3600}`
)

func TestPairStopBlocksOneUserUntilActivation(t *testing.T) {
	l := newLent(t)
	runtime, me := l.runtime("a"), bearer(l.issuer.idToken(l.g, "user@company.com", nil))
	mine := ok[wire.Session](l.sessionFor(runtime, "user@company.com"), 201)
	other := ok[wire.Session](l.sessionFor(runtime, "user+tag@company.com"), 201)
	ok[wire.Delegation](l.n.send("POST", myDelegationsPath, inboxConsent, me), 201)
	active := func(s wire.Session) bool { return l.n.introspect("gmail", l.application, s.AccessToken).Active }

	request := wire.KillRequest{Principal: "USER@company.com", Reason: "stolen laptop"}
	l.n.send("POST", killInbox, `{"principal":""}`).refused(identity.CodeInvalid)
	l.n.send("POST", killInbox, `{"principal":"usr@company.com"}`).refused(identity.CodeNotFound)
	l.n.send("POST", "/api/v1/principals/user@company.com/revoke", request).refused(identity.CodeInvalid)
	require.Equal(t, 2, ok[wire.Kill](l.n.send("POST", killInbox+"?dry_run=true", nil), 200).Principals)
	plan := ok[wire.Kill](l.n.send("POST", killInbox+"?dry_run=true", request), 200)
	require.Equal(t, []string{"user+tag@company.com"}, plan.Similar)
	require.GreaterOrEqual(t, plan.ActiveDelegations, 2)
	require.True(t, active(mine))

	for range 2 {
		require.Equal(t, plan.Handles, ok[wire.Kill](l.g.nodes[1].send("POST", killInbox, request), 200).Handles)
	}
	require.False(t, active(mine))
	require.True(t, active(other))
	ok[wire.Kill](l.n.send("POST", takeBackInbox, nil, me), 200)
	l.n.send("POST", myDelegationsPath, inboxConsent, me).refused(identity.CodeConsentWithdrawn)
	require.True(t, ok[[]wire.MyAgent](l.n.send("GET", "/api/v1/me/agents", nil, me), 200)[0].Blocked)
	block := ok[[]wire.ConsentWithdrawal](l.n.send("GET", "/api/v1/consent-withdrawals", nil), 200)[1]
	require.True(t, block.Blocked)

	ok[wire.Change](l.n.send("POST", "/api/v1/agents/inbox-assistant/principals/User@company.com/activate", nil), 200)
	l.sessionFor(runtime, "user@company.com").refused(identity.CodeDelegationWithdrawn)
	ok[wire.Delegation](l.n.send("POST", myDelegationsPath, inboxConsent, me), 201)
	require.False(t, active(mine))

	// A replay restores the block, and the deletion of the principal does not lift it.
	ok[wire.Revocation](l.n.send("POST", "/api/v1/revocations", wire.RevocationRequest{Handles: []identity.Handle{block.Handle}, Replay: true}), 200)
	ok[wire.Deleted](l.n.send("DELETE", "/api/v1/principals/user@company.com", nil), 200)
	l.n.send("POST", myDelegationsPath, inboxConsent, me).refused(identity.CodeConsentWithdrawn)
}

func TestPairStopWaitsForTheUpgradeAndEndsAllSpellings(t *testing.T) {
	g := newUpgradedGroup(t, 1)
	n := g.nodes[0]
	n.applicationWithSecret(gmail)
	n.agentWithSecret(inboxAgent)
	for _, id := range []string{"user@example.com", "USER@example.com"} {
		ok[wire.Delegation](n.send("POST", "/api/v1/delegations?ensure_principal=true", wire.DelegationRequest{
			PrincipalID: id, AgentID: "inbox-assistant", Scopes: "gmail.read", Duration: 3600,
		}), 201)
	}
	request, before := wire.KillRequest{Principal: "User@example.com"}, n.fsm.Applied()
	n.send("POST", killInbox, request).refused(identity.CodeUpgradeUnderWay)
	require.Equal(t, before, n.fsm.Applied())
	g.setUp(t, fsm.SetFormat{Format: fsm.LatestFormat, Members: 1})
	require.Equal(t, 1, ok[wire.Kill](n.send("POST", killInbox+"?dry_run=true", nil), 200).Principals)
	g.advance(61 * time.Minute) // calls may outlast their delegation
	require.Len(t, ok[wire.Kill](n.send("POST", killInbox+"?dry_run=true", request), 200).Handles, 2)
	require.Len(t, ok[wire.Kill](n.send("POST", killInbox, request), 200).Handles, 2)
}

func TestUsersSeeOnlyTheirOwnActivity(t *testing.T) {
	l := newLent(t)
	runtime, me := l.runtime("a"), bearer(l.issuer.idToken(l.g, "User@company.com", nil))
	mine := ok[wire.Session](l.sessionFor(runtime, "user@company.com"), 201)
	ok[wire.Session](l.sessionFor(runtime, "ann@company.com"), 201)
	ok[wire.Kill](l.n.send("POST", killInbox+"?dry_run=true", `{"principal":"user@company.com"}`), 200)
	activity := func(query string) wire.ActivityPage {
		return ok[wire.ActivityPage](l.n.send("GET", "/api/v1/me/activity"+query, nil, me), 200)
	}
	page := activity("")
	require.True(t, page.Complete)
	require.Len(t, page.Records, 1)
	require.Equal(t, mine.SessionID, page.Records[0].Session)
	require.Empty(t, activity("?agent=summary-agent").Records)

	require.NotEmpty(t, ok[[]wire.MyAgent](l.n.send("GET", "/api/v1/me/agents", nil, me), 200)[0].Delegations)
	l.n.send("POST", "/api/v1/me/agents/summary-agent/revoke", nil, me).refused(identity.CodeNotFound)
	ok[wire.Kill](l.g.nodes[1].send("POST", takeBackInbox, nil, me), 200)
	require.False(t, l.n.introspect("gmail", l.application, mine.AccessToken).Active)
	require.True(t, ok[[]wire.MyAgent](l.n.send("GET", "/api/v1/me/agents", nil, me), 200)[0].Withdrawn)
	ok[wire.Delegation](l.n.send("POST", myDelegationsPath, inboxConsent, me), 201)

	l.g.advance(10 * time.Second)
	ok[wire.Deleted](l.n.send("DELETE", "/api/v1/principals/user@company.com", nil), 200)
	ok[wire.Delegation](l.n.send("POST", myDelegationsPath, inboxConsent, me), 201)
	require.Empty(t, activity("").Records, "the address has a new owner")
	l.g.nodes[1].silent = true
	require.False(t, activity("").Complete)
}

func TestFenceShowsUsersOnlyTheirOwnStop(t *testing.T) {
	l := newLent(t)
	runtime := l.runtime("a")
	ok[wire.Session](l.sessionFor(runtime, "ann@company.com"), 201)
	l.g.setUp(t, fsm.Batch{Bodies: []fsm.Body{
		fsm.StopPair{Agent: "inbox-assistant", Principal: "user@company.com", ByUser: true, Reason: "mine"},
		fsm.StopPair{Agent: "inbox-assistant", Principal: "ann@company.com", ByUser: true},
		fsm.StopPair{Agent: "summary-agent", Principal: "user@company.com", Reason: "investigation"},
	}})
	path := fmt.Sprint("/api/v1/fences/", l.n.fsm.Applied())
	require.Len(t, ok[wire.Fence](l.n.send("GET", path, nil), 200).Stops, 3)
	l.n.send("GET", path, nil, runtime).refused(identity.CodeNotFound)
	require.Equal(t, 400, l.n.send("GET", "/api/v1/fences/0", nil).Status)
	require.Equal(t, wire.GapNoRecord, ok[wire.Fence](l.n.send("GET", "/api/v1/fences/1", nil), 200).Unknown[0].Code)
	future := ok[wire.Fence](l.n.send("GET", path+"000", nil), 200)
	require.False(t, future.Committed || future.Fenced)
	require.Equal(t, wire.GapNotCommitted, future.Unknown[0].Code)

	l.n.send("GET", path, nil, bearer(l.issuer.idToken(l.g, "bob@company.com", nil))).refused(identity.CodeNotFound)
	own := ok[wire.Fence](l.n.send("GET", path, nil, bearer(l.issuer.idToken(l.g, "user@company.com", nil))), 200).Stops
	require.Len(t, own, 1)
	require.Equal(t, "mine", own[0].Reason)
}
