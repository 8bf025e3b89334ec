package fsm

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
)

func TestABatchNeedsWhatItsNewestCommandNeeds(t *testing.T) {
	require.Equal(t, FirstFormat, Needs(Tick{}))
	require.Equal(t, Format(2), Needs(DeleteJoinToken{}))
	require.Equal(t, FirstFormat, Needs(Batch{Bodies: []Body{Tick{}, Purge{}}}))
	require.Equal(t, Format(2), Needs(Batch{Bodies: []Body{Tick{}, DeleteJoinToken{}, Purge{}}}))
	protects := identity.Settings{ProtectPolicies: true}
	require.Equal(t, FirstFormat, Needs(PutSettings{}))
	require.Equal(t, Format(2), Needs(Batch{Bodies: []Body{PutSettings{Settings: protects}}}))
	require.Equal(t, Format(2), Needs(BeginRestore{Backup: BackupHeader{Settings: protects}}))
	require.Equal(t, FirstFormat, Needs(RequestApproval{}))
	require.Equal(t, Format(2), Needs(RequestApproval{Approval: identity.Approval{Arguments: "{}"}}))
	require.Equal(t, FirstFormat, Needs(SetFormat{Format: LatestFormat}), "or it could never be begun")
	require.Equal(t, FirstFormat, Needs(DeleteAgent{Name: "a"}))
	for _, body := range []Body{
		PutSettings{IfRevision: 1},
		SetAgentStatus{IfRevision: 1},
		DeleteAgent{IfRevision: 1},
		DeletePrincipal{IfRevision: 1},
		DeleteApplication{IfRevision: 1},
		WithdrawDelegation{IfRevision: 1},
		DistrustIssuer{IfRevision: 1},
	} {
		require.Equal(t, Format(2), Needs(body), "%s: the first release would refuse the field", body.Type())
	}
}

// TestStateIsWrittenInTheFormatOfTheCluster: a node of the version before must read the snapshots of a node that was upgraded,
// and the backups.
func TestOnlyAFinishedUpgradeAdmitsNewCommands(t *testing.T) {
	m := newMachine(t)
	require.NoError(t, m.fsm.View().Admits(Tick{}))
	require.Equal(t, identity.CodeUpgradeUnderWay, identity.CodeOf(m.fsm.View().Admits(DeleteJoinToken{})))
	require.Nil(t, m.do(SetFormat{Format: LatestFormat}).Err)
	require.NoError(t, m.fsm.View().Admits(DeleteJoinToken{}))
}

func TestStateIsWrittenInTheFormatOfTheCluster(t *testing.T) {
	m := newMachine(t)
	m.do(CreateAgent{testAgent("triage")})
	formats := func() []Format {
		backup, info := backupOf(t, m)
		require.Equal(t, info.Format, m.fsm.View().Format())
		snapshot := m.snapshot()
		return []Format{
			Format(binary.BigEndian.Uint16(snapshot[len(snapshotMagic):])), Format(binary.BigEndian.Uint16(backup[len(backupMagic):])),
		}
	}
	require.Equal(t, []Format{FirstFormat, FirstFormat}, formats())
	m.do(SetFormat{Format: LatestFormat})
	require.Equal(t, []Format{LatestFormat, LatestFormat}, formats())
	require.Equal(t, LatestFormat, m.restored().fsm.View().Format())
}

// TestANodeHaltsBeforeAFormatThatItCantRead, rather than at the first entry that it misunderstands.
func TestANodeHaltsBeforeAFormatThatItCantRead(t *testing.T) {
	var halted error
	f := New(Options{Revocations: revocation.NewSet(), Journal: revocation.NewJournal(revocation.NewSet()), Halt: func(err error) { halted = err }})
	entry, err := Encode(Command{Body: SetFormat{Format: LatestFormat + 1}})
	require.NoError(t, err)
	f.Apply(&raft.Log{Index: 1, Type: raft.LogCommand, Data: entry})
	require.ErrorIs(t, halted, ErrHalted)
	require.ErrorContains(t, halted, "reads only those up to")
	require.Zero(t, f.Applied())

	file, _ := backupOf(t, newMachine(t))
	newer := bytes.Clone(file)
	binary.BigEndian.PutUint16(newer[len(backupMagic):], uint16(LatestFormat)+1)
	_, err = InspectBackup(bytes.NewReader(newer))
	require.ErrorIs(t, err, ErrSnapshotVersion)
}
