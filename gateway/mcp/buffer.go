package mcp

import (
	"context"
	"io"
	"net/http"

	"github.com/deputy-id/deputy/gateway/guard"
)

const (
	// DefaultMaxMessage bounds a server's message. It leaves space for screenshots and documents.
	DefaultMaxMessage = 16 << 20
	// freeBytes of each response need no budget, so a small result never fails after its tool has run.
	freeBytes  = 8 << 10
	firstBytes = 1 << 10
)

// buffer holds the unprocessed part of a server's response, within the caller's budget.
type buffer struct {
	ctx    context.Context // ends a wait for the budget
	source io.Reader
	route  *guard.Route
	caller *guard.Caller
	limit  int

	space    []byte
	data     []byte // a part of space
	reserved int
	err      error // of source
}

// fill reads more data. It overwrites what was removed from data.
func (b *buffer) fill() error {
	switch {
	case b.err != nil:
		return b.err
	case len(b.data) > b.limit:
		return b.tooLarge()
	case len(b.data) == len(b.space), len(b.space) > freeBytes && len(b.data) < firstBytes && cap(b.data) < len(b.space):
		if err := b.resize(min(max(2*len(b.data), firstBytes), b.limit+1)); err != nil {
			return err
		}
	case cap(b.data) < len(b.space):
		b.data = b.space[:copy(b.space, b.data)]
	}
	var n int
	n, b.err = b.source.Read(b.space[len(b.data):])
	b.data = b.space[:len(b.data)+n]
	return nil
}

func (b *buffer) resize(size int) error {
	needed := max(0, size-freeBytes)
	if needed <= b.reserved {
		b.route.ReleaseResponse(b.caller, b.reserved-needed)
	} else if !b.route.ReserveResponse(b.ctx, b.caller, b.reserved, needed-b.reserved) {
		return badReply("does not fit into the gateway's buffers (limits.buffer_mib)")
	}
	b.space, b.reserved = make([]byte, size), needed
	b.data = b.space[:copy(b.space, b.data)]
	return nil
}

// readAll reads a body of the given length, which is negative if unknown.
func (b *buffer) readAll(length int64) (_ []byte, err error) {
	if length > int64(b.limit) {
		return nil, b.tooLarge()
	}
	if length >= 0 {
		err = b.resize(int(length) + 1) // the extra byte lets Read report the end
	}
	for err == nil {
		err = b.fill()
	}
	if err != io.EOF {
		return nil, err
	}
	return b.data, nil
}

func (b *buffer) release() {
	if b != nil {
		b.route.ReleaseResponse(b.caller, b.reserved)
	}
}

func (b *buffer) tooLarge() error {
	return badReply("exceeds the gateway's limit of %d bytes", b.limit)
}

func badReply(problem string, args ...any) error {
	return guard.Refuse(http.StatusBadGateway, guard.CodeToolError, "the MCP server's response "+problem+"; the tool may have run, so check before you repeat the call", args...)
}
