package server_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testcluster"
)

// awaitQuarantine waits until the node's metrics report the reason, and checks that it is not ready.
func awaitQuarantine(t *testing.T, n *testcluster.Node, reason string) {
	t.Helper()
	get := func(path string) string {
		response, err := http.Get("http://" + n.Config().Ops.Listen + path)
		if err != nil {
			return ""
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return string(body)
	}
	eventually(t, "the metric reports "+reason, func() bool {
		return strings.Contains(get("/metrics"), `deputy_lease_missing{reason="`+reason+`"} 1`)
	})
	require.Contains(t, get("/readyz"), "deputy cluster remove "+n.ID)
}

func TestAMemberWithAnotherStateWithdraws(t *testing.T) {
	t.Parallel()
	for role, offset := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			c := testcluster.New(t, 3)
			c.AwaitVoters(3)
			f := seed(t, c)
			victim := (c.Leader() + offset) % 3
			intact := []int{(victim + 1) % 3, (victim + 2) % 3}
			_, err := c.Client(victim).CreatePrincipal(t.Context(), wire.PrincipalRequest{ID: "user@example.com"})
			require.NoError(t, err)

			var load sync.WaitGroup
			loading, stop := context.WithCancel(t.Context())
			defer load.Wait()
			defer stop()
			writer := c.Client(intact...)
			load.Go(func() {
				for i := 0; loading.Err() == nil; i++ {
					_, _ = writer.CreatePrincipal(loading, wire.PrincipalRequest{ID: fmt.Sprintf("user%d@example.com", i)})
				}
			})

			// With this fault in its memory, the node revokes another generation than the others do.
			row, _ := c.Node(victim).View().Principal("user@example.com")
			row.Generation += 1 << 30
			require.NoError(t, c.Node(c.Leader()).Commit(t.Context(), fsm.KillPrincipal{ID: row.ID}))
			began := time.Now()
			awaitQuarantine(t, c.Node(victim), cluster.LossDiverged)
			t.Logf("detected after %s", time.Since(began))
			stop()

			_, err = c.Hasty(victim).Settings(t.Context())
			require.True(t, isStatus(err, 503), "it serves no read from a wrong state: %v", err)
			nodes, err := c.Client(intact...).Status(t.Context())
			require.NoError(t, err)
			require.False(t, nodes.Items[victim].Fresh)
			require.Contains(t, nodes.Items[victim].Detail, "principals, revocations at index")
			eventually(t, "it no longer counts as alive", func() bool { return len(c.Node(intact[0]).Alive()) == 2 })
			for _, i := range intact {
				mint(t, c, i, f)
			}
			eventually(t, "the remedy works", func() bool {
				_, err := c.Client(intact...).RemoveMember(t.Context(), c.Node(victim).ID, "damaged")
				return err == nil
			})
		})
	}
}

func TestANodeOnAnOldCopyOfItsFolderNeitherVotesNorAnswers(t *testing.T) {
	t.Parallel()
	c := testcluster.New(t, 3)
	c.AwaitVoters(3)
	folder := c.Node(2).Config().DataDir
	c.Stop(2)
	require.NoError(t, exec.Command("cp", "-a", folder, folder+".old").Run())
	c.Restart(2)
	seed(t, c)
	c.StopAll() // what the others know must survive their restart
	require.NoError(t, os.RemoveAll(folder))
	require.NoError(t, os.Rename(folder+".old", folder))

	started := make([]chan error, 3)
	start := func(i int) {
		started[i] = make(chan error, 1)
		go func() { started[i] <- c.TryRestart(i) }()
	}
	copied := *c.Node(2)
	start(2)
	start(0)
	awaitQuarantine(t, &copied, cluster.LossOutdated)
	require.Never(t, func() bool { return len(started[0]) > 0 }, 3*time.Second, 50*time.Millisecond, "its vote would make a majority")

	start(1)
	require.NoError(t, <-started[0])
	require.NoError(t, <-started[1])
	_, err := c.Client(0, 1).RemoveMember(t.Context(), copied.ID, "old copy")
	require.NoError(t, err)
	require.Equal(t, identity.CodeMemberRemoved, identity.CodeOf(<-started[2]))
}
