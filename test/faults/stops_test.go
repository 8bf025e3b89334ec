package faults

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// stopStory kills, withdraws, deletes, makes again and grants in any order and spelling, by any node, and asks after each
// step for a session that must not be there. fsm has the long version, without a network.
type stopStory struct {
	t       *testing.T
	dice    *rand.Rand
	admin   *client.Client
	runtime *client.Client

	stopped, withdrawn map[string]bool // by the key of a person
	killed             map[string]bool // ever: what was granted since ends with the principal's deletion
	agentStopped       bool
	refused, started   int
}

const stoppedAgent = "stopped-and-made-again"

var storyPeople = [][]string{
	{"carol@example.com", "Carol@Example.com", "CAROL@EXAMPLE.COM"},
	{"dave+x@example.com", "Dave+X@example.com"},
}

// playStops returns how many sessions were refused and started.
func playStops(t *testing.T, f *fleet, steps int) (refused, started int) {
	t.Helper()
	admin := f.client(t)
	made, err := admin.CreateAPIToken(within(t, requestWait), wire.APITokenRequest{Name: "stops", Roles: []identity.Role{identity.RoleRuntime}, Agents: []string{stoppedAgent}})
	require.NoError(t, err)
	runtime, err := client.New(client.Options{Addresses: admin.Addresses(), Token: made.Token})
	require.NoError(t, err)
	s := &stopStory{t: t, dice: dice(t), admin: admin, runtime: runtime, stopped: map[string]bool{}, withdrawn: map[string]bool{}, killed: map[string]bool{}}
	s.makeAgent()
	for i := range steps {
		s.step(i)
	}
	return s.refused, s.started
}

func (s *stopStory) makeAgent() {
	_, err := s.admin.CreateAgent(within(s.t, requestWait), wire.AgentRequest{
		Profile: wire.Profile{Name: stoppedAgent, AgentType: identity.AgentUserDelegated}, DefaultScopes: "stops.read",
	}, false)
	require.NoError(s.t, err)
}

func (s *stopStory) step(i int) {
	ctx := within(s.t, requestWait)
	person := storyPeople[s.dice.IntN(len(storyPeople))]
	id := person[s.dice.IntN(len(person))]
	key := identity.PersonKey(id)
	done := func(err error) bool {
		var refused *client.Error
		if err != nil && !(errors.As(err, &refused) && refused.Status == http.StatusNotFound) { // deleted, or not there yet
			require.NoError(s.t, err, "step %d", i)
		}
		return err == nil
	}
	switch n := s.dice.IntN(24); { // what lets go comes more often, or hardly any session would start
	case n < 1:
		_, err := s.admin.KillPrincipal(ctx, id, wire.KillRequest{Reason: "INC-42"}, false)
		if done(err) {
			s.stopped[key], s.withdrawn[key], s.killed[key] = true, true, true
		}
	case n < 6:
		_, err := s.admin.PatchPrincipal(ctx, id, map[string]string{"status": "active"})
		if done(err) {
			s.stopped[key] = false
		}
	case n < 8:
		_, err := s.admin.DeletePrincipal(ctx, id, "left")
		if done(err) {
			s.withdrawn[key] = s.withdrawn[key] || s.killed[key]
		}
	case n < 9:
		_, err := s.admin.KillAgent(ctx, stoppedAgent, wire.KillRequest{}, false)
		s.agentStopped = done(err) || s.agentStopped
	case n < 11:
		_, err := s.admin.DeleteAgent(ctx, stoppedAgent, "moved")
		require.NoError(s.t, err)
		s.makeAgent()
	case n < 15:
		_, err := s.admin.AgentLifecycle(ctx, stoppedAgent, client.Activate, "back")
		require.NoError(s.t, err)
		s.agentStopped = false
	case n < 22:
		if s.stopped[key] {
			break
		}
		_, err := s.admin.CreateDelegation(ctx, wire.DelegationRequest{PrincipalID: id, AgentID: stoppedAgent, Scopes: "stops.read", Duration: 3600}, true)
		require.NoError(s.t, err) // an admin lifts a withdrawal
		s.withdrawn[key] = false
	default:
		s.withdraw(id, key)
	}
	s.ask(i, person[s.dice.IntN(len(person))])
}

// withdraw takes back all that the person lends.
func (s *stopStory) withdraw(id, key string) {
	ctx := within(s.t, requestWait)
	lent, err := s.admin.Delegations(ctx, client.DelegationFilter{Principal: id, Agent: stoppedAgent, Active: true}, client.List{})
	require.NoError(s.t, err)
	for _, d := range lent.Items {
		_, err := s.admin.WithdrawDelegation(ctx, d.ID, "enough")
		require.NoError(s.t, err)
		s.withdrawn[key] = true
	}
}

// ask wants a session as a runtime does, which lends in a person's name where it may.
func (s *stopStory) ask(i int, id string) {
	key := identity.PersonKey(id)
	s.runtime.Observe(s.admin.Index()) // or a node could answer that has not applied the last step yet
	session, err := s.runtime.CreateSession(within(s.t, requestWait), wire.SessionRequest{AgentID: stoppedAgent, PrincipalUserID: &id}, nil)
	if s.stopped[key] || s.withdrawn[key] || s.agentStopped {
		require.Error(s.t, err, "step %d: %s has a session although stopped=%t withdrawn=%t agent=%t", i, id, s.stopped[key], s.withdrawn[key], s.agentStopped)
		require.True(s.t, slices.Contains([]identity.Code{
			identity.CodePrincipalSuspended, identity.CodeAgentSuspended, identity.CodeDelegationWithdrawn, identity.CodeConsentWithdrawn,
		}, identity.CodeOf(err)), "step %d: %v", i, fmt.Sprint(err))
		s.refused++
		return
	}
	require.NoError(s.t, err, "step %d: nothing stops %s", i, id)
	require.True(s.t, identity.SamePerson(id, *session.PrincipalUserID))
	s.started++
}
