package fsm

import (
	"fmt"

	"github.com/deputy-id/deputy/identity"
)

// Format numbers what a build can read: commands of the log with their fields, snapshots, backups and the files of a
// data folder. A build reads every format up to its LatestFormat. A cluster writes the one that its state names, so that
// each member can go back to the build of before until an admin raises it with SetFormat.
//
// Apply may behave differently by format, never by build: replicas of two builds would come apart.
type Format uint16

const (
	// FirstFormat is that of the first release, which wrote no number into its state.
	FirstFormat Format = 1
	// LatestFormat is the newest that this build reads, and the one that new clusters begin with.
	LatestFormat Format = 2
)

// extended is a body some of whose fields came later than its type.
type extended interface {
	// since returns the oldest format that has all fields which are set.
	since() Format
}

// These took no revision in the first release.

func (b SetAgentStatus) since() Format     { return sinceRevision(b.IfRevision) }
func (b DeleteAgent) since() Format        { return sinceRevision(b.IfRevision) }
func (b DeletePrincipal) since() Format    { return sinceRevision(b.IfRevision) }
func (b DeleteApplication) since() Format  { return sinceRevision(b.IfRevision) }
func (b WithdrawDelegation) since() Format { return sinceRevision(b.IfRevision) }
func (b DistrustIssuer) since() Format     { return sinceRevision(b.IfRevision) }

func (b BeginRestore) since() Format { return settingsSince(&b.Backup.Settings) }

func (b RequestApproval) since() Format {
	a := &b.Approval
	if a.Arguments != "" || a.Gateway || a.RefreshChain != "" || len(a.Handles) > 0 || a.UserMayApprove || b.Person != "" || b.Call != "" {
		return 2
	}
	return FirstFormat
}

func (b DecideApproval) since() Format {
	if b.Person != "" || b.IsUser || len(b.Handles) > 0 {
		return 2
	}
	return FirstFormat
}

func (b ConsumeApproval) since() Format {
	if b.Person != "" {
		return 2
	}
	return FirstFormat
}

func (b AddCredential) since() Format {
	if b.Credential.Kind == identity.CredentialWorkload {
		return 2
	}
	return FirstFormat
}

func (b CreateAPIToken) since() Format {
	if len(b.APIToken.Applications) > 0 || len(b.APIToken.Approves) > 0 || b.APIToken.Person != "" {
		return 2
	}
	return FirstFormat
}

func (b TrustIssuer) since() Format {
	if b.Issuer.IdentityGrants || b.Issuer.SignIn != nil {
		return 2
	}
	return FirstFormat
}

func (b PublishKey) since() Format {
	if b.Key.Alg != string(identity.EdDSA) {
		return 2
	}
	return FirstFormat
}

func settingsSince(s *identity.Settings) Format {
	if s.OperatorsAddNodes || s.ProtectPolicies || s.SigningAlg != "" {
		return 2
	}
	return FirstFormat
}

func sinceRevision(ifRevision uint64) Format {
	if ifRevision != 0 {
		return 2
	}
	return FirstFormat
}

// Needs returns the oldest format in which the log may hold a command with this body.
func Needs(b Body) Format {
	need := kinds[b.Type()].since
	switch b := b.(type) {
	case Batch:
		for _, item := range b.Bodies {
			need = max(need, Needs(item))
		}
	case extended:
		need = max(need, b.since())
	}
	return need
}

// Admits refuses a command that nodes of an older build could not read: they would halt at its log entry, and the cluster
// could lose its quorum. The proposer asks the latest View, which is never ahead of the log.
func (v *View) Admits(b Body) error {
	if need := Needs(b); need > v.format {
		return UpgradeUnderWay(v.format, need)
	}
	return nil
}

// UpgradeUnderWay refuses what needs a later format than the cluster has.
func UpgradeUnderWay(have, need Format) *identity.Error {
	return identity.Errorf(identity.CodeUpgradeUnderWay, "this needs format %d, and the cluster still has format %d, which nodes of the version before can read", need, have).
		WithHint("once every node runs the new version, an admin ends the upgrade: deputy cluster finish-upgrade")
}

// setFormat raises the format. It never goes down, as the log before it may already need it.
func (s *state) setFormat(b SetFormat) *identity.Error {
	if b.Members != s.members {
		return identity.Errorf(identity.CodeConflict, "a node has joined meanwhile").WithHint("try again")
	}
	if s.format < 2 && b.Format >= 2 && s.settings.ClusterID != "" {
		// What operators could do before the upgrade, they can do after it, until an admin ends it.
		kept := *s.settings
		kept.OperatorsAddNodes = true
		s.settings = &kept
	}
	s.format = max(s.format, b.Format)
	if s.settings.Revision == 0 && s.format >= 2 {
		settings := *s.settings
		settings.Revision = s.index
		s.settings = &settings
	}
	return nil
}

// readSetFormat stops this node before the first entry that it might not understand.
func readSetFormat(data []byte) (Body, error) {
	b, err := strict[SetFormat](data)
	if err == nil && b.Format > LatestFormat {
		return nil, fmt.Errorf("the cluster went on to format %d, and this build reads only those up to %d", b.Format, LatestFormat)
	}
	return b, err
}
