package fsm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/racedetector"
)

// stopModel is what people rely on: who and what was stopped, however it is spelled, and whatever is deleted and made again.
type stopModel struct {
	people map[string]*personModel // by key
	agents map[string]*agentModel
}

type personModel struct {
	stopped   bool
	withdrawn map[string]bool // by agent
}

type agentModel struct{ exists, stopped bool }

var (
	modelPeople = [][]string{
		{"ann@example.com", "Ann@Example.com", "ANN@EXAMPLE.COM"},
		{"bob+x@example.com", "bob+X@example.com"},
		{"00uSubject", "00uSubject"},
	}
	modelAgents = []string{"inbox", "triage"}
)

// stopStory plays random steps and holds the cluster to the model after each.
type stopStory struct {
	*machine
	dice    *rand.Rand
	model   stopModel
	made    uint64
	backup  []byte            // an earlier one, to be restored
	exports []identity.Handle // all that was stopped since
}

// TestWhatWasStoppedNeverComesBack kills, withdraws, deletes, makes again and grants in any order and spelling, takes
// snapshots, and restores backups and then what was stopped since.
func TestWhatWasStoppedNeverComesBack(t *testing.T) {
	steps := 100_000
	if racedetector.Enabled { // one goroutine plays it
		steps = 2_000
	}
	seed := uint64(time.Now().UnixNano())
	if text := os.Getenv("DEPUTY_STOPS_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		require.NoError(t, err)
	}
	s := &stopStory{machine: newStopMachine(t, epoch), dice: rand.New(rand.NewPCG(seed, 0)), model: newStopModel()}
	var last []string
	for range steps {
		last = append(last, s.step())
		if wrong := s.comesBack(); wrong != "" {
			t.Fatalf("DEPUTY_STOPS_SEED=%d: %s\n%s", seed, wrong, strings.Join(last[max(0, len(last)-40):], "\n"))
		}
	}
}

func newStopMachine(t testing.TB, now identity.Instant) *machine {
	m := freshAt(t, now)
	require.Nil(t, m.do(SetFormat{Format: LatestFormat, Members: 1}).Err)
	return m
}

func newStopModel() stopModel {
	m := stopModel{people: map[string]*personModel{}, agents: map[string]*agentModel{}}
	for _, spellings := range modelPeople {
		m.people[identity.PersonKey(spellings[0])] = &personModel{withdrawn: map[string]bool{}}
	}
	for _, name := range modelAgents {
		m.agents[name] = &agentModel{}
	}
	return m
}

func pick[T any](dice *rand.Rand, from []T) T { return from[dice.IntN(len(from))] }

// step does one thing and says which.
func (s *stopStory) step() string {
	id, agent := pick(s.dice, pick(s.dice, modelPeople)), pick(s.dice, modelAgents)
	person, actor := s.model.people[identity.PersonKey(id)], s.model.agents[agent]
	said := func(what string, r Result) string { return fmt.Sprintf("%s %s %s: %v", what, id, agent, r.Err) }
	switch n := s.dice.IntN(100); {
	case n < 30: // a runtime lends, as it may
		return said("lend", s.lend(id, agent, false))
	case n < 38:
		r := s.lend(id, agent, true)
		if r.Err == nil {
			person.withdrawn[agent] = false
		}
		return said("grant", r)
	case n < 46:
		r := s.do(KillPrincipal{ID: id, Reason: "INC"})
		if r.Err == nil {
			person.stopped = true
			for _, name := range modelAgents {
				person.withdrawn[name] = true
			}
		}
		return said("kill", r)
	case n < 52:
		r := s.do(SetPrincipalStatus{ID: id, Status: identity.StatusActive})
		if r.Err == nil {
			person.stopped = false
		}
		return said("activate", r)
	case n < 60:
		return said("withdraw", s.withdrawAll(id, agent, person))
	case n < 68:
		return said("delete", s.do(DeletePrincipal{ID: id}))
	case n < 74:
		return said("create", s.do(CreatePrincipal{identity.Principal{ID: id}}))
	case n < 79:
		r := s.do(CreateAgent{testAgent(agent)})
		actor.exists = actor.exists || r.Err == nil
		return said("create agent", r)
	case n < 83:
		r := s.do(DeleteAgent{Name: agent})
		actor.exists = false
		return said("delete agent", r)
	case n < 87:
		r := s.do(KillAgent{Name: agent})
		actor.stopped = actor.stopped || r.Err == nil
		return said("kill agent", r)
	case n < 92:
		r := s.do(SetAgentStatus{Name: agent, Status: identity.StatusActive})
		actor.stopped = actor.stopped && r.Err != nil
		return said("activate agent", r)
	case n < 95:
		s.pass(time.Duration(s.dice.IntN(20)) * time.Hour)
		s.do(Purge{})
		s.export() // more often than deletions are forgotten
		return "hours pass"
	case n < 98:
		s.machine = s.restored()
		return "snapshot"
	}
	return s.backUpOrRestore()
}

func (s *stopStory) lend(id, agent string, regrant bool) Result {
	s.made++
	d := testDelegation(s.made, id, agent)
	d.Created, d.Expires = s.now, s.now.Add(time.Duration(1+s.dice.IntN(90*24))*time.Hour)
	return s.do(CreateDelegation{Delegation: d, EnsurePrincipal: true, Regrant: regrant})
}

// withdrawAll takes back all that the person has lent to the agent.
func (s *stopStory) withdrawAll(id, agent string, person *personModel) Result {
	var r Result
	for _, d := range s.fsm.View().Delegations(DelegationFilter{Agent: agent, Principal: id, ActiveAt: s.now}, "", 1000) {
		r = s.do(WithdrawDelegation{ID: d.ID})
		require.Nil(s.t, r.Err)
		person.withdrawn[agent] = true
	}
	return r
}

// comesBack says what works that must not.
func (s *stopStory) comesBack() string {
	v := s.fsm.View()
	for _, spellings := range modelPeople {
		for _, id := range spellings {
			person := s.model.people[identity.PersonKey(id)]
			for _, agent := range modelAgents {
				lent, err := v.ActiveDelegation(agent, id, "gmail.read", s.now)
				works := err == nil && lent.Agent.Status == identity.StatusActive && lent.Principal.Status == identity.StatusActive
				if works && (person.stopped || person.withdrawn[agent] || s.model.agents[agent].stopped) {
					return fmt.Sprintf("%s acts for %s again by %s", agent, id, lent.Delegation.ID)
				}
			}
		}
	}
	return ""
}

// export gathers what `deputy revocation export` would write now.
func (s *stopStory) export() {
	v := s.fsm.View()
	s.exports = append(s.exports, stopped(v)...)
	for _, w := range v.Withdrawals(Withdrawal{}, 1000) {
		s.exports = append(s.exports, identity.ConsentHandle(w.Agent, w.Principal))
	}
	for _, r := range v.Revocations("", 1_000_000) {
		s.exports = append(s.exports, r.Handle)
	}
	slices.Sort(s.exports)
	s.exports = slices.Compact(s.exports)
}

func (s *stopStory) backUpOrRestore() string {
	if s.backup == nil || s.dice.IntN(3) == 0 {
		s.backup, _ = backupOf(s.t, s.machine)
		s.exports = nil
		return "backup"
	}
	s.export()
	s.machine = newStopMachine(s.t, s.now)
	require.NoError(s.t, s.restore(s.backup))
	for handles := range slices.Chunk(s.exports, MaxRevoke) {
		r := s.do(Revoke{Handles: handles, Replay: true})
		require.Nil(s.t, r.Err)
	}
	require.Nil(s.t, s.do(OpenMinting{}).Err)
	s.backup, s.exports = nil, nil
	return "restore"
}
