//go:build !race

package http1

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// Socket returns a connection whose reads and writes do not wake the runtime's monitor thread.
//
// After each idle moment, the first ordinary system call wakes that thread, in case the call blocks. A gateway waits three times
// per call, and the wake-ups took an eighth of its CPU time. Go's sockets never block, so raw system calls are safe.
func Socket(tcp *net.TCPConn) net.Conn {
	raw, _ := tcp.SyscallConn() // fails only for a nil connection
	s := &socket{Conn: tcp, raw: raw, in: transfer{call: syscall.SYS_READ}, out: transfer{call: syscall.SYS_WRITE}}
	s.read, s.write = s.in.attempt, s.out.attempt
	return s
}

// socket allows one reader and one writer at a time.
type socket struct {
	net.Conn
	raw         syscall.RawConn
	in, out     transfer
	read, write func(fd uintptr) bool
}

type transfer struct {
	call   uintptr
	buffer []byte // not empty; the kernel uses it only during attempt
	n      uintptr
	errno  syscall.Errno
}

func (t *transfer) attempt(fd uintptr) (done bool) {
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		t.n, _, t.errno = syscall.RawSyscall(t.call, fd, uintptr(unsafe.Pointer(&t.buffer[0])), uintptr(len(t.buffer)))
	}
	return t.errno != syscall.EAGAIN
}

func (t *transfer) result(op string, err error) (int, error) {
	t.buffer = nil
	if failed, ok := err.(*net.OpError); ok {
		failed.Op = op // net/http recognises a closed connection by it
	}
	switch {
	case err != nil:
		return 0, err
	case t.errno != 0:
		return 0, &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(op, t.errno)}
	case t.n == 0:
		return 0, io.EOF
	}
	return int(t.n), nil
}

func (s *socket) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	s.in.buffer = p
	return s.in.result("read", s.raw.Read(s.read))
}

func (s *socket) Write(p []byte) (written int, err error) {
	for n := 0; written < len(p) && err == nil; written += n {
		s.out.buffer = p[written:]
		n, err = s.out.result("write", s.raw.Write(s.write))
	}
	return written, err
}

// quiet reports whether a socket is open and has nothing to read. Otherwise it may consume a byte.
func quiet(fd uintptr) bool {
	probe := transfer{call: syscall.SYS_READ, buffer: make([]byte, 1)}
	return !probe.attempt(fd)
}
