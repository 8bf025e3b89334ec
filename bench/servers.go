package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const (
	// MaxOwnNodes bounds the nodes that a run starts: they share one machine.
	MaxOwnNodes = 9

	selfID       = "bench"
	joinSeconds  = 300              // lifetime of a join token
	logTail      = 2 << 10          // bytes of a node's log in an error message
	readyTimeout = 15 * time.Minute // of a restart, which is slow with a large store
)

// Remote names nodes that are already running.
type Remote struct {
	Client *client.Client // with role admin
	Token  string         // the client's API token, for the requests of the load
	Trust  *tls.Config    // for https; nil uses the system's authorities
	Ops    []string       // ops listeners, in the order of the client's addresses
}

// setup describes a testbed. It selects remote nodes, a cluster on disk, or by default one node in memory.
type setup struct {
	Host
	remote Remote
	count  int                 // nodes with a data folder
	folder string              // parent of the data folders; "" is the system's temporary folder
	secure bool                // the nodes serve TLS
	cpus   [][]int             // of the first nodes; the others are not pinned
	pinned bool                // the first node and the ceilings share one core, and everything else uses the others
	alg    identity.SigningAlg // of the fixture's tokens; "" means EdDSA
}

// servers are the nodes under load.
type servers struct {
	setup
	Remote
	nodes []load.Node // those present at the start
	own   []*ownNode  // all that the run ever started
	dir   string      // holds their data and logs
}

// ownNode is a node in a child process.
type ownNode struct {
	*process
	spec nodeSpec
	cpus []int
	api  *client.Client // reaches only this node
}

// startServers starts the nodes, unless they are remote, and returns when the voters are in place.
func startServers(ctx context.Context, o setup) (*servers, error) {
	s := &servers{setup: o, Remote: o.remote}
	if s.Client == nil {
		s.Remote = Remote{} // own nodes bring their own ops listeners and certificate
		if err := s.startOwn(ctx); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	for i, address := range s.Client.Addresses() {
		u, err := url.Parse(address)
		if err != nil || u.Port() == "" || u.Path != "" {
			return nil, fmt.Errorf("node %q is not a base URL with a port, such as http://127.0.0.1:8401", address)
		}
		node := load.Node{Name: u.Host, Address: u.Host}
		if u.Scheme == "https" {
			node.TLS = cmp.Or(s.Trust, &tls.Config{MinVersion: tls.VersionTLS12})
		}
		if i > 0 && (node.TLS == nil) != (s.nodes[0].TLS == nil) {
			return nil, errors.New("some nodes use http and some https; use one scheme for all")
		}
		if s.own != nil {
			node.Name = s.own[i].spec.ID
		}
		s.nodes = append(s.nodes, node)
	}
	return s, nil
}

func (s *servers) startOwn(ctx context.Context) (err error) {
	if s.dir, err = os.MkdirTemp(s.folder, "deputy-bench-"); err != nil {
		return fmt.Errorf("creating a folder for the nodes: %w", err)
	}
	if s.secure {
		if s.Trust, err = writeCertificate(s.dir); err != nil {
			return fmt.Errorf("creating a certificate for the nodes: %w", err)
		}
	}
	var addresses []string
	for range max(1, s.count) {
		n, err := s.add(ctx)
		if err != nil {
			return err
		}
		addresses = append(addresses, n.spec.Listen.Public)
		s.Ops = append(s.Ops, n.spec.Listen.Ops)
	}
	if s.Client, err = s.clientOf(addresses...); err != nil {
		return err
	}
	voters := min((len(s.own)-1)|1, 5) // an odd number
	return await(ctx, fmt.Sprintf("%d voters", voters), func(ctx context.Context) bool {
		members, err := s.Client.Members(ctx)
		return err == nil && len(slices.DeleteFunc(members.Items, func(m wire.Member) bool { return m.Suffrage != "voter" })) == voters
	})
}

// add starts a new node. The first creates the cluster, and the others join it.
func (s *servers) add(ctx context.Context) (*ownNode, error) {
	n := &ownNode{spec: nodeSpec{ID: selfID, Bootstrap: s.own == nil}}
	if s.count > 0 {
		n.spec.ID = fmt.Sprintf("bench-%d", len(s.own)+1)
		n.spec.DataDir = filepath.Join(s.dir, n.spec.ID)
	}
	if s.secure {
		n.spec.TLSCert, n.spec.TLSKey = filepath.Join(s.dir, certificateFile), filepath.Join(s.dir, keyFile)
	}
	if len(s.own) < len(s.cpus) {
		n.cpus = s.cpus[len(s.own)]
	}
	if !n.spec.Bootstrap {
		token, err := s.own[0].api.CreateJoinToken(ctx, wire.JoinTokenRequest{Duration: joinSeconds})
		if err != nil {
			return nil, fmt.Errorf("creating a join token: %w", err)
		}
		n.spec.JoinToken = token.Token
	}
	err := s.launch(ctx, n, startTimeout)
	if n.process != nil {
		s.own = append(s.own, n)
	}
	return n, err
}

// launch starts the node's process and returns when it serves. A restarted node keeps its addresses.
func (s *servers) launch(ctx context.Context, n *ownNode, timeout time.Duration) error {
	log, err := os.Create(filepath.Join(s.dir, n.spec.ID+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	host, command := s.Host, "self-server"
	if n.spec.DataDir != "" { // the warnings of a cluster under faults would flood the terminal
		host.Stderr, command = log, "node-server"
	}
	p, err := host.start(ctx, child{args: []string{command}, spec: n.spec, cpus: n.cpus, timeout: timeout}, &n.spec.Listen)
	if err != nil {
		text, _ := os.ReadFile(log.Name()) // only for the message
		return fmt.Errorf("node %s: %w\n%s", n.spec.ID, err, text[max(0, len(text)-logTail):])
	}
	n.process, n.spec.Bootstrap, n.spec.JoinToken = p, false, ""
	if s.Token == "" {
		s.Token = n.spec.Listen.Token
	}
	n.api, err = s.clientOf(n.spec.Listen.Public)
	return err
}

func (s *servers) clientOf(addresses ...string) (*client.Client, error) {
	o := client.Options{Addresses: addresses, Token: s.Token, UserAgent: "deputy-bench"}
	if s.Trust != nil {
		o.Transport = &http.Transport{TLSClientConfig: s.Trust}
	}
	return client.New(o)
}

// leader returns the index of the own node that leads.
func (s *servers) leader(ctx context.Context) (index int, err error) {
	err = await(ctx, "a leader", func(ctx context.Context) bool {
		index = slices.IndexFunc(s.own, func(n *ownNode) bool {
			if !n.running() {
				return false
			}
			state, err := n.api.Freshness(ctx)
			return err == nil && state.Leader
		})
		return index >= 0
	})
	return index, err
}

// close ends the own nodes and removes their data.
func (s *servers) close() error {
	for _, n := range s.own {
		if n.spec.DataDir == "" {
			n.stop() // a node in memory removes its own temporary files
		} else {
			n.kill()
		}
	}
	return os.RemoveAll(s.dir)
}

// hostOf returns host:port of a base URL.
func hostOf(base string) string {
	_, host, _ := strings.Cut(base, "://")
	return host
}
