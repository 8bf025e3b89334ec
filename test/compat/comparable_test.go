package compat

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// A new slice or map in one of these types would stop programs with == from compiling.
func TestReleasedTypesStayComparable(t *testing.T) {
	for _, value := range []any{
		new(wire.Profile), new(wire.KillRequest), new(wire.ScopeSource), new(wire.ApprovalDecision), new(wire.ApprovalUse),
		new(wire.BackchannelRequest), new(wire.Backchannel), new(wire.AuditLink), new(wire.AuditNode), new(wire.AuditSink),
		new(wire.AuditEvent), new(wire.AuditReceipt), new(wire.AccessDecision), new(wire.AccessRequest), new(wire.AccessTask),
		new(wire.DecisionApproval), new(wire.DecisionError), new(wire.DecisionPoint), new(wire.Member), new(wire.JoinTokenRequest),
		new(wire.JoinToken), new(wire.RemovedMember), new(wire.TransferRequest), new(wire.Transfer), new(wire.DrainRequest),
		new(wire.Drain), new(wire.Change), new(wire.NodeStatus), new(wire.Restored), new(wire.DelegationRequest), new(wire.Delegation),
		new(wire.OAuthError), new(wire.TokenRequest), new(wire.ClientFields), new(wire.Token), new(wire.IntrospectionForm),
		new(wire.TokenForm), new(wire.Introspection), new(wire.Confirmation), new(wire.Actor), new(wire.JWK), new(wire.PolicyRequest),
		new(wire.PolicyModeRequest), new(wire.Policy), new(wire.PolicySummary), new(wire.Hits), new(wire.ScopeHits), new(wire.HitsNode),
		new(wire.ReplayRequest), new(wire.ReplayTally), new(wire.ReplayAgent), new(wire.ReplayScope), new(wire.ReplayPolicy),
		new(wire.ReplayRecord), new(wire.SessionNode), new(wire.Session), new(wire.RevocationRecord), new(wire.ExplainRequest),
		new(wire.HandleState), new(wire.SimulatedTool), new(wire.Refusal), new(wire.RuleOutcome), new(wire.PolicyOutcome),
		new(wire.FencedNode), new(wire.Denied), new(wire.RevokedHandle), new(wire.ValidatorLease), new(wire.Reason),
		new(identity.Revocation), new(identity.Delegation), new(identity.FieldError), new(identity.Policy), new(identity.Actor),
		new(client.ApprovalFilter), new(client.AuditFilter), new(client.DelegationFilter), new(client.Credentials), new(client.Failure),
		new(client.StreamEndError), new(client.Stopped), new(client.List), new(client.SessionFilter), new(client.ValidatorState),
		new(client.WatchOptions),
	} {
		require.True(t, reflect.TypeOf(value).Elem().Comparable(), "%T: put the new list behind a pointer", value)
	}
}
