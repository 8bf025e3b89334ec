package api

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// One route takes a body that no memory could hold. fasthttp can hand requests over before their bodies have
// arrived, but for all routes or for none, and at a cost for each of them, with no bound on what a handler then
// reads. So the body of this route alone is hidden from it: its length is taken out of the header before the body
// would be read, and the connection is taken over, to be served here and closed.

const (
	// SnapshotPath is that route.
	SnapshotPath = "/api/v1/cluster/snapshot"
	// MaxBackup bounds what is read of a backup: far more than a node's memory holds.
	MaxBackup = 64 << 30
)

// headerHidden keeps the length of a hidden body: fasthttp's number for it, -1 where it comes in chunks. Clients
// can't set it, as it is set for every request that it is read of.
const headerHidden = "X-Deputy-Hidden-Length"

// lingering is how long what a client still sends is taken in after the answer: a connection that is closed before
// would be reset, and the answer lost with it.
const lingering = 2 * time.Second

// serveStream serves a request whose body is still on the connection, and answers it.
func (a *API) serveStream(ctx *fasthttp.RequestCtx, conn net.Conn) {
	patience := orDefault(a.Limits.ReadTimeout, defaultRead)
	inner := new(fasthttp.RequestCtx)
	inner.Init(&ctx.Request, ctx.RemoteAddr(), nil)
	request := &inner.Request
	length, err := strconv.Atoi(string(request.Header.Peek(headerHidden)))
	request.Header.Del(headerHidden)
	request.Header.SetContentLength(length)
	if err == nil && (length > 0 || length == -1) {
		_ = conn.SetReadDeadline(time.Now().Add(patience))
		err = request.ContinueReadBodyStream(bufio.NewReader(conn), 1, false)
		request.SetBodyStream(&patientReader{conn: conn, stream: request.BodyStream(), patience: patience, left: MaxBackup}, length)
	}
	if err != nil {
		a.refuseUnparsed(inner, err)
	} else {
		a.router.Handler(inner)
	}
	inner.Response.Header.SetConnectionClose()
	_ = conn.SetWriteDeadline(time.Now().Add(orDefault(a.Limits.WriteTimeout, defaultWrite)))
	w := bufio.NewWriter(conn)
	if inner.Response.Write(w) != nil || w.Flush() != nil {
		return
	}
	if half, ok := ctx.Conn().(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_ = conn.SetReadDeadline(time.Now().Add(lingering))
	_, _ = io.Copy(io.Discard, conn)
}

// patientReader reads a long body: each piece may take as long as a whole request, and there is a bound to it all.
type patientReader struct {
	conn     net.Conn
	stream   io.Reader
	patience time.Duration
	left     int64 // bytes that may still come
}

func (r *patientReader) Read(p []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(r.patience)); err != nil {
		return 0, err
	}
	n, err := r.stream.Read(p)
	if r.left -= int64(n); r.left < 0 {
		return n, TooLargeBackup()
	}
	return n, err
}

func TooLargeBackup() error {
	return identity.Errorf(identity.CodeTooLarge, "the backup is larger than %d bytes", int64(MaxBackup))
}

// backupStream is a backup on its way to the client. Where it breaks off, so does the connection: the client must
// not take a part for the whole.
type backupStream struct {
	io.Reader
	pipe    *io.PipeReader
	conn    net.Conn
	timeout time.Duration
	ended   func()
}

func (a *API) BackUp(conn net.Conn, take func(io.Writer) (fsm.BackupInfo, error)) (*backupStream, error) {
	pipe, w := io.Pipe()
	go func() {
		_, err := take(w)
		if err != nil && !errors.Is(err, io.ErrClosedPipe) {
			a.Logger.Error("taking a backup", "error", err)
		}
		_ = w.CloseWithError(err)
	}()
	first := make([]byte, backupPiece)
	n, err := io.ReadAtLeast(pipe, first, 1)
	if err != nil {
		_ = pipe.Close()
		return nil, err
	}
	return &backupStream{
		Reader: io.MultiReader(bytes.NewReader(first[:n]), pipe), pipe: pipe, conn: conn,
		timeout: orDefault(a.Limits.WriteTimeout, defaultWrite), ended: a.Quotas.Backups.Leave,
	}, nil
}

// Read gives each piece the time that a whole answer has.
func (s *backupStream) Read(p []byte) (int, error) {
	_ = s.conn.SetWriteDeadline(time.Now().Add(s.timeout)) // where it fails, so does what is written next
	return s.Reader.Read(p)
}

func (s *backupStream) Close() error {
	s.ended()
	return s.pipe.Close()
}

// backupPiece is read before the answer begins, so that a refusal is still a refusal.
const backupPiece = 64 << 10
