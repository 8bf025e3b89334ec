package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/privatefile"
)

// Bounds of the demonstration.
const (
	demoNodes        = 3
	readyTimeout     = 60 * time.Second // seconds on an idle machine; this is for a busy one
	pollInterval     = 50 * time.Millisecond
	childTimeout     = stopTimeout + 5*time.Second // a node's own bound, and a little
	maxBasePort      = 65535 - 33
	joinTokenSeconds = 5 * 60
)

func (a *app) demoCommand() *cobra.Command {
	d := demo{app: a}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run three nodes and a gateway on this machine and walk through an example",
		Long: `Run a cluster of three nodes, each a process with its own data folder, and walk through an example. The example
mints a session at one node, introspects it at the second and revokes it at the third. Then it kills an agent in the
middle of a call to an MCP server behind a gateway. It prints its commands so that you can copy them.
An example agent on port 8405 then asks for your consent in a browser. Any user of this machine can sign in as an admin.
Everything runs until Ctrl-C, and the next run uses the same data.

With --base-port 8400, the nodes listen on 127.0.0.1, ports 8401-8403 (public), 8411-8413 (cluster),
8421-8423 (metrics and health) and 8431-8433 (gossip). The gateway uses 8404 and 8424. Each process logs to DIR/NAME/log.
DIR/env contains the addresses and an admin token for other terminals.`,
		Example: "  deputy demo --dir .deputy",
		Args:    exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if d.basePort < 1 || d.basePort > maxBasePort {
				return usagef("--base-port is %d; it must be between 1 and %d", d.basePort, maxBasePort)
			}
			a.started = true
			return d.run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&d.dir, "dir", ".deputy", "folder for the data of the nodes")
	cmd.Flags().IntVar(&d.basePort, "base-port", 8400, "base of the port numbers")
	return cmd
}

// demo runs a cluster of child processes.
type demo struct {
	*app
	dir      string
	basePort int

	nodes   []*demoNode
	gateway *demoChild
	tools   string // the URL of the MCP server
	helper  *mailHelper
	cancel  context.CancelCauseFunc
}

func (d *demo) run(ctx context.Context) (err error) {
	// Where the kernel ends children with their parent, it does so when the thread that started them ends: this
	// goroutine starts them all, and keeps its thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	if err := d.prepare(); err != nil {
		return err
	}
	pidFile := filepath.Join(d.dir, "pid")
	if err := privatefile.Replace(pidFile, []byte(strconv.Itoa(os.Getpid())+"\n")); err != nil {
		return err
	}
	defer os.Remove(pidFile)

	ctx, d.cancel = context.WithCancelCause(ctx)
	defer d.cancel(nil)
	go parentInterrupted(ctx, func() { d.cancel(context.Canceled) })
	tools, err := serveMailbox()
	if err != nil {
		return err
	}
	defer tools.Close()
	d.tools = "http://" + tools.Addr + "/mcp"
	if d.helper, err = d.serveMailHelper(); err != nil {
		return err
	}
	defer d.helper.server.Close()
	defer func() { err = errors.Join(err, d.stopChildren()) }()

	err = d.serve(ctx)
	if cause := context.Cause(ctx); errors.As(cause, new(*childDiedError)) {
		return cause
	}
	if ctx.Err() != nil {
		return nil // an interrupt is the normal end
	}
	return err
}

// serve starts the nodes, runs the example and waits until ctx ends.
func (d *demo) serve(ctx context.Context) error {
	began := time.Now()
	if err := d.startNodes(ctx); err != nil {
		return err
	}
	fmt.Fprintf(d.out, "%d nodes are up after %s\n\n", demoNodes, rounded(time.Since(began)))
	if err := d.runExample(ctx); err != nil {
		return err
	}
	// A new node becomes a voter only after it has been stable for a while.
	first := d.nodes[0]
	err := first.await(ctx, func() bool {
		members, err := first.client.Members(ctx)
		return err == nil && statusOf(&wire.Settings{}, members.Items, nil).Voters == demoNodes
	})
	if err == nil {
		fmt.Fprintf(d.out, "\nAll %d nodes are voters now: the cluster survives the loss of any one.\n", demoNodes)
	}
	<-ctx.Done()
	return nil
}

// prepare checks that all ports are free, and then writes the configurations.
func (d *demo) prepare() error {
	for i := 1; i <= demoNodes; i++ {
		d.nodes = append(d.nodes, newDemoNode(d.dir, i, d.basePort))
	}
	d.gateway = newDemoGateway(d.dir, d.basePort)
	for _, c := range d.children() {
		if port, err := c.checkPorts(); err != nil {
			return identity.Errorf(identity.CodeConflict, "%v", err).WithHint("%s", d.portHint(port))
		}
	}
	for _, n := range d.nodes {
		if err := n.configure(d.nodes); err != nil {
			return err
		}
	}
	return nil
}

// portHint suggests what to do about an unavailable port.
func (d *demo) portHint(port int) string {
	text, _ := os.ReadFile(filepath.Join(d.dir, "pid")) // without the file, no demo is running
	if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && pid > 1 && syscall.Kill(pid, 0) == nil {
		return fmt.Sprintf("a demo of %s is already running as process %d: use it (. %s), or stop it with kill -INT %[2]d",
			d.dir, pid, filepath.Join(d.dir, "env"))
	}
	return fmt.Sprintf("find the process with `ss -lntup 'sport = :%d'` and stop it, or use --base-port %d", port, d.basePort+1000)
}

// startNodes starts all nodes and waits until they serve. In the first run, n1 creates the cluster and the others join it.
func (d *demo) startNodes(ctx context.Context) error {
	first := d.nodes[0]
	fmt.Fprintf(d.out, "starting %d nodes with their data in %s\n", demoNodes, d.dir)
	for _, n := range d.nodes {
		// The quorum may need any node that has data. A node that never finished joining may exit here; it gets a new token below.
		if n == first || n.has("data") {
			if err := n.start(d, n == first || n.has("joined")); err != nil {
				return err
			}
		}
	}
	if err := first.awaitStarted(ctx); err != nil {
		return err
	}
	if err := d.connect(); err != nil {
		return err
	}
	for _, n := range d.nodes[1:] {
		if n.has("joined") || (n.running() && n.awaitStarted(ctx) == nil) {
			continue
		}
		if n.running() {
			return fmt.Errorf("node %s did not join; see %s", n.id, n.path("log"))
		}
		token, err := first.client.CreateJoinToken(ctx, wire.JoinTokenRequest{Duration: joinTokenSeconds})
		if err != nil {
			return fmt.Errorf("creating a join token for %s: %w", n.id, err)
		}
		if err := privatefile.Replace(n.path("join-token"), []byte(token.Token+"\n")); err != nil {
			return err
		}
		if err := n.start(d, true); err != nil {
			return err
		}
	}
	for _, n := range d.nodes {
		if err := d.awaitServing(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// awaitServing waits until the node has joined and serves. It ends a drain from an earlier run: the example needs every node.
func (d *demo) awaitServing(ctx context.Context, n *demoNode) error {
	if err := n.awaitStarted(ctx); err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(n.path("joined"), nil, 0o600), os.RemoveAll(n.path("join-token"))); err != nil {
		return err
	}
	if n.probe().Reason == reasonDraining {
		if _, err := d.nodes[0].client.DrainMember(ctx, n.id, false); err != nil {
			return fmt.Errorf("ending the drain of %s: %w", n.id, err)
		}
		fmt.Fprintf(d.out, "%s was left draining; it serves again\n", n.id)
	}
	return n.await(ctx, func() bool { return n.probe().Ready })
}

// connect reads the admin token that n1 wrote, creates a client per node, and writes DIR/env for other terminals.
func (d *demo) connect() error {
	text, err := os.ReadFile(d.nodes[0].path("root-token"))
	if err != nil {
		return identity.Errorf(identity.CodeUnauthenticated, "reading the admin token: %w", err).
			WithHint("remove %s and run the demo again to create a new cluster", d.dir)
	}
	token := strings.TrimSpace(string(text))
	var addresses []string
	for _, n := range d.nodes {
		addresses = append(addresses, n.url())
		if n.client, err = client.New(client.Options{Addresses: []string{n.url()}, Token: token, UserAgent: "deputy-demo/" + version()}); err != nil {
			return err
		}
	}
	return privatefile.Replace(filepath.Join(d.dir, "env"),
		fmt.Appendf(nil, "export %s=%s\nexport %s=%s\n", envAddress, strings.Join(addresses, ","), envToken, token))
}

// children returns the nodes, and then the gateway.
func (d *demo) children() (all []*demoChild) {
	for _, n := range d.nodes {
		all = append(all, &n.demoChild)
	}
	return append(all, d.gateway)
}

// stopChildren stops all running processes gracefully and waits for them.
func (d *demo) stopChildren() (err error) {
	running := slices.DeleteFunc(d.children(), func(c *demoChild) bool { return !c.running() })
	if len(running) == 0 {
		return nil
	}
	began := time.Now()
	fmt.Fprint(d.out, "\nstopping ")
	if d.gateway.running() { // it needs the nodes to upload its records and to deregister
		d.gateway.terminate()
		<-d.gateway.exited.Done()
	}
	for _, n := range running {
		n.terminate()
		fmt.Fprintf(d.out, "%s ", n.id)
	}
	for _, n := range running {
		<-n.exited.Done()
		if state := n.command.ProcessState; !state.Success() {
			err = errors.Join(err, fmt.Errorf("%s did not stop cleanly (%s); see %s", n.title, state, n.path("log")))
		}
	}
	fmt.Fprintf(d.out, "- done after %s\n", rounded(time.Since(began)))
	return err
}
