package console

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func TestApplicationAccessDoesNotReportUnreadDelegationsAsNone(t *testing.T) {
	person := wire.ScopeSource{Kind: wire.FromDelegation, PrincipalID: "user@example.com"}
	for _, truncated := range []bool{false, true} {
		var row applicationAgent
		row.fill(&wire.Access{Status: identity.StatusActive, Truncated: truncated, Scopes: []wire.ScopeAccess{
			{Scope: "bank.read", Usable: true, From: []wire.ScopeSource{person, person}}, {Scope: "bank.write"}, {Scope: "mail.send"},
		}}, "bank.read bank.write")
		require.Len(t, row.Scopes, 2)
		require.Equal(t, []string{"user@example.com"}, row.Scopes[0].People)
		require.Equal(t, truncated, row.Scopes[0].MorePeople)
		require.Equal(t, truncated, row.Scopes[1].Unknown)
	}
}
