package identity

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnApprovalMustMatchOneWholeRow(t *testing.T) {
	approver := []Role{RoleApprover}
	settings := SignInSettings{Roles: []GroupRoles{
		{"a", approver, ApproverLimit{[]string{"finance"}, []string{"billing"}}},
		{"b", approver, ApproverLimit{[]string{"sales"}, []string{"crm"}}},
		{Group: "c", Roles: approver},
		{Group: "d", Roles: []Role{RoleAuditor}},
	}}
	member := func(groups ...string) *APIToken {
		roles, limits := settings.Rights(groups)
		return &APIToken{Roles: roles, Approves: limits}
	}
	require.True(t, member("a", "b").MayApprove("sales", "crm"))
	require.False(t, member("a", "b", "d").MayApprove("sales", "billing"))
	require.True(t, member("a", "c").MayApprove("sales", "billing"))
	require.False(t, member("d").MayApprove("sales", "crm"))
}
