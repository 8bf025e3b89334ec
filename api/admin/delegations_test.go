package admin

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// TestEachFieldOfADelegationIsWrittenByHand fails for whoever adds one.
func TestEachFieldOfADelegationIsWrittenByHand(t *testing.T) {
	require.Equal(t, 14, reflect.TypeFor[wire.Delegation]().NumField(), "write it in appendDelegation, and draw it here")
}

// TestADelegationIsWrittenAsTheEncoderWouldWriteIt, byte for byte.
func TestADelegationIsWrittenAsTheEncoderWouldWriteIt(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		text := rapid.OneOf(rapid.Just(""), rapid.String(), rapid.StringMatching(`[ -~]{0,40}`), rapid.SampledFrom([]string{"a\xffb", "\u2028", "<&>", "\x7f", "é"}))
		instant := rapid.Map(rapid.OneOf(rapid.Just(int64(0)), rapid.Int64Range(0, 253_402_300_799_999)), func(ms int64) identity.Instant { return identity.Instant(ms) })
		names := rapid.SliceOfN(rapid.StringMatching(`[!#-\[\]-~]{1,12}`), 0, 5).Draw(rt, "scopes")
		scopes, err := identity.NewScopes(names)
		require.NoError(rt, err)
		d := wire.Delegation{
			ID: text.Draw(rt, "id"), PrincipalID: text.Draw(rt, "principal"), AgentID: text.Draw(rt, "agent"), Scopes: scopes,
			Status: identity.DelegationStatus(text.Draw(rt, "status")), Expired: rapid.Bool().Draw(rt, "expired"),
			ExpiresAt: instant.Draw(rt, "expires"), Reason: text.Draw(rt, "reason"), Origin: text.Draw(rt, "origin"), CreatedBy: text.Draw(rt, "created by"),
			MaxHops: rapid.Int64().Draw(rt, "hops"), CreatedAt: instant.Draw(rt, "created"), WithdrawnAt: instant.Draw(rt, "withdrawn"),
			Revision: rapid.Uint64().Draw(rt, "revision"),
		}
		require.Equal(rt, string(api.EncodeJSON(&d)), string(appendDelegation(nil, &d)))
	})
	room := make([]byte, 0, 1<<10)
	d := wire.Delegation{ID: "dlg_1", Scopes: "a b", Status: identity.DelegationActive, ExpiresAt: 1, CreatedAt: 1}
	require.Zero(t, testing.AllocsPerRun(100, func() { room = appendDelegation(room[:0], &d) }))
}

func BenchmarkEncodeDelegation(b *testing.B) {
	d := wire.Delegation{ID: "dlg_1", Scopes: "mail:read mail:send", CreatedAt: 1_800_000_000_123, ExpiresAt: 1_800_003_600_123}
	var text []byte
	for b.Loop() {
		text = appendDelegation(text[:0], &d)
	}
}
