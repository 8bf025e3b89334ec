package identity

import "slices"

// ApproverLimit restricts role approver. An approval must match both lists, and an empty list matches all.
type ApproverLimit struct {
	OwnerGroups  []string `codec:"o,omitempty"` // of the agent
	Applications []string `codec:"a,omitempty"` // by name
}

// IsZero reports whether the limit restricts nothing.
func (l ApproverLimit) IsZero() bool { return len(l.OwnerGroups) == 0 && len(l.Applications) == 0 }

// MayApprove reports whether the token may decide on approvals for an agent of the owner group at the application.
func (t *APIToken) MayApprove(ownerGroup, application string) bool {
	if len(t.Approves) == 0 || t.Has(RoleAdmin) {
		return t.Has(RoleApprover)
	}
	return t.Has(RoleApprover) && slices.ContainsFunc(t.Approves, func(l ApproverLimit) bool {
		return (len(l.OwnerGroups) == 0 || slices.Contains(l.OwnerGroups, ownerGroup)) &&
			(len(l.Applications) == 0 || slices.Contains(l.Applications, application))
	})
}

func (v *violations) approverLimit(pointer string, l ApproverLimit, roles []Role) {
	if !l.IsZero() && (!slices.Contains(roles, RoleApprover) || slices.Contains(roles, RoleAdmin)) {
		v.add(pointer, "limits only role approver; use that role without admin, or set no limit")
	}
	v.groups(pointer+"/owner_groups", l.OwnerGroups)
	v.names(pointer+"/applications", l.Applications, MaxApplications)
}
