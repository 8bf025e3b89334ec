package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/server"
	"github.com/deputy-id/deputy/test/testcluster"
)

func TestNodeIsNotReadyWhileItsDiskIsTooFullToMint(t *testing.T) {
	t.Parallel()
	free := &disks{free: map[string]uint64{}}
	c := testcluster.NewWith(t, 2, func(o *server.Options) { o.FreeBytes = free.of(o.Config.NodeID) })
	f := seed(t, c)
	token := mint(t, c, 1, f)
	free.set("n2", 100)
	eventually(t, "balancers send it nothing more", func() bool { status, _ := readiness(t, c, 1); return status == 503 })
	_, reason := readiness(t, c, 1)
	require.Contains(t, reason, "disk is nearly full")
	_, err := c.Hasty(1).MintToken(t.Context(), f.agent, client.TokenOptions{})
	require.True(t, isStatus(err, 503), "%v", err)
	require.True(t, active(t, c, 1, c.Index(), f, token), "it still checks")
	status, _ := readiness(t, c, 0)
	require.Equal(t, 200, status, "the other has room")

	free.set("n2", 1000)
	eventually(t, "ready again", func() bool { status, _ := readiness(t, c, 1); return status == 200 })
	mint(t, c, 1, f)
}

func TestNodeThatMintsWithoutRecordsIsReadyWithAFullDisk(t *testing.T) {
	t.Parallel()
	free := &disks{free: map[string]uint64{}}
	c := testcluster.NewWith(t, 1, func(o *server.Options) {
		o.FreeBytes = free.of(o.Config.NodeID)
		o.Config.Audit.Full = string(audit.FullDropAndCount)
	})
	f := seed(t, c)
	free.set("n1", 100)
	eventually(t, "ordinary writes are refused", func() bool {
		_, err := c.Client().CreatePrincipal(t.Context(), wire.PrincipalRequest{ID: "late@example.com"})
		return codeOf(err) == identity.CodeDiskFull
	})
	mint(t, c, 0, f)
	status, reason := readiness(t, c, 0)
	require.Equal(t, 200, status, reason)
}
