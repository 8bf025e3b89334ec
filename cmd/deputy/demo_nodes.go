package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/deputy-id/deputy/client"
)

// demoNode is one node of the demo: a process with its own folder and ports.
type demoNode struct {
	id     string
	dir    string
	port   int            // the public port
	client *client.Client // calls only this node

	command   *exec.Cmd
	terminate func()          // sends SIGTERM, and SIGKILL after childTimeout
	exited    context.Context // ends when the process has exited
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
	return &demoNode{id: id, dir: filepath.Join(dir, id), port: basePort + number}
}

func (n *demoNode) address(offset int) string { return "127.0.0.1:" + strconv.Itoa(n.port+offset) }
func (n *demoNode) url() string               { return "http://" + n.address(publicOffset) }
func (n *demoNode) path(name string) string   { return filepath.Join(n.dir, name) }
func (n *demoNode) running() bool             { return n.exited != nil && n.exited.Err() == nil }

// has reports whether the node's folder contains the named entry.
func (n *demoNode) has(name string) bool {
	_, err := os.Stat(n.path(name))
	return err == nil
}

// checkPorts returns the first port that the node could not listen on, and the reason.
func (n *demoNode) checkPorts() (port int, err error) {
	purposes := map[int]string{publicOffset: "public", clusterOffset: "cluster", opsOffset: "ops", gossipOffset: "gossip"}
	for _, offset := range slices.Sorted(maps.Keys(purposes)) {
		var l io.Closer
		if l, err = net.Listen("tcp", n.address(offset)); err == nil && offset == gossipOffset { // gossip also uses UDP
			l.Close()
			l, err = net.ListenPacket("udp", n.address(offset))
		}
		if err != nil {
			return n.port + offset, fmt.Errorf("port %d, the %s port of %s, is unavailable: %w", n.port+offset, purposes[offset], n.id, err)
		}
		l.Close()
	}
	return 0, nil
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

// maxLog is the size above which start rotates a log. It keeps one old log.
const maxLog = 16 << 20

// start runs the node as a child process. If an essential node exits unexpectedly, the demo ends.
func (n *demoNode) start(d *demo, essential bool) error {
	logPath := n.path("log")
	if info, err := os.Stat(logPath); err == nil && info.Size() > maxLog {
		if err := os.Rename(logPath, logPath+".old"); err != nil {
			return err
		}
	}
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own descriptor
	self, err := os.Executable()
	if err != nil {
		return err
	}
	var wanted context.Context
	wanted, n.terminate = context.WithCancel(context.Background())
	command := exec.CommandContext(wanted, self, "server", "--config", n.path("deputy.yaml"))
	command.Stdout, command.Stderr = log, log
	command.SysProcAttr = childAttributes()
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	command.WaitDelay = childTimeout
	if err := command.Start(); err != nil {
		return fmt.Errorf("starting %s: %w", n.id, err)
	}
	exited, markExited := context.WithCancel(context.Background())
	n.command, n.exited = command, exited
	go func() {
		_ = command.Wait() // ProcessState has the result
		markExited()
		if essential && wanted.Err() == nil {
			d.cancel(&nodeDiedError{node: n.id, how: command.ProcessState.String(), log: logPath, tail: tail(logPath)})
		}
	}()
	return nil
}

// nodeDiedError reports that a node exited unexpectedly. It includes the end of the node's log.
type nodeDiedError struct {
	node, how, log, tail string
}

func (e *nodeDiedError) Error() string {
	return fmt.Sprintf("node %s exited unexpectedly (%s); the other nodes were stopped", e.node, e.how)
}

const (
	tailBytes = 8 << 10
	tailLines = 15
)

// tail returns the last lines of a log, or the error that prevented reading them.
func tail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	_, _ = f.Seek(-tailBytes, io.SeekEnd) // fails for a shorter file, which is then read from its start
	text, err := io.ReadAll(io.LimitReader(f, tailBytes))
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-tailLines):], "\n")
}

// readiness is the response of /readyz.
type readiness struct {
	Ready  bool   `json:"ready"`
	Reason string `json:"reason"`
}

const reasonDraining = "draining"

// awaitStarted waits until the node is ready, or would be if it were not draining.
func (n *demoNode) awaitStarted(ctx context.Context) error {
	return n.await(ctx, func() bool {
		r := n.probe()
		return r.Ready || r.Reason == reasonDraining
	})
}

// await polls a condition until it holds, the node exits, or readyTimeout passes.
func (n *demoNode) await(ctx context.Context, condition func() bool) error {
	deadline := time.After(readyTimeout)
	for !condition() {
		select {
		case <-time.After(pollInterval):
		case <-deadline:
			return fmt.Errorf("node %s was not ready within %s; see %s", n.id, readyTimeout, n.path("log"))
		case <-n.exited.Done():
			return fmt.Errorf("node %s exited before it was ready; see %s", n.id, n.path("log"))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// probe reads /readyz. A node without a readable response is not ready.
func (n *demoNode) probe() (r readiness) {
	response, err := (&http.Client{Timeout: 2 * time.Second}).Get("http://" + n.address(opsOffset) + "/readyz")
	if err != nil {
		return readiness{}
	}
	defer response.Body.Close()
	if json.NewDecoder(io.LimitReader(response.Body, 1<<16)).Decode(&r) != nil {
		return readiness{}
	}
	return r
}
