package load

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/deputy-id/deputy/bench/result"
)

var errConnect = errors.New("connecting")

// Conn is a keep-alive connection with at most one request in flight. It connects on first use, and again after an error.
type Conn struct {
	Node    Node
	Timeout time.Duration // for connecting, and for each response; 0 means DefaultTimeout

	socket   net.Conn
	deadline time.Time
	used     time.Time
	buffer   []byte
}

func (c *Conn) connect(ctx context.Context) (err error) {
	c.Close()
	c.Timeout = cmp.Or(c.Timeout, DefaultTimeout)
	dialer := &net.Dialer{Timeout: c.Timeout}
	dial := dialer.DialContext
	if c.Node.TLS != nil {
		dial = (&tls.Dialer{NetDialer: dialer, Config: c.Node.TLS}).DialContext
	}
	if c.socket, err = dial(ctx, "tcp", c.Node.Address); err != nil {
		return fmt.Errorf("%w to %s: %w", errConnect, c.Node.Address, err)
	}
	if c.buffer == nil {
		c.buffer = make([]byte, MaxResponseBytes)
	}
	c.deadline, c.used = time.Time{}, time.Now()
	return nil
}

// Do sends a request and reads its response. The end of ctx interrupts only the connecting.
func (c *Conn) Do(ctx context.Context, request []byte) (Response, error) {
	return c.do(ctx, request, time.Now())
}

func (c *Conn) do(ctx context.Context, request []byte, now time.Time) (Response, error) {
	if c.socket == nil {
		if err := c.connect(ctx); err != nil {
			return Response{}, err
		}
	}
	c.used = now
	r, err := c.roundTrip(request)
	if err != nil || r.close {
		c.Close()
	}
	return r, err
}

func (c *Conn) roundTrip(request []byte) (r Response, err error) {
	// Moving the deadline for every request is expensive, so a timeout may be 2 % late.
	if c.deadline.Sub(c.used) < c.Timeout {
		c.deadline = c.used.Add(c.Timeout + c.Timeout/50)
		if err := c.socket.SetDeadline(c.deadline); err != nil {
			return r, err
		}
	}
	if _, err := c.socket.Write(request); err != nil {
		return r, err
	}
	for filled := 0; ; { // parseResponse bounds the loop
		n, readErr := c.socket.Read(c.buffer[filled:])
		filled += n
		if r, complete, err := parseResponse(c.buffer[:filled]); complete || err != nil {
			return r, err
		}
		if readErr != nil {
			return r, readErr
		}
	}
}

// Close closes the socket, if there is one.
func (c *Conn) Close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}

// FailureOf classifies an error of Conn.Do.
func FailureOf(err error) Failure {
	switch {
	case errors.Is(err, errResponse):
		return result.ErrorMalformed
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return result.ErrorTimeout
	case errors.Is(err, errConnect):
		return result.ErrorConnect
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return result.ErrorClosed
	}
	return result.ErrorOther
}
