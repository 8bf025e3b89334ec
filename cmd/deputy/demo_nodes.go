package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/deputy-id/deputy/client"
)

// demoNode is one node of the demo.
type demoNode struct {
	demoChild
	client *client.Client // calls only this node
}

// Offsets of a node's ports from its public port.
const (
	publicOffset  = 0
	clusterOffset = 10
	opsOffset     = 20
	gossipOffset  = 30
)

func newDemoNode(dir string, number, basePort int) *demoNode {
	id := "n" + strconv.Itoa(number)
	n := &demoNode{demoChild: demoChild{
		id: id, title: "node " + id, dir: filepath.Join(dir, id), port: basePort + number,
		purposes: map[int]string{publicOffset: "public", clusterOffset: "cluster", opsOffset: "ops", gossipOffset: "gossip"},
	}}
	n.args = []string{"server", "--config", n.path("deputy.yaml"), "--demo-sign-in"}
	return n
}

// configure writes the node's configuration file, as an operator would.
func (n *demoNode) configure(all []*demoNode) error {
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return err
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "# Written by `deputy demo` at every run.\nnode_id: %s\ndata_dir: %q\n", n.id, n.path("data"))
	if n == all[0] {
		fmt.Fprintf(&b, "bootstrap: true\nroot_token_file: %q\n", n.path("root-token"))
		fmt.Fprintf(&b, "issuer: %s\nexternal_urls:\n", n.url())
		for _, other := range all[1:] {
			fmt.Fprintf(&b, "  - %s\n", other.url())
		}
	} else {
		fmt.Fprintf(&b, "join_token_file: %q\n", n.path("join-token"))
	}
	fmt.Fprintf(&b, "public:\n  listen: %s\n  url: %s\ncluster:\n  listen: %s\ngossip:\n  listen: %s\nops:\n  listen: %s\n",
		n.address(publicOffset), n.url(), n.address(clusterOffset), n.address(gossipOffset), n.address(opsOffset))
	return os.WriteFile(n.path("deputy.yaml"), b.Bytes(), 0o600)
}
