package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/load"
)

// Bounds on child processes.
const (
	startTimeout = 90 * time.Second
	stopTimeout  = 10 * time.Second
	maxSpec      = 64 << 20 // bytes; enough for MaxWarmTokens of the largest size
)

// child describes a hidden subcommand of `deputy bench`. Every child reads its spec as JSON from standard input, because
// other users can read a command line. It writes its addresses as JSON when it is ready. It serves until standard input
// ends, so a parent that dies leaves nothing running.
type child struct {
	args    []string
	spec    any
	cpus    []int         // nil: not pinned
	timeout time.Duration // until it is ready; 0 means startTimeout
}

// process is a running child.
type process struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
}

// start runs a child and decodes its addresses.
func (h Host) start(ctx context.Context, c child, addresses any) (*process, error) {
	if h.Binary == "" {
		return nil, errors.New("the path of the deputy binary is missing")
	}
	cmd := exec.Command(h.Binary, append([]string{"bench"}, c.args...)...)
	cmd.Stderr = h.Stderr
	// Ctrl-C must reach only the parent, which needs its servers to finish the result.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if len(c.cpus) > 0 {
		cmd.Env = append(os.Environ(), "GOMAXPROCS="+strconv.Itoa(len(c.cpus)))
	}
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	// The child inherits the affinity, so its runtime sees only those CPUs from the start.
	unpin, pinErr := pin(c.cpus)
	err := cmp.Or(inErr, outErr, pinErr)
	if err == nil {
		err = cmd.Start()
	}
	unpin()
	if err != nil {
		return nil, fmt.Errorf("starting %s: %w", c.args[0], err)
	}
	p := &process{cmd: cmd, stdin: stdin}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.timeout, startTimeout))
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	if err := cmp.Or(json.NewEncoder(stdin).Encode(c.spec), json.NewDecoder(stdout).Decode(addresses)); err != nil {
		p.kill()
		return nil, fmt.Errorf("%s did not start: %w", c.args[0], cmp.Or(ctx.Err(), err))
	}
	return p, nil
}

// pin moves this process to the CPUs, if there are any. The caller calls unpin, also after an error.
func pin(cpus []int) (unpin func(), err error) {
	before, err := allowedCPUs()
	if err != nil || len(cpus) == 0 {
		return func() {}, err
	}
	return func() { _ = pinSelf(before) }, pinSelf(cpus) // CPUs that were just allowed stay allowed
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) running() bool { return p.cmd.ProcessState == nil }

// cpu returns the CPU time that the process has used, or 0 if that is unknown.
func (p *process) cpu() time.Duration {
	if p == nil {
		return 0
	}
	return processCPU(p.pid())
}

// stop lets the process shut down, and kills it after stopTimeout.
func (p *process) stop() {
	p.stdin.Close()
	defer time.AfterFunc(stopTimeout, func() { _ = p.cmd.Process.Kill() }).Stop()
	_ = p.cmd.Wait()
}

// kill ends the process as a crash does. It may have ended already.
func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// awaitParent blocks a child until its standard input or ctx ends.
func awaitParent(ctx context.Context, in io.Reader) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in) // an error also means that the parent is gone
	}()
	<-ctx.Done()
}

// serveLoopback serves a ceiling's handler on a free port. The generator counts any errors.
func serveLoopback(handler fasthttp.RequestHandler) (address string, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, fmt.Errorf("listening on loopback: %w", err)
	}
	server := &fasthttp.Server{
		Handler: handler, ReadTimeout: maxRun, WriteTimeout: time.Minute, // connections idle during the other subjects' turns
		MaxRequestBodySize: 1 << 20, Concurrency: 2 * load.MaxConnections, CloseOnShutdown: true, Logger: log.New(io.Discard, "", 0),
	}
	go func() { _ = server.Serve(listener) }()
	return listener.Addr().String(), func() { listener.Close() }, nil
}
