package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/receipt"
)

func TestOnlyARegisteredGatewayGetsLeases(t *testing.T) {
	const instance, path = "0123456789abcdef", "/api/v1/gateways"
	const process = path + "/" + instance
	l := newLent(t)
	for _, name := range []string{"own", "other"} {
		l.g.addToken(t, "dpt_"+name, identity.APIToken{Name: name, Roles: []identity.Role{identity.RoleGateway}, Applications: []string{"gmail", "later"}})
	}
	n, own, other := l.n, token("dpt_own"), token("dpt_other")
	registration := wire.GatewayRegistration{Instance: instance, Name: "Laptop.local", Applications: []string{"gmail", "later"}}

	require.Equal(t, 404, n.send("POST", process+"/lease", "{}", own).Status)
	require.Equal(t, 403, n.send("POST", path, wire.GatewayRegistration{Instance: instance, Name: "g", Applications: []string{"zendesk"}}, own).Status)
	registered := ok[wire.Change](n.send("POST", path, registration, own), 200)
	lease := ok[wire.GatewayLease](n.send("POST", process+"/lease", `{"open_calls":2,"sequence":3}`, own), 200)
	require.Positive(t, lease.ValidFor)
	require.Equal(t, registered.Index, lease.Applied)
	require.EqualValues(t, 3, lease.Sequence)
	require.Len(t, lease.Applications, 1)
	require.Contains(t, lease.Applications[0].Scopes, "gmail.read")
	require.EqualValues(t, 2, ok[[]wire.Gateway](n.send("GET", path, nil), 200)[0].OpenCalls)

	require.Equal(t, 403, n.send("GET", leasePath, nil, own).Status, "no fence would know this lease")
	require.Equal(t, 403, n.send("HEAD", streamPath, nil, own).Status, "handles contain names")
	require.Equal(t, 403, n.send("POST", path, registration, other).Status)
	require.Equal(t, 403, n.send("POST", process+"/lease", "{}", other).Status)
	require.Equal(t, 403, n.send("DELETE", process, nil).Status, "even an admin cannot promise that a process has ended")

	ok[wire.Change](n.send("POST", process+"/forget", nil), 200)
	require.Equal(t, 404, n.send("POST", process+"/lease", "{}", own).Status)
	require.Empty(t, ok[[]wire.Gateway](n.send("GET", path, nil), 200))

	require.Contains(t, string(n.send("POST", process+"/lease", `{"acknowledged":-1}`, own).Body), "must not be negative")
	for pointer, body := range map[string]any{
		"/instance":       wire.GatewayRegistration{Instance: "short", Name: "g", Applications: []string{"gmail"}},
		"/name":           wire.GatewayRegistration{Instance: instance, Name: "g\n", Applications: []string{"gmail"}},
		"/applications":   wire.GatewayRegistration{Instance: instance, Name: "g", Applications: []string{}},
		"/applications/0": wire.GatewayRegistration{Instance: instance, Name: "g", Applications: []string{"*"}},
		"/replaces/0":     wire.GatewayRegistration{Instance: instance, Name: "g", Applications: []string{"gmail"}, Replaces: []string{strings.Repeat("a", 65)}},
		"/open_calls":     wire.GatewayCheckIn{Open: -1},
		"/ended":          wire.GatewayCheckIn{Ended: make([]wire.EndedCalls, wire.MaxEndedCalls+1)},
		"/ended/0":        wire.GatewayCheckIn{Ended: []wire.EndedCalls{{Handle: "ses_1", CallCounts: wire.CallCounts{Unknown: -1}}}},
	} {
		target := path
		if _, checkIn := body.(wire.GatewayCheckIn); checkIn {
			target = process + "/lease"
		}
		require.Contains(t, string(n.send("POST", target, body, own).Body), pointer+`"`)
	}
}

func TestAFenceAsksGatewaysToCheckIn(t *testing.T) {
	l := newLent(t)
	f := l.n.follow("", with(wire.HeaderHandles, "hashed"))
	index := f.synced().id
	_, err := l.n.api.Gateways.(*receipt.Tracker).Report(t.Context(), receipt.Query{Index: index})
	require.NoError(t, err)
	f.await("a check-in event", func() bool {
		return slices.ContainsFunc(f.events, func(e sent) bool { return e.name == wire.EventCheckIn && e.data.Index == index && e.id == 0 })
	})
}
