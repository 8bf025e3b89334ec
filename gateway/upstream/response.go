package upstream

import (
	"bytes"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/deputy-id/deputy/gateway/guard"
)

const (
	// lastWrite is the time that an ended call has for a write. An agent that does not read cannot delay a receipt for longer.
	lastWrite = 250 * time.Millisecond
	// lastResponse is the time for an explanation that follows the call's end.
	lastResponse = 10 * time.Second
	bufferSize   = 16 << 10
)

// agentWriter writes a response only while the gateway has a lease and the call is not stopped.
type agentWriter struct {
	http.ResponseWriter
	call *guard.Call

	started bool
	failed  bool    // a write to the agent has failed
	events  bool    // the body is an uncompressed event stream of unknown length
	tail    [3]byte // the last bytes of such a body
}

// Unwrap lets http.ResponseController flush.
func (w *agentWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *agentWriter) expect(response *http.Response) {
	h := response.Header
	if strings.HasPrefix(h.Get("Content-Type"), "text/event-stream") {
		h.Set("X-Accel-Buffering", "no")
		w.events, w.tail = h.Get("Content-Length") == "" && h.Get("Content-Encoding") == "", [3]byte{'\n', '\n', '\n'}
	}
}

func (w *agentWriter) WriteHeader(status int) {
	w.started = true
	w.ResponseWriter.WriteHeader(status)
}

func (w *agentWriter) Write(p []byte) (int, error) {
	if err := w.call.AwaitLease(); err != nil {
		return 0, err
	}
	for _, b := range p[max(0, len(p)-len(w.tail)):] {
		w.tail = [3]byte{w.tail[1], w.tail[2], b}
	}
	n, err := w.ResponseWriter.Write(p)
	w.failed = err != nil
	return n, err
}

// hurry interrupts a blocked write. Another goroutine may call it.
func (w *agentWriter) hurry() { w.deadline(lastWrite) }

func (w *agentWriter) relax() { w.deadline(lastResponse) }

func (w *agentWriter) deadline(d time.Duration) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(d)) // fails only on a closed connection
}

// betweenEvents is false within an event, where the last event's blank line would make the fragment look complete.
func (w *agentWriter) betweenEvents() bool {
	return w.events && (bytes.HasSuffix(w.tail[:], []byte("\n\n")) || string(w.tail[:]) == "\n\r\n")
}

// cut ends a response early. It closes the connection without the last chunk, so that the agent cannot take a part for the whole.
func (w *agentWriter) cut(why *guard.Refusal, lastEvent func(*guard.Refusal) ([]byte, bool)) {
	w.hurry()
	controller := http.NewResponseController(w.ResponseWriter)
	final := false
	if lastEvent != nil && w.betweenEvents() {
		var event []byte
		event, final = lastEvent(why)
		_, _ = w.ResponseWriter.Write(event) // Flush repeats an error
	}
	if controller.Flush() == nil && final {
		w.relax()
		return
	}
	if conn, _, err := controller.Hijack(); err == nil {
		_ = conn.Close()
		return
	}
	w.deadline(-time.Second) // the server can then not write the last chunk
}

// buffers implements httputil.BufferPool.
type buffers struct{ pool sync.Pool }

func (b *buffers) Get() []byte {
	if buffer, ok := b.pool.Get().(*[bufferSize]byte); ok {
		return buffer[:]
	}
	return make([]byte, bufferSize)
}

func (b *buffers) Put(buffer []byte) { b.pool.Put((*[bufferSize]byte)(buffer)) }
