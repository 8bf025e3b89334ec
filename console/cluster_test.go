package console

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/login"
	"github.com/deputy-id/deputy/web"
)

func TestNodeConditionNamesTheMostSeriousFinding(t *testing.T) {
	now := time.Now()
	expiring := func(left time.Duration) *[]wire.Certificate {
		return &[]wire.Certificate{{Setting: "public.tls_cert", ExpiresAt: identity.InstantOf(now.Add(left))}}
	}
	for want, status := range map[string]wire.NodeStatus{
		"good Healthy":     {Fresh: true, Certificates: expiring(1000 * time.Hour)},
		"bad No response":  {Error: "timeout"},
		"bad No lease":     {Draining: true},
		"bad Certificate":  {Fresh: true, Certificates: expiring(-time.Hour)},
		"warn Certificate": {Fresh: true, Certificates: expiring(time.Hour)},
		"warn Low disk":    {Fresh: true, DiskFreeBytes: 1 << 29},
		"warn Clock":       {Fresh: true, ClockOffsetMilliseconds: -900},
	} {
		status.ID, status.Leader = "n1", true
		h := assessCluster([]wire.Member{{ID: "n1", State: wire.MemberAlive, Suffrage: "voter"}}, []wire.NodeStatus{status}, now)
		require.Equal(t, want, h.Nodes[0].Tone+" "+h.Nodes[0].Condition)
		require.Equal(t, status.Fresh, h.Leader == "n1", want)
	}
}

// clusterResponses is an API that responds by the last segment of the path.
type clusterResponses map[string]any

func (c clusterResponses) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	err := json.NewEncoder(w).Encode(c[path.Base(r.URL.Path)])
	return w.Result(), err
}

// Signing in needs the newest format, so no real cluster can show this page during an upgrade yet.
func TestUpgradeIsOfferedOnceEveryNodeReadsTheFormat(t *testing.T) {
	const origin = "http://127.0.0.1"
	site := web.New(web.Options{NodeID: "n1", Clock: time.Now, Logger: slog.Default()}, Section(), login.Section())
	show := func(method string, second wire.NodeStatus) string {
		second.ID = "n2"
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, origin+"/console/cluster/upgrade", nil)
		r.Header = http.Header{"Origin": {origin}, "Cookie": {"deputy-local-sign-in=secret"}}
		site.Serve(w, r, clusterResponses{
			"me":             wire.Me{Roles: []wire.HeldRole{{Role: identity.RoleAdmin}}},
			"members":        []wire.Member{{ID: "n1"}, {ID: "n2"}},
			"status":         []wire.NodeStatus{{ID: "n1", Format: 2, NewestFormat: 3}, second},
			"finish-upgrade": wire.Change{Warnings: &[]string{"a scope has no owner"}},
		}, []string{origin})
		require.Equal(t, http.StatusOK, w.Code, w.Body.String())
		return w.Body.String()
	}
	for _, blocker := range []wire.NodeStatus{{Error: "timeout"}, {Format: 2, NewestFormat: 2}} {
		page := show(http.MethodGet, blocker)
		require.Contains(t, page, "<code>n2</code>")
		require.NotContains(t, page, "Switch to format")
	}
	ready := wire.NodeStatus{Format: 2, NewestFormat: 3}
	require.Contains(t, show(http.MethodGet, ready), "Switch to format 3")
	require.Contains(t, show(http.MethodPost, ready), "A scope has no owner.")
}
