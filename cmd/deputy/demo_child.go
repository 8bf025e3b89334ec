package main

import (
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
)

// demoChild is a node or the gateway of the demo: a process with its own folder and ports.
type demoChild struct {
	id       string
	title    string // names it in errors
	dir      string
	args     []string
	port     int            // the public port
	purposes map[int]string // of all its ports, by their offset from the public one

	command   *exec.Cmd
	terminate func()          // sends SIGTERM, and SIGKILL after childTimeout
	exited    context.Context // ends when the process has exited
}

func (c *demoChild) address(offset int) string { return "127.0.0.1:" + strconv.Itoa(c.port+offset) }
func (c *demoChild) url() string               { return "http://" + c.address(publicOffset) }
func (c *demoChild) path(name string) string   { return filepath.Join(c.dir, name) }
func (c *demoChild) running() bool             { return c.exited != nil && c.exited.Err() == nil }

// has reports whether the child's folder contains the named entry.
func (c *demoChild) has(name string) bool {
	_, err := os.Stat(c.path(name))
	return err == nil
}

// checkPorts returns the first port that the child could not listen on, and the reason.
func (c *demoChild) checkPorts() (port int, err error) {
	for _, offset := range slices.Sorted(maps.Keys(c.purposes)) {
		var l io.Closer
		if l, err = net.Listen("tcp", c.address(offset)); err == nil && offset == gossipOffset { // gossip also uses UDP
			l.Close()
			l, err = net.ListenPacket("udp", c.address(offset))
		}
		if err != nil {
			return c.port + offset, fmt.Errorf("port %d, the %s port of %s, is unavailable: %w", c.port+offset, c.purposes[offset], c.id, err)
		}
		l.Close()
	}
	return 0, nil
}

// maxLog is the size above which start rotates a log. It keeps one old log.
const maxLog = 16 << 20

// start runs the process. If an essential child exits unexpectedly, the demo ends.
func (c *demoChild) start(d *demo, essential bool) error {
	logPath := c.path("log")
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
	wanted, c.terminate = context.WithCancel(context.Background())
	command := exec.CommandContext(wanted, self, c.args...)
	command.Stdout, command.Stderr = log, log
	command.SysProcAttr = childAttributes()
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	command.WaitDelay = childTimeout
	if err := command.Start(); err != nil {
		return fmt.Errorf("starting %s: %w", c.id, err)
	}
	exited, markExited := context.WithCancel(context.Background())
	c.command, c.exited = command, exited
	go func() {
		_ = command.Wait() // ProcessState has the result
		markExited()
		if essential && wanted.Err() == nil {
			d.cancel(&childDiedError{child: c.title, how: command.ProcessState.String(), log: logPath, tail: tail(logPath)})
		}
	}()
	return nil
}

// childDiedError reports that a child exited unexpectedly. It includes the end of the child's log.
type childDiedError struct {
	child, how, log, tail string
}

func (e *childDiedError) Error() string {
	return fmt.Sprintf("%s exited unexpectedly (%s); the other processes were stopped", e.child, e.how)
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

// awaitStarted waits until the child is ready, or would be if it were not draining.
func (c *demoChild) awaitStarted(ctx context.Context) error {
	return c.await(ctx, func() bool {
		r := c.probe()
		return r.Ready || r.Reason == reasonDraining
	})
}

// await polls a condition until it holds, the child exits, or readyTimeout passes.
func (c *demoChild) await(ctx context.Context, condition func() bool) error {
	deadline := time.After(readyTimeout)
	for !condition() {
		select {
		case <-time.After(pollInterval):
		case <-deadline:
			return fmt.Errorf("%s was not ready within %s; see %s", c.title, readyTimeout, c.path("log"))
		case <-c.exited.Done():
			return fmt.Errorf("%s exited before it was ready; see %s", c.title, c.path("log"))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// probe reads /readyz.
func (c *demoChild) probe() (r readiness) {
	response, err := (&http.Client{Timeout: 2 * time.Second}).Get("http://" + c.address(opsOffset) + "/readyz")
	if err != nil {
		return readiness{}
	}
	defer response.Body.Close()
	_ = json.NewDecoder(io.LimitReader(response.Body, 1<<16)).Decode(&r) // the reason is optional
	r.Ready = response.StatusCode == http.StatusOK
	return r
}
