package api

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// TestALaterCommandWaitsForTheEndOfTheUpgrade: a node of the version before would halt at its log entry.
func TestALaterCommandWaitsForTheEndOfTheUpgrade(t *testing.T) {
	t.Parallel()
	g := newUpgradedGroup(t, 2)
	g.allMembers(t)
	made := ok[wire.JoinToken](g.nodes[0].send("POST", "/api/v1/cluster/join-tokens", nil), 201)
	path := "/api/v1/cluster/join-tokens/" + made.ID

	g.nodes[1].cluster.older = true
	before := g.index
	for _, n := range g.nodes { // also at the one that would forward it to a leader which doesn't know the route
		require.Equal(t, 503, n.send("DELETE", path, nil).refused(identity.CodeUpgradeUnderWay).Status)
		p := n.send("POST", "/api/v1/cluster/finish-upgrade", nil).refused(identity.CodeUpgradeUnderWay)
		require.Contains(t, p.Detail, "n2 runs a version that reads formats up to 1")
		require.NotContains(t, p.Detail, "n1 runs")
	}
	require.Equal(t, before, g.index, "nothing of it reached the log")

	g.nodes[1].cluster.older = false
	ok[wire.Change](g.nodes[1].send("POST", "/api/v1/cluster/finish-upgrade", nil), 200)
	require.Equal(t, fsm.LatestFormat, g.nodes[1].fsm.View().Format())
	ok[wire.Change](g.nodes[1].send("DELETE", path, nil), 200)
	for _, left := range ok[[]wire.JoinTokenInfo](g.nodes[1].send("GET", "/api/v1/cluster/join-tokens", nil), 200) {
		require.NotEqual(t, made.ID, left.ID)
	}
	ok[wire.Change](g.nodes[0].send("POST", "/api/v1/cluster/finish-upgrade", nil), 200) // again: it is finished
}

// TestAUsedLaterFieldIsFound in a request of any shape, and only where it is used.
func TestAUsedLaterFieldIsFound(t *testing.T) {
	type inner struct {
		Old string `json:"old"`
		New string `json:"new,omitempty" since:"3"`
	}
	type request struct {
		Old   string            `json:"old"`
		Inner *inner            `json:"inner,omitempty"`
		List  []inner           `json:"list,omitempty"`
		Free  map[string]string `json:"free,omitempty"`
		New   bool              `json:"new,omitempty" since:"2"`
	}
	require.True(t, hasLaterField(reflect.TypeFor[request]()))
	require.False(t, hasLaterField(reflect.TypeFor[wire.JoinTokenRequest]()))
	for body, want := range map[string]fsm.Format{
		`{"old":"x","inner":{"old":"x"},"free":{"new":"x"},"unknown":{"new":1}}`: 0,
		`{"new":false}`:                     2,
		`{"inner":{"new":"x"},"new":true}`:  3,
		`{"list":[{"old":"x"},{"new":""}]}`: 3,
		`{"list":"new"}`:                    0,
	} {
		value, err := decodeObject([]byte(body))
		require.NoError(t, err)
		require.Equal(t, want, fieldsNeed(reflect.TypeFor[request](), value), body)
	}
}
