package testgateway

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

// NeedApproval adds a policy that requires an approval for each call of an agent.
func NeedApproval(t testing.TB, admin *client.Client, agent string) {
	t.Helper()
	text := fmt.Sprintf(`@approval("required") forbid (principal == Agent::%q, action == Action::"CallTool", resource) unless { context.approval };`, agent)
	_, err := admin.CreatePolicy(t.Context(), wire.PolicyRequest{ID: "ask-" + agent, Text: text}, client.Fenced(Patience))
	require.NoError(t, err)
}

// Approve approves the call whose page a refusal names, and returns what the approver saw.
func Approve(t testing.TB, admin *client.Client, refusal string) string {
	t.Helper()
	page := regexp.MustCompile(`/console/approvals/(\w+)`).FindStringSubmatch(refusal)
	require.NotNil(t, page, refusal)
	pending, err := admin.Approval(t.Context(), page[1])
	require.NoError(t, err)
	_, err = admin.Approve(t.Context(), pending.ID, "")
	require.NoError(t, err)
	return pending.Arguments
}
