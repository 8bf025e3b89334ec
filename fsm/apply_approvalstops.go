package fsm

import (
	"maps"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// approvalIndex has the ids of the approvals that depend on each handle, so that a revocation need not scan them all.
type approvalIndex map[identity.Handle]map[string]struct{}

func (x approvalIndex) add(a *identity.Approval) {
	for _, h := range a.Handles {
		if x[h] == nil {
			x[h] = map[string]struct{}{}
		}
		x[h][a.ID] = struct{}{}
	}
}

func (x approvalIndex) remove(a *identity.Approval) {
	for _, h := range a.Handles {
		if delete(x[h], a.ID); len(x[h]) == 0 {
			delete(x, h)
		}
	}
}

// stopApprovals voids the open approvals that depend on a revoked handle. They record that, because they can outlive the revocation.
func (s *state) stopApprovals(h identity.Handle) {
	ids, ok := s.approvalsByHandle[h]
	if !ok {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		if a, ok := find(s.approvals.work, id); ok && a.Open(s.time) {
			s.stopApproval(*a, stopReason(h))
		}
	}
}

// stopApproval ends an approval now. The reason is replicated state, so its wording may change only with a format.
func (s *state) stopApproval(a identity.Approval, reason string) {
	if a.Expires = s.time; s.format >= 2 {
		a.Stopped = reason
	}
	s.fileApproval(a)
}

func stopReason(h identity.Handle) string {
	prefix, name, _ := strings.Cut(string(h), "_")
	name = name[:max(0, strings.LastIndexByte(name, '#'))]
	switch prefix + "_" {
	case agentPrefix:
		return "the access of agent " + name + " was revoked"
	case principalPrefix:
		return "the access of user " + name + " was revoked"
	case identity.PrefixDelegation:
		return "delegation " + string(h) + " was withdrawn"
	case identity.PrefixSession:
		return "session " + string(h) + " was ended"
	}
	return "credential " + string(h) + " was revoked"
}

func approvalStopped(a *identity.Approval) *identity.Error {
	return identity.Errorf(identity.CodeConflict, "approval %s was stopped because %s", a.ID, a.Stopped).WithHint("have the agent ask again")
}
