package faults

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testcluster"
)

// The parts share one cluster. Stops come last, because fences allow for the default lease during the first leaseMemory.
func TestGatewaysKeepTheirPromises(t *testing.T) {
	needsFaults(t)
	t.Parallel() // with the wait for an expired join token
	s := newSite(t)
	t.Run("healthy", s.testStopLatency)
	testGrace := s.beginGrace(t)
	t.Run("at most once", s.testAtMostOnce)
	t.Run("grace", testGrace)
	t.Run("stops", s.testStops)
}

// site is three nodes and three gateways, each a real process, in front of one tool.
type site struct {
	*fleet
	full     bool // DEPUTY_GATEWAY_FAULTS=full
	random   *rand.Rand
	links    linkedGround
	gateways []*gateway
	tool     *recorder
	admin    *client.Client
	ledger   client.Credentials
	agents   int  // created so far
	byNode   bool // a policy makes nodes decide the calls
}

// linkedGround is loopback with a link in front of each node.
type linkedGround map[*node]*testcluster.Link

func (g linkedGround) place(t *testing.T, n *node) {
	loopback{}.place(t, n)
	g[n], n.advertisedCluster, n.advertisedGossip = testcluster.NewLink(t, n.cluster, n.gossip)
}

type gateway struct {
	*node
	link *testcluster.Link // to all nodes
}

func newSite(t *testing.T) *site {
	s := &site{full: os.Getenv("DEPUTY_GATEWAY_FAULTS") == "full", random: dice(t), links: linkedGround{}, tool: newRecorder(t)}
	s.fleet = newFleetOn(t, s.links, 1)
	setLease(t, s.nodes[0].asker(t), s.token, shortLease)
	s.join(t)
	s.join(t)
	s.waitVoters(t, 3)
	s.ledger, s.admin = s.cast(t).application, s.client(t)
	for i := range s.nodes {
		s.gateways = append(s.gateways, s.newGateway(t, i))
	}
	s.awaitHealthy(t)
	return s
}

const gatewayConfig = `
name: %s
listen: %s
ops: {listen: %s}
cluster: {addresses: [%s], token_file: %[5]s/token}
spool: {dir: %[5]s/spool}
routes:
  - {path: /mcp, kind: mcp, upstream: "%[6]s/mcp", application: ledger, tools: {"*": %[7]s}}
  - {path: /http, kind: http, upstream: "%[6]s/http", application: ledger, operations: {"GET /{call}": %[7]s, "POST /{call}": %[7]s}}
`

// newGateway starts a gateway that begins at the i-th node.
func (s *site) newGateway(t *testing.T, i int) *gateway {
	n := newNode(t, loopback{}, fmt.Sprint("g", i+1), s.dir)
	n.command = "gateway"
	link, addresses := testcluster.NewRelay(t, s.nodes[i%3].public, s.nodes[(i+1)%3].public, s.nodes[(i+2)%3].public)
	token, err := s.admin.CreateAPIToken(within(t, requestWait),
		wire.APITokenRequest{Name: n.id, Roles: []identity.Role{identity.RoleGateway}, Applications: []string{"ledger"}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(n.dir, "token"), []byte(token.Token), 0o600))
	config := fmt.Appendf(nil, gatewayConfig, n.id, n.public, n.ops, strings.Join(addresses, ", "), n.dir, s.tool.server.URL, scope)
	require.NoError(t, os.WriteFile(n.configFile(), config, 0o600))
	n.launch(t)
	return &gateway{n, link}
}

func (s *site) awaitHealthy(t *testing.T) {
	t.Helper()
	for _, n := range s.nodes {
		eventually(t, readyWait, n.id+" to be ready", func() error {
			if n.ended() { // a long pause inside a log write looks like a stalled disk; a supervisor would restart the node
				require.Contains(t, n.end(t, stopWait), "the disk is stalled")
				n.launch(t)
			}
			return n.ready()
		})
	}
	for _, g := range s.gateways {
		eventually(t, readyWait, g.id+" to be ready", func() error {
			require.False(t, g.ended(), "%s has ended", g.id)
			response, err := (&http.Client{Timeout: requestWait}).Get("http://" + g.ops + "/readyz")
			if err != nil {
				return err
			}
			defer response.Body.Close()
			return errorUnless(response.StatusCode == http.StatusOK, "status %d", response.StatusCode)
		})
	}
}

// size chooses between the sizes of `make faults` and `make gateway-faults`.
func (s *site) size(brief, full int) int {
	if s.full {
		return full
	}
	return brief
}

// newAgent starts a session of a new agent. The kinds of stop take turns.
func (s *site) newAgent(t *testing.T) *subject {
	s.agents++
	kind := []stopKind{stopAgent, stopSession, stopDelegation}[s.agents%3]
	return newSubject(t, s.admin, s.ledger, kind, fmt.Sprint("agent-", s.agents), s.admin)
}

// decideByNode adds or removes a policy that applies to every call and forbids none.
func (s *site) decideByNode(t *testing.T, on bool) {
	const id, text = "suspects", `forbid (principal is Agent, action == Action::"CallTool", resource) when { principal.hasTag("suspect") };`
	var err error
	switch {
	case on == s.byNode:
	case on:
		_, err = s.admin.CreatePolicy(within(t, requestWait), wire.PolicyRequest{ID: id, Text: text, Mode: "enforce"}, client.Fenced(25*time.Second))
	default:
		_, err = s.admin.DeletePolicy(within(t, requestWait), id, 0, client.Fenced(25*time.Second))
	}
	require.NoError(t, err)
	s.byNode = on
}

func errorUnless(holds bool, format string, arguments ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, arguments...)
}
