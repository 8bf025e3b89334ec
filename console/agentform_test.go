package console

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

func TestAgentFormsNameTheWrongField(t *testing.T) {
	for query, field := range map[string]string{
		"labels=tier": "labels", "labels=a=1%0Aa=2": "labels", `default_scopes=a"b`: "default_scopes",
		"max_session_duration_seconds=1h": "max_session_duration_seconds",
		"kind=keys":                       "jwks", "kind=workload": "subject", "jwks={": "jwks",
		"expires_at=tomorrow": "expires_at", "expires_at=1970-01-01": "expires_at",
	} {
		form, err := url.ParseQuery(query)
		require.NoError(t, err)
		if _, err = agentPatch(&wire.Agent{}, form); err == nil {
			_, err = agentCredentialRequest(form)
		}
		var problem *web.Problem
		require.ErrorAs(t, err, &problem, query)
		require.Equal(t, "/"+field, problem.Fields[0].Pointer, query)
	}
}
