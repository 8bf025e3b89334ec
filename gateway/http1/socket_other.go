//go:build !linux || race

package http1

import (
	"net"
	"syscall"
)

// Socket returns the connection unchanged. The race detector needs ordinary system calls to see the order of reads and writes.
func Socket(tcp *net.TCPConn) net.Conn { return tcp }

// quiet reports whether a socket is open and has nothing to read. Otherwise it may consume a byte.
func quiet(fd uintptr) bool {
	_, err := syscall.Read(int(fd), make([]byte, 1))
	return err == syscall.EAGAIN
}
