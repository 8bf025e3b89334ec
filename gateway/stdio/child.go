package stdio

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// exitGrace is the time that a server gets after the end of its input, and again after SIGTERM.
const exitGrace = time.Second

// child is the server's process group.
type child struct {
	cmd     *exec.Cmd
	in, out *os.File
	writing chan struct{} // a lock whose wait can be cancelled
	exited  chan struct{}
}

func startChild(cmd *exec.Cmd) (*child, error) {
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	defer stdout.Close()
	cmd.Stdin, cmd.Stdout, cmd.WaitDelay = stdin, stdout, exitGrace
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
	cmd.SysProcAttr.Setpgid = true // launchers such as npx run the server as their own child
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, in.Close(), out.Close())
	}
	c := &child{cmd: cmd, in: in, out: out, writing: make(chan struct{}, 1), exited: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // end reads the status
		close(c.exited)
	}()
	return c, nil
}

// write sends one message. If it fails, the server never receives that message.
func (c *child) write(ctx context.Context, message []byte) error {
	select {
	case c.writing <- struct{}{}:
		defer func() { <-c.writing }()
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	interrupted := make(chan struct{})
	disarm := context.AfterFunc(ctx, func() {
		_ = c.in.SetWriteDeadline(time.Now()) // fails only on a closed pipe
		close(interrupted)
	})
	n, err := c.in.Write(append(message, '\n'))
	if !disarm() {
		<-interrupted
		_ = c.in.SetWriteDeadline(time.Time{})
	}
	if n > 0 && errors.Is(err, os.ErrDeadlineExceeded) { // the next line end could complete the stopped call
		c.signal(syscall.SIGKILL)
	}
	return err
}

func (c *child) signal(s syscall.Signal) { _ = syscall.Kill(-c.cmd.Process.Pid, s) } // the group may be empty

// end closes the server's input, and then escalates to signals. A server that dies of those has not failed.
func (c *child) end() (code int) {
	_ = c.in.Close()
	signalled := !await(c.exited, exitGrace)
	if signalled {
		c.signal(syscall.SIGTERM)
		await(c.exited, exitGrace)
	}
	c.signal(syscall.SIGKILL) // also for processes that the server has left behind
	<-c.exited
	_ = c.out.Close()
	switch status := c.cmd.ProcessState.Sys().(syscall.WaitStatus); {
	case !status.Signaled():
		return status.ExitStatus()
	case !signalled:
		return 128 + int(status.Signal()) // as in a shell
	}
	return 0
}

func await(done <-chan struct{}, limit time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}
