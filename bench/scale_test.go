package bench

import (
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/machine"
)

func TestScaleFillsAStoreAndMintsOverIt(t *testing.T) {
	report, err := Scale(t.Context(), ScaleOptions{
		Agents: 200, Delegations: 2000, Revocations: 100, Batch: 64, Rounds: 2, Round: 10 * time.Millisecond, Tokens: 256,
	})

	require.NoError(t, err)
	require.Len(t, report.Objects, 4)
	for _, o := range report.Objects {
		require.Positive(t, o.Count, o.Kind)
		require.Positive(t, o.Rate, o.Kind)
		require.Positive(t, o.LogSize, o.Kind)
	}
	require.Positive(t, report.SnapshotBytes)
	require.Positive(t, report.PersistMillis)
	require.Positive(t, report.RestoreMillis)
	require.Len(t, report.Introspect, 2, "of tokens seen before and of others")
	for _, i := range report.Introspect {
		require.Positive(t, i.Full.Median, i.Tokens)
		require.Positive(t, i.Empty.Median, i.Tokens)
	}
	require.Greater(t, report.LookUp.Full.Median, report.LookUp.Empty.Median)
	require.Positive(t, report.Needed)
	require.Len(t, report.Mint, 4, "of busy agents and of any, with and without a user")
	for _, m := range report.Mint {
		require.Positive(t, m.Full.Median, m.Session)
		require.Positive(t, m.Empty.Median, m.Session)
		require.Positive(t, m.Ratio.Median, m.Session)
	}
	var table strings.Builder
	require.NoError(t, report.WriteTable(&table))
	require.Contains(t, table.String(), "on behalf of a user")
	_, err = json.Marshal(report)
	require.NoError(t, err, "all figures are finite")
}

func TestARestartIsThatOfARealServerWithItsData(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	report, err := Restart(t.Context(), RestartOptions{
		ScaleOptions: ScaleOptions{Agents: 20, Delegations: 200, Revocations: 1500, Rounds: 1, Round: 20 * time.Millisecond},
		Binary:       deputy(t), Folder: folder,
	})

	require.NoError(t, err)
	require.Len(t, report.Loaded, 4)
	require.Equal(t, 200, report.Loaded[2].Created)
	require.Positive(t, report.Seconds)
	require.Positive(t, report.TailEntries, "nothing was worth a snapshot")
	require.Positive(t, report.LogBytes)
	require.Len(t, report.Workloads, 2)
	for _, w := range report.Workloads {
		require.Positive(t, w.Full.Median, w.Workload)
		require.Positive(t, w.Empty.Median, w.Workload)
	}
	left, err := os.ReadDir(folder)
	require.NoError(t, err)
	require.Empty(t, left, "the data folders are removed")
	var table strings.Builder
	require.NoError(t, report.WriteTable(&table))
	require.Contains(t, table.String(), "Restart until ready")
}

func TestASnapshotHalfWrittenIsNone(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(folder, "raft.db"), []byte("log"), 0o600))
	store, err := raft.NewFileSnapshotStore(folder, 2, io.Discard)
	require.NoError(t, err)
	whole, err := store.Create(1, 70, 1, raft.Configuration{}, 1, nil)
	require.NoError(t, err)
	_, err = whole.Write([]byte("state"))
	require.NoError(t, err)
	require.NoError(t, whole.Close())
	half, err := store.Create(1, 90, 1, raft.Configuration{}, 1, nil)
	require.NoError(t, err)
	defer half.Cancel()

	var r RestartReport
	require.NoError(t, r.readFolder(folder, 100))
	require.Equal(t, RestartReport{LogBytes: 3, SnapshotBytes: 5, TailEntries: 30}, r)
}

func TestARunThatTheMachineCantHoldIsRefused(t *testing.T) {
	o := ScaleOptions{Logger: slog.New(slog.DiscardHandler)}
	require.NoError(t, o.require("memory", 1<<30, 2<<30))
	require.NoError(t, o.require("memory", 1<<40, 0), "nobody tells how much there is")
	require.ErrorContains(t, o.require("memory", 10<<30, 1<<30), "needs 10 GiB of memory, and 1 GiB are available")
	available := machine.AvailableMemory()
	if available == 0 {
		t.Skip("this machine does not tell how much memory it has")
	}
	if available > 1000*maxScaleObjects {
		t.Skip("this machine can hold the largest run")
	}
	_, err := Scale(t.Context(), ScaleOptions{Agents: maxScaleObjects, Delegations: maxScaleObjects, Revocations: maxScaleObjects})
	require.ErrorContains(t, err, "ask for fewer objects")
}

func TestScaleOptionsAreHeldToTheirBounds(t *testing.T) {
	for message, o := range map[string]ScaleOptions{
		"agents is":   {Agents: -1},
		"delegations": {Delegations: maxScaleObjects + 1},
		"batch is":    {Batch: 1_000_000},
		"rounds is":   {Rounds: MaxRounds + 1},
		"a round is":  {Round: time.Microsecond},
	} {
		_, err := Scale(t.Context(), o)
		require.ErrorContains(t, err, message)
	}
}

func TestThePopulationIsValidAndRefersToItself(t *testing.T) {
	const agents, delegations = 30, 500
	p := newPopulation(agents, delegations, time.Now())
	for n := range agents {
		agent := p.agent(n)
		require.NoError(t, agent.Validate())
	}
	pairs := map[[2]int]bool{}
	for n := range delegations {
		d := p.delegation(n)
		require.NoError(t, d.Validate())
		require.True(t, d.Scopes.SubsetOf(populationScopes))
		principal, agent := p.pair(n)
		require.Less(t, principal, p.principals)
		require.Less(t, agent, agents)
		pairs[[2]int{principal, agent}] = true
	}
	require.Greater(t, len(pairs), delegations/2, "delegations are spread over pairs")
	principal := p.principal(0)
	require.NoError(t, principal.Validate())
}

func TestLoadCountsWhatWasThereAndWhatWasRefused(t *testing.T) {
	l := new(Loaded)

	require.NoError(t, l.count(&wire.BulkAnswer{Created: 1, Refused: 2, Items: []wire.BulkOutcome{
		{Status: 201}, {Status: 409, Code: identity.CodeAlreadyExists}, {Status: 403, Code: identity.CodeForbidden},
	}}))

	require.Equal(t, 1, l.Created)
	require.Equal(t, 1, l.Existing)
	require.Equal(t, map[identity.Code]int{identity.CodeForbidden: 1}, l.Refused)
}

func TestALoadThatAchievesNothingStops(t *testing.T) {
	l := new(Loaded)
	err := l.count(&wire.BulkAnswer{Refused: 1, Items: []wire.BulkOutcome{
		{Pointer: "/agents/0", Status: 422, Code: identity.CodeValidation, Detail: "the agent is not valid"},
	}})
	require.ErrorIs(t, err, errAllRefused)
	require.ErrorContains(t, err, "/agents/0")
}
