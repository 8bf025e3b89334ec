package server

import (
	"io"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/node"
)

// BackupInfo describes a backup that was found to be whole.
type BackupInfo = fsm.BackupInfo

// InspectBackup reads a backup to its end, without a cluster, and says what it holds.
func InspectBackup(backup io.Reader) (BackupInfo, error) { return fsm.InspectBackup(backup) }

// JoinToken is what an operator carries from a running cluster to a new node.
type JoinToken = node.JoinToken

// JoinTarget is one member that a JoinToken names.
type JoinTarget = node.JoinTarget

// ParseJoinToken reads the text of a JoinToken. Its error never repeats the token.
func ParseJoinToken(text string) (JoinToken, error) { return node.ParseJoinToken(text) }
